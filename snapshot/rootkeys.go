package snapshot

import (
	"bytes"
	"io"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// maxRootKeys is the maximum size of a key file in a manifest, in bytes.
const maxRootKeys = 64 << 10

// sealKeyFile seals the contents of a key file into m, so that anyone who can open the backup can
// read it. It does nothing for an unencrypted backup.
func (b Backups) sealKeyFile(m *Manifest, text []byte) error {
	if len(text) == 0 || b.Policy.Cipher == seal.None {
		return nil
	}
	if len(text) > maxRootKeys {
		return fault.New(fault.TooLarge, "the node's key file has %d bytes, the limit for a backup is %d", len(text), maxRootKeys)
	}
	var sealed bytes.Buffer
	w, err := b.Policy.NewWriter(&sealed, b.context(m.ID, "root keys"))
	if err != nil {
		return err
	}
	if _, err := w.Write(text); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	m.RootKeys = sealed.Bytes()
	return nil
}

// RootKeys returns the contents of the key file stored in m, or nil if m has no key file.
func (b Backups) RootKeys(m Manifest) ([]byte, error) {
	if len(m.RootKeys) == 0 {
		return nil, nil
	}
	r, err := b.Policy.Ring.NewReader(bytes.NewReader(m.RootKeys), b.context(m.ID, "root keys"))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, maxRootKeys))
}

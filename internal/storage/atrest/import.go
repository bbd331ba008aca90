package atrest

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// importedDir holds a KeysFile for pieces that were imported before the data directory had data keys.
const importedDir = "imported"

func importedPlace(disk vfs.FS, dir string) Place {
	return Place{FS: disk, Dir: disk.PathJoin(dir, importedDir), Disk: importedDir}
}

// ForImport returns the Store that seals pieces for a data directory without data keys. The
// directory adopts the Store's key when a node starts there. ForImport returns nil if the directory
// has no such Store and s.Mode is not Encrypt.
func ForImport(disk vfs.FS, dir string, s Settings) (*Store, error) {
	p := importedPlace(disk, dir)
	switch _, err := p.SealedFor(); {
	case err == nil:
		return Open(p, Settings{Roots: s.Roots})
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case s.Mode != Encrypt:
		return nil, nil
	}
	if err := disk.MkdirAll(p.Dir, 0o700); err != nil {
		return nil, err
	}
	store, err := Create(p, s, false)
	if err != nil {
		return nil, err
	}
	return store, durable.SyncDir(disk, dir)
}

// adoptImported adds the key created by ForImport as an old key. Settle later reseals its data and
// drops it.
func (s *Store) adoptImported() error {
	p := importedPlace(s.place.FS, s.place.Dir)
	if _, err := p.SealedFor(); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	imported, err := p.read(s.settings.Roots)
	if err != nil {
		return err
	}
	set := *s.set.Load()
	missing := slices.DeleteFunc(imported.keys, func(k seal.Key) bool { _, has := s.find(k.ID()); return has })
	if set.keys = slices.Concat(missing, set.keys); len(set.keys) > maxKeys {
		return fault.New(fault.Quota, "cannot add the keys in %s: %s would have more than %d data keys", p.Dir, KeysFile, maxKeys)
	}
	if err := s.save(set); err != nil {
		return err
	}
	return p.FS.RemoveAll(p.Dir)
}

// A Transfer moves pieces between data directories. It opens them with any of its Stores and seals
// them with To.
type Transfer struct {
	To   *Store   // if nil, pieces are written as plaintext
	From []*Store // nil elements are ignored
}

// Sealing reports whether pieces are sealed.
func (t Transfer) Sealing() bool { return t.To != nil }

// Seal calls t.To.Seal.
func (t Transfer) Seal(dst, plaintext, aad []byte) ([]byte, error) {
	return t.To.Seal(dst, plaintext, aad)
}

// Current reports whether a piece is sealed with the current key of t.To.
func (t Transfer) Current(sealed []byte) bool { return t.To != nil && t.To.Current(sealed) }

// Open decrypts a piece with the first Store that succeeds.
func (t Transfer) Open(sealed, aad []byte) (plain []byte, err error) {
	err = damaged("the data is encrypted, but neither data directory has data keys")
	for _, s := range append([]*Store{t.To}, t.From...) {
		if s != nil && err != nil {
			plain, err = s.Open(sealed, aad)
		}
	}
	return plain, err
}

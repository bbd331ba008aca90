package auth

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

const (
	keyFileVersion  = 1
	maxKeyFileBytes = 2 * maxKeySetBytes
)

// A keyFile is the path of the file with one issuer's keyRecord (docs/format/issuer-keys.md).
type keyFile string

// keyFileOf returns an issuer's file. The name omits the key URL, so that the keys from a new URL
// replace those from the old URL.
func keyFileOf(dir, issuer string) keyFile {
	return keyFile(filepath.Join(dir, "issuer-keys", hashOf(issuer)))
}

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

func encodeKeyRecord(k *keyRecord) []byte {
	body, _ := record.Encode(k) // strings, bytes and integers always encode
	data := append([]byte{keyFileVersion}, body...)
	return binary.BigEndian.AppendUint32(data, checksum(data))
}

func decodeKeyRecord(data []byte) (*keyRecord, error) {
	end := len(data) - crc32.Size
	if end < 1 || data[0] != keyFileVersion || binary.BigEndian.Uint32(data[end:]) != checksum(data[:end]) {
		return nil, errors.New("the file is damaged or has an unknown version")
	}
	k := new(keyRecord)
	if err := record.Decode(data[1:end], k); err != nil {
		return nil, err
	}
	return k, k.parse()
}

func (f keyFile) read() (*keyRecord, error) {
	file, err := os.Open(string(f))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxKeyFileBytes))
	if err != nil {
		return nil, err
	}
	return decodeKeyRecord(data)
}

// write replaces the file atomically. If outdated is set, it first removes the file, which also works on
// a full disk. A failed or interrupted write then leaves no withdrawn key behind.
func (f keyFile) write(k *keyRecord, outdated bool) error {
	path, dir := string(f), filepath.Dir(string(f))
	if outdated && os.Remove(path) == nil {
		_ = durable.SyncDir(durable.OS, dir) // the write syncs again, and reports a failing disk
	}
	if err := durable.MkdirAll(durable.OS, dir, 0o700); err != nil {
		return err
	}
	return durable.Replace(path, encodeKeyRecord(k), durable.Options{Suffix: ".tmp"})
}

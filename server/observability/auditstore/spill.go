package auditstore

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// Layout of a spill file, and of the fields that name it in the header of the file of running calls.
const (
	spillKeyAt  = 32
	spillKeyEnd = spillKeyAt + 32
	spillDirAt  = spillKeyEnd + 2 // follows its length
	maxSpillDir = slotBytes - spillDirAt

	spillPurpose  = "running calls 1"
	spillRecord   = 2 << 10 // divides a page, so that a kill cannot tear a record
	sealedSlot    = slotBytes + seal.Overhead
	maxSpillBytes = (1 + runningSlots) * spillRecord
)

// A spill is a copy of the file of running calls on a file system in memory. The copy exists only while the
// disk is behind. It is encrypted with a key from the file on disk, because stdio servers run as the same user.
type spill struct {
	path   string
	cipher *seal.PieceCipher
	file   *os.File // nil unless this process has created the copy
	buf    []byte
}

// nameSpill stores dir and a new key in header. If dir is empty or too long, header names no spill file.
func nameSpill(header []byte, dir string) {
	clear(header[spillKeyAt:slotBytes])
	if dir == "" || len(dir) > maxSpillDir {
		return
	}
	rand.Read(header[spillKeyAt:spillKeyEnd])
	binary.BigEndian.PutUint16(header[spillKeyEnd:], uint16(len(dir)))
	copy(header[spillDirAt:], dir)
}

// spillOf returns the spill file that header names, or nil.
func spillOf(header []byte) *spill {
	length := int(binary.BigEndian.Uint16(header[spillKeyEnd:]))
	if length == 0 || length > maxSpillDir {
		return nil
	}
	key := header[spillKeyAt:spillKeyEnd]
	cipher, err := seal.NewPieceCipher(key, spillPurpose)
	if err != nil {
		return nil
	}
	dir := string(header[spillDirAt:][:length])
	hash := sha256.Sum256(key)
	return &spill{path: filepath.Join(dir, "mcpraft-running-"+hex.EncodeToString(hash[:16])), cipher: cipher}
}

func (s *spill) isOpen() bool { return s != nil && s.file != nil }

// create writes image to a new file. The header goes last, and marks the file as complete.
func (s *spill) create(image []byte) error {
	file, err := os.OpenFile(s.path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	s.file = file
	for slot := Entry(len(image)/slotBytes) - 1; slot >= headerSlot; slot-- {
		if err := s.put(slot, slotOf(image, slot)); err != nil {
			_ = os.Remove(s.path) // a recovery ignores a file without a header
			s.file = nil
			return errors.Join(err, file.Close())
		}
	}
	return nil
}

var errSpill = errors.New("cannot write to the directory for running calls in memory, and the disk of the data directory is not responding")

// put stores the content of a slot.
func (s *spill) put(slot Entry, content []byte) error {
	s.buf = s.cipher.Seal(s.buf[:0], content, slotAAD(slot))
	if _, err := s.file.WriteAt(s.buf, int64(slot)*spillRecord); err != nil {
		return errSpill // a client sees it, so it has no path
	}
	return nil
}

func slotAAD(slot Entry) []byte { return binary.BigEndian.AppendUint32(nil, uint32(slot)) }

// remove deletes the file. If that fails, an open file stays open.
func (s *spill) remove() error {
	err := os.Remove(s.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	file := s.file
	s.file = nil
	if file == nil {
		return nil
	}
	return file.Close()
}

// read returns the content of the file, or nil if there is no file.
func (s *spill) read() ([]byte, error) {
	file, err := os.OpenFile(s.path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	data := make([]byte, min(info.Size(), maxSpillBytes))
	_, err = io.ReadFull(file, data)
	return data, err
}

// decode returns the file of running calls that data is a copy of. It returns nil if the copy was never
// completed. A record that cannot be decrypted counts as one call.
func (s *spill) decode(data []byte) ([]byte, error) {
	if isZero(data[:min(len(data), sealedSlot)]) {
		return nil, nil
	}
	file := make([]byte, runningBytes)
	var damaged uint32
	for slot := headerSlot; slot <= runningSlots && int(slot)*spillRecord < len(data); slot++ {
		record := data[int(slot)*spillRecord:]
		record = record[:min(len(record), sealedSlot)]
		if isZero(record) {
			continue
		}
		content, err := s.cipher.Open(nil, record, slotAAD(slot))
		if err != nil && slot == headerSlot {
			return nil, err
		}
		if err != nil {
			damaged++
			continue
		}
		copy(slotOf(file, slot), content)
	}
	putCount(file, countIn(file)+damaged)
	return file, nil
}

// withSpill returns the content of the spill file that file names, or else file. An unreadable spill file
// counts as one call.
func withSpill(file []byte) []byte {
	s := spillOf(file)
	if s == nil {
		return file
	}
	var latest []byte
	data, err := s.read()
	if err == nil {
		latest, err = s.decode(data)
	}
	if err != nil {
		putCount(file, countIn(file)+1)
	}
	if latest == nil {
		return file
	}
	return latest
}

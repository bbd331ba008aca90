package logstore

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Sealer encrypts and decrypts with a node's data keys. It must be safe for concurrent use.
type Sealer interface {
	// Sealing reports whether new entries must be sealed.
	Sealing() bool
	// PlainLog reports whether the log may contain unsealed entries.
	PlainLog() bool
	// Seal encrypts plaintext and appends the result to dst. Open requires the same aad.
	Seal(dst, plaintext, aad []byte) ([]byte, error)
	Open(sealed, aad []byte) ([]byte, error)
	// Current reports whether sealed was encrypted with the key that Seal now uses.
	Current(sealed []byte) bool
}

// extensionSealed is the one-byte extension that marks a sealed entry (docs/format/log-entry.md).
// It appears only on disk, never on the wire.
const extensionSealed = 0x80

var sealedExtension = []byte{extensionSealed}

// Limits on each Reseal batch, which blocks appends while it runs.
const (
	resealEntries = 256
	resealBytes   = 256 << 10
)

// sealedSlack is spare capacity for the encryption overhead, which avoids growing an entry's
// buffer.
const sealedSlack = 64

func isSealed(l *raft.Log) bool { return len(l.Extensions) == 1 && l.Extensions[0] == extensionSealed }

func entryAAD(l *raft.Log) []byte {
	aad := append(make([]byte, 0, 3+8+8+1), "log"...)
	return append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(aad, l.Index), l.Term), byte(l.Type))
}

// openEntry decrypts a stored entry in place. s may be nil.
func openEntry(s Sealer, path string, l *raft.Log) error {
	wrong := func(what any) error {
		return fault.New(fault.Integrity, "raft log%s: entry %d is damaged on disk: %v", at(path), l.Index, what).WithHint("%s", hintDamaged)
	}
	switch {
	case s == nil || !isSealed(l) && s.PlainLog():
		return nil
	case !isSealed(l):
		return wrong("it is not encrypted, but all entries on this node must be")
	}
	plain, err := s.Open(l.Data, entryAAD(l))
	if err != nil {
		return wrong(err)
	}
	if len(plain) == 0 || len(plain) <= int(plain[0]) {
		return wrong("the decrypted data is not a valid entry")
	}
	end := 1 + int(plain[0])
	l.Extensions, l.Data = plain[1:end:end], plain[end:]
	return nil
}

// Sealed is a Base that encrypts entries on disk. Each entry's checksum is encrypted with it,
// because a visible checksum could confirm a guess at the content. The term and vote are not
// encrypted.
type Sealed struct {
	Base
	sealer Sealer
	path   string

	sem   chan struct{} // capacity 1; serializes entry changes, from sealing through the disk write
	plain []byte        // reused plaintext buffer
}

// Seal wraps base with encryption. path identifies it in error messages.
func Seal(base Base, s Sealer, path string) *Sealed {
	return &Sealed{Base: base, sealer: s, path: path, sem: make(chan struct{}, 1)}
}

// acquire acquires the write lock. The lock is a channel, not a mutex, so that virtual time
// advances in tests that simulate a slow disk.
func (s *Sealed) acquire() { s.sem <- struct{}{} }

func (s *Sealed) release() { <-s.sem }

func (s *Sealed) GetLog(index uint64, l *raft.Log) error {
	if err := s.Base.GetLog(index, l); err != nil {
		return err
	}
	return openEntry(s.sealer, s.path, l)
}

func (s *Sealed) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs stores the entries without modifying logs.
func (s *Sealed) StoreLogs(logs []*raft.Log) error {
	s.acquire()
	defer s.release()
	return s.store(logs)
}

func (s *Sealed) store(logs []*raft.Log) (err error) {
	if !s.sealer.Sealing() {
		return s.Base.StoreLogs(logs)
	}
	entries, stored := make([]raft.Log, len(logs)), make([]*raft.Log, len(logs))
	for i, l := range logs {
		if len(l.Extensions) > math.MaxUint8 {
			return fault.New(fault.Internal, "entry %d has an extension of %d bytes, which cannot be sealed", l.Index, len(l.Extensions))
		}
		s.plain = append(append(append(s.plain[:0], byte(len(l.Extensions))), l.Extensions...), l.Data...)
		entries[i], stored[i] = *l, &entries[i]
		entries[i].Extensions = sealedExtension
		if entries[i].Data, err = s.sealer.Seal(make([]byte, 0, len(s.plain)+sealedSlack), s.plain, entryAAD(l)); err != nil {
			return err
		}
	}
	return s.Base.StoreLogs(stored)
}

func (s *Sealed) DeleteRange(first, last uint64) error {
	s.acquire()
	defer s.release()
	return s.Base.DeleteRange(first, last)
}

// Bytes returns the size that the base reports, or 0 if it reports none.
func (s *Sealed) Bytes() int64 {
	if b, ok := s.Base.(interface{ Bytes() int64 }); ok {
		return b.Bytes()
	}
	return 0
}

// measuredEntries is the maximum number of entries that Measure samples.
const measuredEntries = 512

// Measure estimates the size of the entries by sampling. It calls tally for each sample, scaled to
// cover the entries up to the next sample. sealed is nil for an unencrypted entry. Unreadable
// entries are skipped.
func (s *Sealed) Measure(tally func(sealed []byte, bytes int64)) {
	first, errFirst := s.Base.FirstIndex()
	last, errLast := s.Base.LastIndex()
	if errFirst != nil || errLast != nil || last < first {
		return
	}
	step := (last-first)/measuredEntries + 1
	for index := first; index <= last; index += step {
		var l raft.Log
		if s.Base.GetLog(index, &l) != nil {
			continue
		}
		bytes := int64(len(l.Data)) * int64(min(step, last-index+1))
		if isSealed(&l) {
			tally(l.Data, bytes)
		} else {
			tally(nil, bytes)
		}
	}
}

// Reseal rewrites, at the same index, every entry that does not match the current mode and key. The
// log remains usable while it runs. After each batch, Reseal calls did with the bytes read and
// written, and stops if did returns an error.
//
// The old contents remain in the file's free pages. Use Copy to get rid of plaintext entries.
func (s *Sealed) Reseal(did func(examined, written int64) error) error {
	s.acquire() // waits for writes sealed with the previous key
	last, err := s.Base.LastIndex()
	s.release()
	for next := uint64(1); err == nil && next <= last; {
		var examined, written int64
		if next, examined, written, err = s.resealBatch(next, last); err == nil {
			err = did(examined, written)
		}
	}
	return err
}

// resealBatch processes one Reseal batch and returns the index at which the next batch starts.
func (s *Sealed) resealBatch(from, last uint64) (next uint64, examined, written int64, err error) {
	s.acquire()
	defer s.release()
	first, err := s.Base.FirstIndex()
	if err != nil {
		return 0, 0, 0, err
	}
	var stale []*raft.Log
	from = max(from, first)
	for next = from; next <= last && next-from < resealEntries && examined < resealBytes; next++ {
		l := new(raft.Log)
		if err := s.Base.GetLog(next, l); errors.Is(err, raft.ErrLogNotFound) {
			next = last + 1 // the suffix was truncated, and any replacement entries are current
			break
		} else if err != nil {
			return 0, 0, 0, err
		}
		examined += int64(len(l.Data))
		if isSealed(l) && s.sealer.Current(l.Data) || !isSealed(l) && !s.sealer.Sealing() {
			continue
		}
		if err := openEntry(s.sealer, s.path, l); err != nil {
			return 0, 0, 0, err
		}
		stale, written = append(stale, l), written+int64(len(l.Data))
	}
	if len(stale) == 0 {
		return next, examined, 0, nil
	}
	return next, examined, written, s.store(stale)
}

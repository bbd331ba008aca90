package logstore

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Sealer has the data keys of a node. It may be called from any goroutine.
type Sealer interface {
	// Sealing reports whether new entries are to be sealed.
	Sealing() bool
	// PlainLog reports whether the log may hold entries that are not.
	PlainLog() bool
	// Seal appends the sealed plaintext to dst; Open needs the same aad.
	Seal(dst, plaintext, aad []byte) ([]byte, error)
	Open(sealed, aad []byte) ([]byte, error)
	// Current reports whether Seal would use the key that sealed has.
	Current(sealed []byte) bool
}

// extensionSealed is the whole extension of a sealed entry (docs/format/log-entry.md). It is on the
// disk only, never on the wire.
const extensionSealed = 0x80

var sealedExtension = []byte{extensionSealed}

// Bounds of one write of entries that are stored anew: appends wait for it.
const (
	resealEntries = 256
	resealBytes   = 256 << 10
)

// sealedSlack is room for what sealing adds to an entry, so that its buffer need not grow.
const sealedSlack = 64

func isSealed(l *raft.Log) bool { return len(l.Extensions) == 1 && l.Extensions[0] == extensionSealed }

func entryAAD(l *raft.Log) []byte {
	aad := append(make([]byte, 0, 3+8+8+1), "log"...)
	return append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(aad, l.Index), l.Term), byte(l.Type))
}

// openEntry makes a stored entry what it was when it was appended. s may be nil.
func openEntry(s Sealer, path string, l *raft.Log) error {
	wrong := func(what any) error {
		return fault.New(fault.Integrity, "raft log%s: entry %d is damaged on disk: %v", at(path), l.Index, what).WithHint("%s", hintDamaged)
	}
	switch {
	case s == nil || !isSealed(l) && s.PlainLog():
		return nil
	case !isSealed(l):
		return wrong("it is not sealed, and all entries of this node are")
	}
	plain, err := s.Open(l.Data, entryAAD(l))
	if err != nil {
		return wrong(err)
	}
	if len(plain) == 0 || len(plain) <= int(plain[0]) {
		return wrong("it opens and is no entry")
	}
	end := 1 + int(plain[0])
	l.Extensions, l.Data = plain[1:end:end], plain[end:]
	return nil
}

// Sealed is a Base whose entries are sealed on the disk, each with its checksum inside: outside, that
// would confirm a guess at the entry. Term and vote stay plain.
type Sealed struct {
	Base
	sealer Sealer
	path   string

	turn  chan struct{} // one token: one change of entries at a time, from sealing to the disk
	plain []byte        // buffer
}

// Seal wraps base; path names it in messages.
func Seal(base Base, s Sealer, path string) *Sealed {
	return &Sealed{Base: base, sealer: s, path: path, turn: make(chan struct{}, 1)}
}

// take waits on a channel and not a mutex, so that virtual time goes on while a simulated disk is slow.
func (s *Sealed) take() { s.turn <- struct{}{} }

func (s *Sealed) give() { <-s.turn }

func (s *Sealed) GetLog(index uint64, l *raft.Log) error {
	if err := s.Base.GetLog(index, l); err != nil {
		return err
	}
	return openEntry(s.sealer, s.path, l)
}

func (s *Sealed) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs leaves logs as they are.
func (s *Sealed) StoreLogs(logs []*raft.Log) error {
	s.take()
	defer s.give()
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
	s.take()
	defer s.give()
	return s.Base.DeleteRange(first, last)
}

// Bytes is what the base says; 0 if it cannot tell.
func (s *Sealed) Bytes() int64 {
	if b, ok := s.Base.(interface{ Bytes() int64 }); ok {
		return b.Bytes()
	}
	return 0
}

// measuredEntries is how many entries Measure reads at most.
const measuredEntries = 512

// Measure tells about how many bytes the entries have: each that it reads stands for those up to the next.
// sealed is nil for a plain one. What cannot be read is passed over.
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

// Reseal stores anew, at its index, each entry that is not as a new one would be, while the log is in
// use. did is told of the bytes that were read and written between two steps, and may end it. What
// entries were before stays in free pages of the file: Copy is for plain ones.
func (s *Sealed) Reseal(did func(examined, written int64) error) error {
	s.take() // waits for entries that were sealed by the former key
	last, err := s.Base.LastIndex()
	s.give()
	for next := uint64(1); err == nil && next <= last; {
		var examined, written int64
		if next, examined, written, err = s.resealSome(next, last); err == nil {
			err = did(examined, written)
		}
	}
	return err
}

// resealSome is one step of Reseal; next is where the one after it begins.
func (s *Sealed) resealSome(from, last uint64) (next uint64, examined, written int64, err error) {
	s.take()
	defer s.give()
	first, err := s.Base.FirstIndex()
	if err != nil {
		return 0, 0, 0, err
	}
	var stale []*raft.Log
	from = max(from, first)
	for next = from; next <= last && next-from < resealEntries && examined < resealBytes; next++ {
		l := new(raft.Log)
		if err := s.Base.GetLog(next, l); errors.Is(err, raft.ErrLogNotFound) {
			next = last + 1 // the end was cut off; what comes in its place is new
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

package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A table holds records of one type. Its indexes are valueless keys that point to a record and are
// written in the same batch as the record.
type table[T any] struct {
	key     func(scope record.Scope, v *T) []byte
	indexes func(scope record.Scope, v *T) [][]byte // nil if none; same count and order for every record

	// redact removes secrets from v, which is a copy of the record, and returns the record's name
	// in the audit log. If redact is nil, the table does not write audit events for its changes.
	redact func(v *T) (on string)
}

// get returns the record under key, or nil.
func (tb *table[T]) get(t *tx, key []byte) *T { return decodeRecord[T](t, key, t.get(key)) }

// decodeRecord returns the record in data, which is the value of key, or nil if data is nil.
func decodeRecord[T any](t *tx, key, data []byte) *T {
	if data == nil {
		return nil
	}
	v := new(T)
	if err := record.Unmarshal(data, v); err != nil {
		t.fail(decodeFault(key, err))
		return nil
	}
	return v
}

// put stores v and updates the indexes. If the table has indexes, old must be the record currently
// under v's key, or nil if no record exists.
func (tb *table[T]) put(t *tx, old, v *T) {
	key := tb.key(t.scope, v)
	tb.auditChange(t, key, v)
	t.put(key, t.encode(v))
	if tb.indexes == nil {
		return
	}
	fresh := tb.indexes(t.scope, v)
	if old == nil {
		for _, key := range fresh {
			t.putIndex(key)
		}
		return
	}
	for i, was := range tb.indexes(t.scope, old) {
		if !bytes.Equal(was, fresh[i]) {
			t.removeIndex(was)
			t.putIndex(fresh[i])
		}
	}
}

// remove deletes old, which must be the record currently stored under its key.
func (tb *table[T]) remove(t *tx, old *T) {
	key := tb.key(t.scope, old)
	tb.auditChange(t, key, nil)
	t.remove(key)
	if tb.indexes == nil {
		return
	}
	for _, key := range tb.indexes(t.scope, old) {
		t.removeIndex(key)
	}
}

// drop deletes the record under key if it exists. The table must not have indexes.
func (tb *table[T]) drop(t *tx, key []byte) {
	if t.get(key) != nil {
		tb.auditChange(t, key, nil)
		t.remove(key)
	}
}

// compare checks the precondition of a compare-and-set. A want of 0 means that the record must not
// exist. The what argument names the record in messages; it is a string, or a value that is
// formatted only on rejection.
func compare(exists bool, what any, revision, want uint64) (Outcome, bool) {
	switch {
	case want == 0 && exists:
		return rejectAt(revision, fault.Conflict, "%s already exists at revision %d; specify that revision to update it", what, revision), false
	case want != 0 && !exists:
		return reject(fault.NotFound, "%s does not exist", what), false
	case want != 0 && want != revision:
		return rejectAt(revision, fault.Precondition, "%s is at revision %d, not %d; reload it and try again", what, revision, want), false
	}
	return Outcome{}, true
}

// match is like compare for a record that must exist. A want of 0 matches any revision.
func match(exists bool, what any, revision, want uint64) (Outcome, bool) {
	if !exists {
		return reject(fault.NotFound, "%s does not exist", what), false
	}
	if want == 0 {
		return Outcome{}, true
	}
	return compare(exists, what, revision, want)
}

// A counter is stored as a version byte followed by a big-endian uint64. A counter with value 0 has
// no key.

func (t *tx) count(key []byte) uint64 {
	data := t.get(key)
	if data == nil {
		return 0
	}
	n, err := decodeCount(data)
	if err != nil {
		t.fail(decodeFault(key, err))
	}
	return n
}

func (t *tx) setCount(key []byte, n uint64) {
	if n == 0 {
		t.remove(key)
		return
	}
	t.put(key, binary.BigEndian.AppendUint64(append(make([]byte, 0, 9), record.Version), n))
}

// addCount adds delta, which is 1 or -1, to a counter. A negative result means that the state is
// corrupt.
func (t *tx) addCount(key []byte, delta int) {
	n := int64(t.count(key)) + int64(delta)
	if n < 0 {
		t.fail(decodeFault(key, fault.New(fault.Integrity, "counter would fall below 0")))
		return
	}
	t.setCount(key, uint64(n))
}

func decodeCount(data []byte) (uint64, error) {
	if len(data) != 9 || data[0] != record.Version {
		return 0, fault.New(fault.Integrity, "invalid counter value %x", data[:min(len(data), 16)])
	}
	return binary.BigEndian.Uint64(data[1:]), nil
}

// textIndex returns the index key in table id that maps texts to the record with the given name.
func textIndex(id tableID, scope record.Scope, name string, texts ...string) []byte {
	k := id.key(scope)
	for _, text := range texts {
		k = appendPart(k, text)
	}
	return append(slices.Grow(k, len(name)), name...)
}

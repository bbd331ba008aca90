package fsm

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A collection is a table of named records with compare-and-swap writes and a maximum count.
type collection[T any] struct {
	table[T]
	noun     string // names a record in messages
	max      uint64
	full     string // the message if max is reached, with a verb for max
	keyOf    func(scope record.Scope, name string) []byte
	countKey func(scope record.Scope) []byte // nil if the records are not counted
	fields   func(*T) commonFields
}

// commonFields points to the fields that every named record has.
type commonFields struct {
	name             string
	created, updated *record.LogTime
	revision         *uint64
}

// newCollection completes c. Its audit events name a record KIND/NAME, and omit its timestamps and
// the fields that redact, which can be nil, clears.
func newCollection[T any](kind string, c collection[T], redact func(*T)) *collection[T] {
	c.key = func(scope record.Scope, v *T) []byte { return c.keyOf(scope, c.fields(v).name) }
	c.redact = func(v *T) string {
		if redact != nil {
			redact(v)
		}
		f := c.fields(v)
		*f.created, *f.updated, *f.revision = 0, 0, 0
		return kind + "/" + f.name
	}
	return &c
}

// find returns the named record and its revision, or nil and 0.
func (c *collection[T]) find(t *tx, name string) (v *T, revision uint64) {
	if v = c.get(t, c.keyOf(t.scope, name)); v != nil {
		revision = *c.fields(v).revision
	}
	return v, revision
}

// save creates v, or replaces the record at ifRevision. If admit is not nil, it runs after the
// revision check and before the count check, and can reject the write. old is nil for a new record.
func (c *collection[T]) save(t *tx, v *T, ifRevision uint64, admit func(old *T) Outcome) Outcome {
	f := c.fields(v)
	old, revision := c.find(t, f.name)
	if o, ok := compare(old != nil, c.noun+" "+quote(f.name), revision, ifRevision); !ok {
		return o
	}
	if admit != nil {
		if o := admit(old); o.Kind != 0 {
			return o
		}
	}
	*f.created, *f.updated, *f.revision = t.now, t.now, t.revision
	switch {
	case old != nil:
		*f.created = *c.fields(old).created
	case c.countKey == nil:
	case t.count(c.countKey(t.scope)) >= c.max:
		return reject(fault.Quota, c.full, c.max)
	default:
		t.addCount(c.countKey(t.scope), 1)
	}
	c.put(t, old, v)
	return accept()
}

// delete removes the named record. An ifRevision of 0 matches any revision.
func (c *collection[T]) delete(t *tx, name string, ifRevision uint64) Outcome {
	old, revision := c.find(t, name)
	if o, ok := match(old != nil, c.noun+" "+quote(name), revision, ifRevision); !ok {
		return o
	}
	c.remove(t, old)
	if c.countKey != nil {
		t.addCount(c.countKey(t.scope), -1)
	}
	return accept()
}

// The rejections of collection.save and collection.delete.
var (
	saveRejections = []rejection{
		{fault.Conflict, "it exists and IfRevision is 0"},
		{fault.NotFound, "it does not exist and IfRevision is not 0"},
		{fault.Precondition, "it is at another revision"},
		{fault.Quota, "the limit is reached"},
	}
	deleteRejections = []rejection{
		{fault.NotFound, "it does not exist"},
		{fault.Precondition, "it is at another revision"},
	}
)

package fsm

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// MaxStoredOperations limits the encoded operations of all upstreams in a scope, in bytes.
const MaxStoredOperations = 32 << 20

const (
	operationPageBytes = 120 << 10 // permanent, because readers derive the number of pages from it
	operationsPerEvent = 60        // names that always fit in MaxChangeValues
)

// operationKeys returns the keys of the pages that hold the operations of u, in order.
func operationKeys(scope record.Scope, u *record.Upstream) (keys [][]byte) {
	for number := range (u.Operations.Bytes + operationPageBytes - 1) / operationPageBytes {
		keys = append(keys, binary.BigEndian.AppendUint32(appendPart(tableOperationPage.key(scope), u.Alias), number))
	}
	return keys
}

// readOperations returns the operations of u from the state that read accesses.
func readOperations(scope record.Scope, u *record.Upstream, read func(key []byte, into any) (bool, error)) ([]record.Operation, error) {
	encoded := make([]byte, 0, u.Operations.Bytes)
	for _, key := range operationKeys(scope, u) {
		var page []byte
		if _, err := read(key, &page); err != nil {
			return nil, err
		}
		encoded = append(encoded, page...)
	}
	if record.OperationSetOf(encoded) != u.Operations {
		return nil, fault.New(fault.Integrity, "the operations of upstream %s do not match their digest", quote(u.Alias))
	}
	return record.DecodeOperations(encoded)
}

// Operations returns the operations of u, sorted by name. u must have been read from v.
func (v *View) Operations(scope record.Scope, u *record.Upstream) ([]record.Operation, error) {
	return readOperations(scope, u, v.read)
}

// operations is like View.Operations, for the state whose values get returns.
func (t *tx) operations(u *record.Upstream, get func(key []byte) []byte) []record.Operation {
	list, err := readOperations(t.scope, u, func(key []byte, into any) (bool, error) {
		return true, record.Unmarshal(get(key), into)
	})
	t.fail(err)
	return list
}

// replaceOperations stores the operations of c in place of those of old. It writes nothing if it rejects
// them.
func (c *PutUpstream) replaceOperations(t *tx, old *record.Upstream) Outcome {
	u := &c.Upstream
	if u.Operations == old.Operations {
		return accept()
	}
	staged, _ := t.readStaged(c.Staged, c.Pages) // the digest reveals a missing page
	encoded := append(staged, c.Operations...)
	if record.OperationSetOf(encoded) != u.Operations {
		return reject(fault.Precondition, "the operations of upstream %s are incomplete, or their staged pages have expired", quote(u.Alias))
	}
	list, err := record.DecodeOperations(encoded)
	if err != nil {
		return reject(fault.Invalid, "invalid operations: %v", err)
	}
	total := t.count(tableOperationBytes.key(t.scope)) - uint64(old.Operations.Bytes) + uint64(len(encoded))
	if total > MaxStoredOperations {
		return reject(fault.Quota, "the operations of all REST upstreams would have %d bytes, the limit is %d; remove unused operations", total, MaxStoredOperations)
	}
	t.auditOperations(u.Alias, record.CompareOperations(t.operations(old, t.get), list))
	t.removeOperations(old)
	pages := slices.Collect(slices.Chunk(encoded, operationPageBytes))
	for i, key := range operationKeys(t.scope, u) {
		t.put(key, t.encode(pages[i]))
	}
	t.setCount(tableOperationBytes.key(t.scope), total)
	return accept()
}

func (t *tx) removeOperations(u *record.Upstream) {
	for _, key := range operationKeys(t.scope, u) {
		t.remove(key)
	}
	total := tableOperationBytes.key(t.scope)
	t.setCount(total, t.count(total)-uint64(u.Operations.Bytes))
}

// auditOperations writes as many change events as it takes to name every operation in rest.
func (t *tx) auditOperations(alias string, rest record.OperationChanges) {
	for len(rest.Added)+len(rest.Removed)+len(rest.Changed) > 0 {
		room := operationsPerEvent
		take := func(names *[]string) (taken []string) {
			n := min(room, len(*names))
			taken, *names, room = (*names)[:n], (*names)[n:], room-n
			return taken
		}
		part := record.OperationChanges{Added: take(&rest.Added), Removed: take(&rest.Removed), Changed: take(&rest.Changed)}
		t.auditChange(tableOperationPage, record.KindUpstream+"/"+alias, nil, &part)
	}
}

// mergeOperations preserves the removal of operations, and withholds the changed operations. It disables an
// upstream that would have none, or whose remaining operations could select a removed one that the later
// operations exclude.
func mergeOperations(m *merging, own, later *record.Upstream, put func() *PutUpstream) {
	if own.Operations == later.Operations || own.Transport != later.Transport { // another transport is a conflict
		return
	}
	list := m.t.operations(own, m.t.get)
	next := m.t.operations(later, m.later.get)
	changes := record.CompareOperations(list, next)
	if len(changes.Added) > 0 {
		m.list(Undone, "has new operations: "+shownValue(strings.Join(changes.Added, ", ")))
	}
	if own.OpenAPI != later.OpenAPI && len(changes.Removed)+len(changes.Changed) > 0 {
		m.list(Undone, "has other OpenAPI settings; repeat the later selection and --set with the next --openapi, or it undoes them")
	}
	isRemoved := func(o record.Operation) bool { return slices.Contains(changes.Removed, o.Name) }
	removed := restOperations(slices.DeleteFunc(slices.Clone(list), func(o record.Operation) bool { return !isRemoved(o) }))
	list = slices.DeleteFunc(list, isRemoved)
	accepted := rest.StillReachable(restOperations(next), removed)
	for _, name := range rest.StillReachable(restOperations(list), removed) {
		if !own.Disabled && !slices.Contains(accepted, name) {
			own.Disabled = true
			m.restrict("lost the operation "+name+", whose path another operation can form"+m.by("disabling it"), put(), "upstreams", "enable", own.Alias)
		}
	}
	switch {
	case len(changes.Removed) == 0:
	case len(list) > 0:
		c := put()
		c.Operations = record.EncodeOperations(list)
		c.Upstream.Operations = record.OperationSetOf(c.Operations)
		m.restrict("lost the operations "+shownValue(strings.Join(changes.Removed, ", "))+"; only its OpenAPI description or document can add them again", c)
	case !own.Disabled:
		own.Disabled = true
		m.restrict("lost all of its operations"+m.by("disabling it"), put(), "upstreams", "enable", own.Alias)
	}
	m.withholdOperations(own, list, next)
}

// restOperations decodes operations. It omits the undecodable ones, which nodes do not serve.
func restOperations(stored []record.Operation) (list []rest.Operation) {
	for _, s := range stored {
		var o rest.Operation
		if strictjson.DecodeBytes(s.Spec, &o) == nil {
			list = append(list, o)
		}
	}
	return list
}

package fsm

import (
	"bytes"
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A LaterState holds the records that a restore compares, from a state after the restored point.
type LaterState struct {
	version uint32
	held    bool                          // the cluster version is held
	tables  map[tableID]map[string][]byte // values by key
	tokens  map[record.LogTime][]string   // API tokens by the time of their change events
	events  map[record.ObjectID]uint64    // number of each record's last change event; no name stands for the whole kind

	began record.LogTime // of its timeline; see View.RecoveredAt
	ended record.LogTime
}

// LaterState copies the records that a Merge needs into memory.
func (v *View) LaterState() (*LaterState, error) { return v.LaterStateBeyond(nil, nil) }

// LaterStateBeyond is like LaterState, but omits the directory users, directory groups and presences that are
// the same in restored, which can be nil, or in one of the other states. The Merge must include those states.
func (v *View) LaterStateBeyond(restored *View, others []*LaterState) (*LaterState, error) {
	known := func(kv pair) bool {
		if id := tableID(kv.key[0]); id != tableDirectoryUser && id != tableDirectoryGroup && id != tablePresence {
			return false
		}
		return slices.ContainsFunc(others, func(s *LaterState) bool { return bytes.Equal(s.get(kv.key), kv.value) }) || restored != nil && restored.stores(kv)
	}
	hold, err := v.VersionHold()
	if err != nil {
		return nil, err
	}
	began, err := v.RecoveredAt()
	if err != nil {
		return nil, err
	}
	s := &LaterState{
		version: v.meta.ClusterVersion,
		held:    hold != nil,
		tables:  make(map[tableID]map[string][]byte),
		tokens:  make(map[record.LogTime][]string),
		events:  make(map[record.ObjectID]uint64),
		began:   began,
		ended:   v.meta.LogTime,
	}
	filters := map[tableID]merger{tableApprovalArguments: nil, tableOwnership: nil, tableOperationPage: nil, tableLockPage: nil, tablePresence: nil}
	kinds := make(map[tableID][]recordKind)
	for _, k := range recordKinds() {
		if k.records != nil {
			kinds[k.tables[0]] = append(kinds[k.tables[0]], k)
			filters[k.tables[0]] = k.records
		}
	}
	for id, filter := range filters { // order: each table fills a separate map
		s.tables[id] = make(map[string][]byte)
		for kv, err := range v.scan(id.key(0), prefixEnd(id.key(0))) {
			if err != nil {
				return nil, err
			}
			if !known(kv) && (filter == nil || filter.wants(kv.value)) {
				s.tables[id][string(kv.key)] = bytes.Clone(kv.value)
			}
		}
	}
	for event, err := range v.Changes(0, 0) {
		if err != nil {
			return nil, err
		}
		if tableID(event.Table) == tableToken {
			s.tokens[event.At] = append(s.tokens[event.At], event.On)
		}
		for _, k := range kinds[tableID(event.Table)] {
			s.events[record.ObjectID{Kind: k.name, Name: k.records.nameOf(record.Decode, event.After, event.Before)}] = event.Number
		}
	}
	return s, nil
}

// Rebase gives each record that s has not changed since the state fork the value that it has in restored.
// A timeline that began before the restored point lacks the changes up to that point, but has not undone them.
// touched reports whether a record has a change event after fork, even if the change was reverted.
func (s *LaterState) Rebase(fork, restored *View) (touched func(kind, name string) bool, err error) {
	base, err := fork.LaterStateBeyond(fork, nil) // without directories and presences, which no restore rewinds
	if err != nil {
		return nil, err
	}
	point, err := restored.LaterStateBeyond(restored, nil)
	if err != nil {
		return nil, err
	}
	touched = func(kind, name string) bool {
		one, all := record.ObjectID{Kind: kind, Name: name}, record.ObjectID{Kind: kind}
		return s.events[one] > base.events[one] || s.events[all] > base.events[all]
	}
	kinds := recordKinds()
	for id, table := range s.tables { // order: each table is a separate map
		RebaseRecords(table, base.tables[id], point.tables[id], func(key string) bool {
			return slices.ContainsFunc(kinds, func(k recordKind) bool {
				return k.records != nil && bytes.HasPrefix([]byte(key), k.prefix) && touched(k.name, k.records.nameOf(record.Unmarshal, point.tables[id][key], base.tables[id][key]))
			})
		})
	}
	return touched, nil
}

// RebaseRecords does what LaterState.Rebase does, for the records in later.
func RebaseRecords[K comparable, T any](later, fork, restored map[K]T, touched func(K) bool) {
	unchanged := func(key K) bool { return reflect.DeepEqual(later[key], fork[key]) && !touched(key) }
	taken := maps.Clone(restored)
	maps.DeleteFunc(taken, func(key K, _ T) bool { return !unchanged(key) })
	maps.DeleteFunc(later, func(key K, _ T) bool { return unchanged(key) })
	maps.Copy(later, taken)
}

// stores reports whether v is known to have a key with exactly that value.
func (v *View) stores(kv pair) bool {
	value, closer, err := pebbleSnapshot(v.snap).Get(kv.key)
	if err != nil {
		return false
	}
	defer closer.Close()
	return bytes.Equal(value, kv.value)
}

func (s *LaterState) get(key []byte) []byte { return s.tables[tableID(key[0])][string(key)] }

// A Merge brings the changes that must survive a restore from later states into the restored state,
// as each record kind declares.
type Merge struct {
	Later            []*LaterState
	KeepRestrictions bool

	// Reseal converts a value that is sealed under the key ring from to the key ring to. If Reseal
	// is nil, sealed values are merged only if the key ring has not changed.
	Reseal func(from, to record.KeyRing, purpose, boundTo string, sealed []byte) ([]byte, error)

	// Keys preserves a revocation of the cluster's keys. If Keys is nil, a changed key ring is only listed.
	Keys KeyRevoker

	// Point is the log time of the last restored change.
	Point record.LogTime

	// Homes, if not nil, marks every home, so that it returns from its archive if its node lacks it. At is ignored.
	Homes *record.HomeRecovery
}

// A Treatment is what a Merge does with a Difference.
type Treatment uint8

const (
	Undone      Treatment = iota + 1 // the restored record stays
	Carried                          // the later record is stored
	Restriction                      // the change is repeated if Merge.KeepRestrictions is set
	Unresolved                       // the change could not be merged, or is unknown
)

// A Difference is a change to a record after the restored point.
type Difference struct {
	Record    record.ObjectID
	Change    string // completes a sentence that starts with Record
	Treatment Treatment
	Owned     bool    // files manage the record in a later state, and a preserved record can get that owner
	Command   Command // the write that preserves a Restriction, if it is a single command

	Undo  Remedy // lifts a Restriction after the merge has preserved it
	Adopt Remedy // stores the later version, which the merge does not store
}

// Plan returns the differences that Machine.Recover will merge into view. It changes no state.
func (c Merge) Plan(view *View, now record.LogTime) ([]Difference, error) {
	return c.run(NewDraft(view, record.Principal{}, now).tx, view)
}

func (c Merge) run(t *tx, restored *View) ([]Difference, error) {
	m := &merging{Merge: c, t: t, restored: restored, listed: make(map[string]bool), laterFiles: make(map[string][]byte)}
	version := t.meta.ClusterVersion
	successors, err := c.successors(restored)
	if err != nil {
		return nil, err
	}
	inUse := m.upstreamsWithFiles(successors)
	m.serveFiles(inUse, false)
	for _, m.kind = range recordKinds() {
		if m.kind.records == nil {
			continue
		}
		states := c.Later
		if m.kind.name == nameFiles {
			states = successors
		}
		for _, m.later = range states {
			m.mergeKind(restored)
		}
		m.settleGroupNames()
	}
	m.serveFiles(inUse, true)
	m.mergePresences()
	m.listOpenApprovals(restored)
	m.mergeVersionHold(version)
	return m.found, t.err
}

// A merging is the state of a running Merge. Read errors are recorded in t.
type merging struct {
	Merge
	t        *tx
	restored *View // the state before the merge
	found    []Difference
	listed   map[string]bool // the text of each element of found

	displaced []DirectoryRef // the groups whose name another group has taken

	laterFiles map[string][]byte // has the keys of the bindings in the later states so far

	// These fields describe the current record.
	later *LaterState
	kind  recordKind
	key   []byte
	id    record.ObjectID
	named bool // a difference names the record

	// These fields belong to the next difference.
	command     Command
	undo, adopt Remedy
}

// mergeKind merges each record of the current kind that differs between the two states.
func (m *merging) mergeKind(restored *View) {
	added := maps.Clone(m.later.tables[m.kind.tables[0]])
	if m.kind.name == nameFiles { // a state has discarded the files that only its predecessors have
		maps.Copy(m.laterFiles, added)
		added = maps.Clone(m.laterFiles)
	}
	for kv, err := range restored.scan(m.kind.prefix, prefixEnd(m.kind.prefix)) {
		if err != nil {
			m.t.fail(err)
			return
		}
		delete(added, string(kv.key))
		if !bytes.Equal(kv.value, m.later.get(kv.key)) {
			m.key = bytes.Clone(kv.key)
			m.kind.records.mergeRecord(m, kv.value)
		} else if m.kind.tables[0] == tableAddress && !bytes.Equal(kv.value, m.t.get(kv.key)) {
			// A repeated block has dropped holders whom the original block stopped.
			m.t.copyHolders(cmp.Or(laterRecord[record.Address](m, kv.key), new(record.Address)))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(added)) {
		if m.key = []byte(key); bytes.HasPrefix(m.key, m.kind.prefix) {
			m.kind.records.mergeRecord(m, nil)
		}
	}
}

// list adds a difference for the current record, unless another later state has added it.
func (m *merging) list(how Treatment, change string) {
	m.named = true
	if text := m.id.String() + " " + change; !m.listed[text] {
		owned := m.later != nil && m.later.get(ownershipKey(0, m.id)) != nil
		m.listed[text], m.found = true, append(m.found, Difference{m.id, change, how, owned, m.command, m.undo, m.adopt})
	}
	m.command, m.undo, m.adopt = nil, Remedy{}, Remedy{}
}

// preserve lists a change and, if its treatment requires it, calls write. A change that write
// rejects is listed as Unresolved, because it must not prevent a recovery. undo has the arguments
// of Difference.Undo.
func (m *merging) preserve(how Treatment, change string, write func() error, undo ...string) {
	m.undo.Args = undo
	if how == Carried || m.KeepRestrictions {
		if m.t.meta.ClusterVersion < m.later.version { // the record may have newer fields
			m.t.fail(m.t.applyRecovered(&SetClusterVersion{Version: m.later.version}))
		}
		m.t.action = ""
		if err := write(); err != nil {
			how, change, m.command, m.undo, m.adopt = Unresolved, change+", which cannot be preserved: "+err.Error(), nil, Remedy{}, Remedy{}
		}
	}
	m.list(how, change)
}

// by returns the end of a change's text that states how a restriction is preserved, or "" if it is not.
func (m *merging) by(means string) string {
	if !m.KeepRestrictions {
		return ""
	}
	return " (preserved by " + means + ")"
}

// restrict preserves a restriction that c repeats.
func (m *merging) restrict(change string, c Command, undo ...string) {
	m.command = c
	m.preserve(Restriction, change, func() error { return m.t.applyRecovered(c) }, undo...)
}

// reseal replaces a sealed value of the later state with a value that the restored key ring opens.
func (m *merging) reseal(purpose, boundTo string, sealed *[]byte) (err error) {
	key := tableKeyRing.key(0)
	if len(*sealed) == 0 || bytes.Equal(m.later.get(key), m.t.get(key)) {
		return nil
	}
	from, to := laterRecord[record.KeyRing](m, key), keyRings.get(m.t, key)
	if m.Reseal == nil || from == nil || to == nil {
		return fault.New(fault.Precondition, "the key ring has changed")
	}
	*sealed, err = m.Reseal(*from, *to, purpose, boundTo, *sealed)
	return err
}

// laterRecord returns the record under key in the later state, or nil.
func laterRecord[T any](m *merging, key []byte) *T {
	return decodeRecord[T](m.t, key, m.later.get(key))
}

// A merger provides the operations of a recordKind that depend on the record's type.
type merger interface {
	wants(value []byte) bool
	nameOf(decode func([]byte, any) error, values ...[]byte) string
	describe(pair) (name string, references []record.ObjectID, err error)
	mergeRecord(m *merging, restored []byte)
}

// A mergeFunc preserves the restrictions and facts in later. own includes the result of merging other
// later states. One of the records can be nil, and the function is allowed to modify both.
type mergeFunc[T any] func(m *merging, own, later *T)

// A comparison implements merger for the records of one table.
type comparison[T any] struct {
	table  *table[T]
	name   func(*T) string // nil if records have no name
	merge  mergeFunc[T]
	filter func(*T) bool // selects the later records to compare; nil selects all
}

func compared[T any](tb *table[T], name func(*T) string, merge mergeFunc[T]) comparison[T] {
	return comparison[T]{table: tb, name: name, merge: merge}
}

func named[T any](c *collection[T], merge mergeFunc[T]) comparison[T] {
	return compared(&c.table, func(v *T) string { return c.fields(v).name }, merge)
}

func (c comparison[T]) only(filter func(*T) bool) comparison[T] {
	c.filter = filter
	return c
}

func (c comparison[T]) wants(value []byte) bool {
	var v T
	return c.filter == nil || record.Unmarshal(value, &v) != nil || c.filter(&v) // mergeRecord reports the error
}

// nameOf returns the name in the first readable version of a record, or "" if there is none.
func (c comparison[T]) nameOf(decode func([]byte, any) error, values ...[]byte) string {
	for _, value := range values {
		var v T
		if c.name != nil && len(value) > 0 && decode(value, &v) == nil {
			return c.name(&v)
		}
	}
	return ""
}

func (c comparison[T]) describe(kv pair) (string, []record.ObjectID, error) {
	var v T
	if err := record.Unmarshal(kv.value, &v); err != nil {
		return "", nil, decodeFault(kv.key, err)
	}
	return c.name(&v), referencesOf(&v), nil
}

func referencesOf(v any) []record.ObjectID {
	if referring, ok := v.(record.ReferringSpec); ok {
		return referring.References()
	}
	return nil
}

func (c comparison[T]) mergeRecord(m *merging, restored []byte) {
	later := laterRecord[T](m, m.key)
	if later == nil && c.filter != nil {
		return
	}
	before, own := decodeRecord[T](m.t, m.key, restored), c.table.get(m.t, m.key)
	if own == nil && later == nil {
		return
	}
	m.id, m.named = record.ObjectID{Kind: m.kind.name}, false
	if c.name != nil {
		m.id.Name = c.name(cmp.Or(later, own))
	}
	change := ""
	if m.kind.Restore == record.RestoreReport {
		change = c.change(before, later)
	}
	c.merge(m, own, later)
	if change != "" && !m.named && (before != nil || own == nil) {
		m.list(Undone, change)
	}
}

// change describes how a record changed. It returns "" if audit events would show no difference.
func (c comparison[T]) change(before, later *T) string {
	switch {
	case c.name == nil: // a missing record stands for the defaults
	case before == nil:
		return "was added"
	case later == nil:
		return "was removed"
	}
	return describeChange(c.table, cmp.Or(before, new(T)), cmp.Or(later, new(T)))
}

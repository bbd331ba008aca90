// Package logstoretest is a conformance suite for log stores. It checks the behavior that Raft
// relies on and the guarantees that mcpraft adds. Call Run for every logstore.Base: the bbolt file
// of a real node and the vfs store used in simulations.
package logstoretest

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

// A Place opens one store. Calling it again after Close reopens the store with its data intact.
type Place func() (logstore.Base, error)

// Run runs the conformance suite on chains built around the bases from newPlace. newPlace is called
// once per subtest and must return an empty Place.
func Run(t *testing.T, newPlace func(t *testing.T) Place) {
	claims := []struct {
		name  string
		check func(*testing.T, Place)
	}{
		{"EmptyStoreHasNothing", emptyStoreHasNothing},
		{"LogIsMonotonic", logIsMonotonic},
		{"EntriesComeBackAsTheyWere", entriesComeBackAsTheyWere},
		{"EmptyLogStartsAnywhere", emptyLogStartsAnywhere},
		{"GapIsRefused", gapIsRejected},
		{"SuffixDeleteMakesRoomForOtherEntries", suffixDeleteMakesRoom},
		{"PrefixDeleteStopsAtTheFloor", prefixDeleteStopsAtTheFloor},
		{"MiddleDeleteIsRefused", middleDeleteIsRejected},
		{"WipePassesTheFloor", wipePassesTheFloor},
		{"DeletesAreCutIntoShortTransactions", deletesAreShort},
		{"InterruptedDeleteLeavesNoGap", interruptedDeleteLeavesNoGap},
		{"StoreSurvivesReopening", storeSurvivesReopening},
		{"StableStoreKeepsKeys", stableStoreKeepsKeys},
		{"LargeEntriesFit", largeEntriesFit},
		{"FullDiskIsTheEnd", fullDiskIsTheEnd},
		{"TornWriteLeavesAPrefix", tornWriteLeavesAPrefix},
		{"FailedVoteIsTheEnd", failedVoteIsTheEnd},
		{"DamagedEntryIsNotRead", damagedEntryIsNotRead},
		{"DamagedArrivalIsNotStored", damagedArrivalIsNotStored},
		{"ReadersRunBesideWriters", readersRunBesideWriters},
		{"TailAndEntriesTellTheWholeLog", tailAndEntries},
		{"ClosedStoreSaysSo", closedStoreReturnsError},
		{"RandomHistoriesMatchAModel", randomHistories},
	}
	for _, c := range claims {
		t.Run(c.name, func(t *testing.T) { c.check(t, newPlace(t)) })
	}
}

// opened is a chain under test and the errors that it passed to Fatal.
type opened struct {
	*logstore.Store
	mu     sync.Mutex
	fatals []error
}

// cacheBytes is small, so that the tests read entries from both memory and disk.
const cacheBytes = 4 << 10

// open opens the base at place, applies the wrappers, and builds a chain around it. The chain is
// closed when the test ends.
func open(t *testing.T, place Place, floor uint64, wrap ...func(logstore.Base) logstore.Base) *opened {
	t.Helper()
	base, err := place()
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	for _, w := range wrap {
		base = w(base)
	}
	o := new(opened)
	o.Store = logstore.Chain(base, logstore.Options{
		Path:       "log under test",
		Deadline:   time.Minute,
		CacheBytes: cacheBytes,
		Floor:      func() uint64 { return floor },
		Fatal: func(err error) {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.fatals = append(o.fatals, err)
		},
	})
	t.Cleanup(func() { _ = o.Close() })
	return o
}

// healthy fails the test if the store has failed.
func (o *opened) healthy(t *testing.T) {
	t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.fatals) > 0 {
		t.Fatalf("fatal: %v", o.fatals)
	}
}

// ended checks that Fatal was called exactly once, with an error of this kind that has a hint, and
// that all further writes fail.
func (o *opened) ended(t *testing.T, kind fault.Kind) {
	t.Helper()
	o.mu.Lock()
	fatals := o.fatals
	o.mu.Unlock()
	if len(fatals) != 1 {
		t.Fatalf("fatal was called %d times, want once: %v", len(fatals), fatals)
	}
	first := fatals[0]
	if e := fault.As(first); e.Kind != kind || e.Hint == "" {
		t.Errorf("fatal error is %v with hint %q, want kind %v and a hint", first, e.Hint, kind)
	}
	last, err := o.LastIndex()
	if err != nil {
		t.Errorf("last index after a failure: %v", err)
	}
	writes := map[string]error{
		"StoreLogs":   o.StoreLogs(run(last+1, last+1, 9)),
		"DeleteRange": o.DeleteRange(last, last),
		"Set":         o.Set([]byte("k"), []byte("v")),
		"SetUint64":   o.SetUint64([]byte("k"), 1),
	}
	for name, err := range writes {
		if err != first && !(name == "DeleteRange" && last == 0) { //nolint:errorlint // the same error, not one like it
			t.Errorf("%s after the failure = %v, want the same error %v", name, err, first)
		}
	}
	if o.Err() != first { //nolint:errorlint // the same error
		t.Errorf("Err = %v, want %v", o.Err(), first)
	}
}

// entry returns the test entry for an index and term.
func entry(index, term uint64) *raft.Log {
	return &raft.Log{
		Index: index, Term: term, Type: raft.LogCommand,
		Data:       fmt.Appendf(nil, "entry %d of term %d", index, term),
		AppendedAt: time.Unix(1_700_000_000, int64(index)).UTC(),
	}
}

// run returns the test entries from first to last, inclusive.
func run(first, last, term uint64) []*raft.Log {
	var logs []*raft.Log
	for i := first; i <= last; i++ {
		logs = append(logs, entry(i, term))
	}
	return logs
}

func (o *opened) store(t *testing.T, logs []*raft.Log) {
	t.Helper()
	if err := o.StoreLogs(logs); err != nil {
		t.Fatalf("store: %v", err)
	}
}

func (o *opened) remove(t *testing.T, first, last uint64) {
	t.Helper()
	if err := o.DeleteRange(first, last); err != nil {
		t.Fatalf("delete %d to %d: %v", first, last, err)
	}
}

// assertEntries checks that the log contains exactly the entries in want.
func (o *opened) assertEntries(t *testing.T, want []*raft.Log) {
	t.Helper()
	var first, last uint64
	if n := len(want); n > 0 {
		first, last = want[0].Index, want[n-1].Index
	}
	gotFirst, err := o.FirstIndex()
	if err != nil {
		t.Fatalf("first index: %v", err)
	}
	gotLast, err := o.LastIndex()
	if err != nil {
		t.Fatalf("last index: %v", err)
	}
	if gotFirst != first || gotLast != last {
		t.Fatalf("log is %d to %d, want %d to %d", gotFirst, gotLast, first, last)
	}
	for _, w := range want {
		var l raft.Log
		if err := o.GetLog(w.Index, &l); err != nil {
			t.Fatalf("entry %d: %v", w.Index, err)
		}
		same(t, &l, w)
	}
	for _, index := range []uint64{first - 1, last + 1} {
		var l raft.Log
		if err := o.GetLog(index, &l); err != raft.ErrLogNotFound { //nolint:errorlint // raft compares with ==
			t.Fatalf("entry %d outside of the log: %v, want raft.ErrLogNotFound itself", index, err)
		}
	}
}

func same(t *testing.T, got, want *raft.Log) {
	t.Helper()
	if got.Index != want.Index || got.Term != want.Term || got.Type != want.Type ||
		!bytes.Equal(got.Data, want.Data) || !got.AppendedAt.Equal(want.AppendedAt) {
		t.Fatalf("entry %d is %+v, want %+v", want.Index, got, want)
	}
	if len(got.Extensions) == 0 {
		t.Fatalf("entry %d carries no checksum", want.Index)
	}
}

// faulty is a base with injected faults. A nil function injects nothing.
type faulty struct {
	logstore.Base
	storeLogs func(logstore.Base, []*raft.Log) error
	set       func() error
	deletes   func(first, last uint64) error
}

func (f *faulty) StoreLogs(logs []*raft.Log) error {
	if f.storeLogs != nil {
		return f.storeLogs(f.Base, logs)
	}
	return f.Base.StoreLogs(logs)
}

func (f *faulty) SetUint64(key []byte, value uint64) error {
	if f.set != nil {
		return f.set()
	}
	return f.Base.SetUint64(key, value)
}

func (f *faulty) DeleteRange(first, last uint64) error {
	if f.deletes != nil {
		if err := f.deletes(first, last); err != nil {
			return err
		}
	}
	return f.Base.DeleteRange(first, last)
}

// over returns a wrapper that layers f over a base.
func over(f *faulty) func(logstore.Base) logstore.Base {
	return func(b logstore.Base) logstore.Base {
		f.Base = b
		return f
	}
}

var errNoSpace = errors.New("no space left on device")

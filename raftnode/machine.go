package raftnode

import (
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

// machine adapts the state machine to Raft. Raft calls ApplyBatch, Snapshot and Restore from one
// goroutine. All other methods may run concurrently.
//
// A state machine failure, such as a disk error or undecodable data, is reported to onFault once.
// Nothing is applied after that, and every later entry fails with the same error.
type machine struct {
	fsm       *fsm.Machine
	log       *logstore.Store
	snaps     *snapshots
	waits     indexWaiters
	onFault   func(error)
	onInstall func(divergent bool) // called on Raft's goroutine; must not block
	metrics   *Metrics

	switches atomic.Uint64 // see Node.AppliedSwitches
	switched chan struct{} // capacity 1; receives a value after switches rises

	fault   atomic.Pointer[error]
	entries atomic.Uint64 // entries applied since the last local snapshot
	bytes   atomic.Uint64 // total data size of those entries
}

var _ raft.BatchingFSM = (*machine)(nil)

// applied is the response that a Raft future returns for one entry. It is the only concrete type
// behind Raft's untyped response.
type applied struct {
	index  uint64
	result fsm.Result
	err    error
}

// Apply applies a single entry. Raft never calls it, because it prefers ApplyBatch.
func (m *machine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies committed entries. Raft passes only command and configuration entries.
func (m *machine) ApplyBatch(logs []*raft.Log) []any {
	entries := make([]fsm.Entry, len(logs))
	size := 0
	for i, l := range logs {
		entries[i] = fsm.Entry{Index: l.Index, Term: l.Term, Data: l.Data}
		if l.Type == raft.LogConfiguration {
			entries[i].Kind = fsm.EntryConfiguration
		}
		size += len(l.Data)
	}
	answers := make([]any, len(logs))
	results, err := m.apply(entries)
	for i := range logs {
		if err != nil {
			answers[i] = applied{err: err}
			continue
		}
		answers[i] = applied{index: logs[i].Index, result: results[i]}
	}
	if err == nil {
		m.entries.Add(uint64(len(logs)))
		m.bytes.Add(uint64(size))
	}
	return answers
}

func (m *machine) apply(entries []fsm.Entry) ([]fsm.Result, error) {
	if err := m.failed(); err != nil {
		return nil, err
	}
	if err := m.log.Await(entries[len(entries)-1].Index); err != nil { // the leader's disk write can finish after a quorum's
		return nil, m.fail(err)
	}
	results, err := m.applyAll(entries)
	if err != nil {
		return nil, m.fail(fault.New(fault.Internal, "cannot apply entries %d to %d: %w", entries[0].Index, entries[len(entries)-1].Index, err).
			WithHint("see the node's log for the cause; the node stops to prevent its state from diverging"))
	}
	m.publishSwitches()
	meta := m.fsm.Meta()
	m.waits.advance(meta.Index)
	m.metrics.applied.Add(float64(len(entries)))
	return results, nil
}

// publishSwitches updates Node.AppliedSwitches. No change to the state may be in progress.
func (m *machine) publishSwitches() {
	if now := m.fsm.Switches(); m.switches.Swap(now) != now {
		wait.Wake(m.switched)
	}
}

// applyAll applies entries and checks that each has a result.
func (m *machine) applyAll(entries []fsm.Entry) ([]fsm.Result, error) {
	if err := failpoint.Eval("raftnode/apply"); err != nil {
		return nil, err
	}
	results, err := m.fsm.Apply(entries)
	if err == nil && len(results) != len(entries) {
		err = fmt.Errorf("the state machine returned results for %d of %d entries", len(results), len(entries))
	}
	if err != nil {
		return nil, err
	}
	return results, failpoint.Eval("raftnode/applied")
}

// fail records and reports the first failure, and returns that failure on every call.
func (m *machine) fail(err error) error {
	if m.fault.CompareAndSwap(nil, &err) {
		m.waits.close(fault.New(fault.Unavailable, "this node has stopped: %w", err)) // another node can serve the read
		m.onFault(err)
	}
	return m.failed()
}

func (m *machine) failed() error {
	if p := m.fault.Load(); p != nil {
		return *p
	}
	return nil
}

// Snapshot starts a local snapshot. It copies nothing, because the durable state is the snapshot.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if err := m.failed(); err != nil {
		return nil, err
	}
	return localSnapshot{m}, nil
}

// localSnapshot implements raft.FSMSnapshot. Persisting it only syncs the state to disk, which
// allows Raft to truncate the log up to that point.
type localSnapshot struct{ m *machine }

func (w localSnapshot) Persist(raft.SnapshotSink) error {
	if err := w.m.fsm.Sync(); err != nil {
		return w.m.fail(err)
	}
	return nil
}

func (localSnapshot) Release() {}

// Restore replaces the state with the most recently received snapshot. Open views keep the old
// state. Readers waiting for an index that the snapshot covers are woken.
func (m *machine) Restore(rc io.ReadCloser) error {
	if err := m.failed(); err != nil {
		return err
	}
	spool := m.snaps.opened
	if spool == nil {
		return fault.New(fault.Internal, "restore without a received snapshot")
	}
	if have := m.fsm.Meta().Index; spool.meta.Index < have {
		return fault.New(fault.Conflict, "snapshot at index %d is older than the state at %d", spool.meta.Index, have)
	}
	if err := failpoint.Eval("raftnode/install"); err != nil {
		return err
	}
	if err := m.snaps.mark(spool.meta.Index, spool.meta.Term); err != nil {
		return m.fail(err)
	}
	if err := failpoint.Eval("raftnode/marked"); err != nil {
		return err
	}
	err := m.fsm.Restore(rc, fsm.Installed{
		Index: spool.meta.Index, Term: spool.meta.Term,
		Configuration: raft.EncodeConfiguration(spool.meta.Configuration), ConfigurationIndex: spool.meta.ConfigurationIndex,
	})
	if err != nil {
		return fmt.Errorf("cannot install the snapshot at index %d: %w", spool.meta.Index, err)
	}
	m.publishSwitches()
	if err := failpoint.Eval("raftnode/installed"); err != nil {
		return err
	}
	m.snaps.installed.Store(&marker{Index: spool.meta.Index, Term: spool.meta.Term})
	meta := m.fsm.Meta()
	m.waits.advance(meta.Index)
	m.metrics.installs.Inc()
	m.onInstall(spool.divergent)
	return nil
}

package logstore

import (
	"math"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// maxAhead is the number of pending entries at which StoreLogs starts to block.
const maxAhead = 16

// asyncAppender lets a leader replicate commands while it writes them to its own disk, so that a
// commit waits for one disk write instead of two in sequence (Ongaro's dissertation, 10.2.1). Raft
// counts the leader's copy immediately. See Options.Ahead for what that requires of the caller.
//
// All other writes (a follower's entries, configurations, term and vote) are synchronous and first
// wait for the pending entries. Pending entries therefore belong to the term that this node leads
// or has just led. Another leader can count this node's copy of them only after the node has stored
// a later entry from that leader.
type asyncAppender struct {
	layer
	stable
	on bool

	mu      sync.Mutex
	written *sync.Cond  // broadcast when a batch is written or err is set
	pending []*raft.Log // not yet on disk, oldest first
	writing bool        // the write goroutine is running
	err     error       // first write error; permanent
	tasks   sync.WaitGroup
}

func newAsyncAppender(next layer, s stable, on bool) *asyncAppender {
	a := &asyncAppender{layer: next, stable: s, on: on}
	a.written = sync.NewCond(&a.mu)
	return a
}

func (a *asyncAppender) StoreLog(l *raft.Log) error { return a.StoreLogs([]*raft.Log{l}) }

// StoreLogs checksums the leader's commands, so that they can be replicated as soon as it returns,
// and writes them in the background. It blocks only if maxAhead entries are pending. Other entries
// are written synchronously.
func (a *asyncAppender) StoreLogs(logs []*raft.Log) error {
	if !a.on || slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type != raft.LogCommand || len(l.Extensions) > 0 }) {
		if err := a.await(math.MaxUint64); err != nil {
			return err
		}
		return a.layer.StoreLogs(logs)
	}
	for _, l := range logs {
		seal(l)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.pending) >= maxAhead && a.err == nil {
		a.written.Wait()
	}
	if a.err != nil {
		return a.err
	}
	a.pending = append(a.pending, logs...)
	if !a.writing {
		a.writing = true
		a.tasks.Go(a.write)
	}
	return nil
}

// write flushes all pending entries as one batch, and repeats until none are left.
func (a *asyncAppender) write() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.pending) > 0 && a.err == nil {
		batch := a.pending
		a.mu.Unlock()
		err := a.layer.StoreLogs(batch)
		a.mu.Lock()
		if err != nil {
			a.err = err
		} else if a.pending = a.pending[len(batch):]; len(a.pending) == 0 {
			a.pending = nil
		}
		a.written.Broadcast()
	}
	a.writing = false
}

// await blocks until all entries stored so far, up to index, are on disk.
func (a *asyncAppender) await(index uint64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.pending); n > 0 {
		index = min(index, a.pending[n-1].Index) // do not wait for entries stored later
	}
	for len(a.pending) > 0 && a.pending[0].Index <= index {
		if a.err != nil {
			return a.err
		}
		a.written.Wait()
	}
	return nil
}

// durable returns the index before the first pending entry, or math.MaxUint64 if none is pending.
func (a *asyncAppender) durable() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.pending) == 0 {
		return math.MaxUint64
	}
	return a.pending[0].Index - 1
}

// The remaining log and stable store methods first wait for the pending writes that could affect
// them.

func (a *asyncAppender) GetLog(index uint64, l *raft.Log) error {
	if err := a.await(index); err != nil {
		return err
	}
	return a.layer.GetLog(index, l)
}

func (a *asyncAppender) LastIndex() (uint64, error) {
	if err := a.await(math.MaxUint64); err != nil {
		return 0, err
	}
	return a.layer.LastIndex()
}

func (a *asyncAppender) DeleteRange(first, last uint64) error {
	if err := a.await(math.MaxUint64); err != nil {
		return err
	}
	return a.layer.DeleteRange(first, last)
}

func (a *asyncAppender) Set(key, value []byte) error {
	if err := a.await(math.MaxUint64); err != nil {
		return err
	}
	return a.stable.Set(key, value)
}

func (a *asyncAppender) SetUint64(key []byte, value uint64) error {
	if err := a.await(math.MaxUint64); err != nil {
		return err
	}
	return a.stable.SetUint64(key, value)
}

package audit

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// retain removes the events that exceed the configured age or size. A chain's new first block is
// anchored before anything is removed, so any block missing after that point indicates loss or
// tampering.
func (l *Log) retain(ctx context.Context) {
	names, err := auditstore.Chains(l.dir)
	if err == nil {
		l.measure(names)
		var heads map[string]record.AuditHead
		if heads, err = l.heads(ctx); err == nil {
			for _, name := range names {
				err = errors.Join(err, l.retainChain(ctx, name, heads))
			}
		}
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, errNotOpen) { // normal at startup; an alarm is raised if it persists
		l.log.Warn("cannot remove old audit events yet", "err", err)
	}
}

func (l *Log) heads(ctx context.Context) (map[string]record.AuditHead, error) {
	view, _, err := l.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	heads := make(map[string]record.AuditHead)
	for h, err := range view.AuditHeads(0) {
		if err != nil {
			return nil, err
		}
		heads[h.Chain] = h
	}
	return heads, nil
}

func (l *Log) retainChain(ctx context.Context, name string, heads map[string]record.AuditHead) error {
	head, noted := heads[name]
	use, decides := l.withLocalChain, noted
	if node, _ := ParseChain(name); node != l.c.Self { // a copy follows its chain's floor, and sets it once the owner has left
		use, decides = l.with, noted && head.Copy == l.c.Self && !slices.Contains(l.peers(), node)
	}
	return use(name, func(w *auditstore.Writer) error {
		noted := func(next auditstore.Head, _ int64) bool { return next.Number <= head.Floor }
		if _, err := w.Trim(noted); err != nil { // finish a trim that a restart interrupted
			return err
		}
		if !decides {
			return nil
		}
		floor := head
		for {
			first := true
			if _, err := w.Trim(func(next auditstore.Head, total int64) bool {
				if first && next.Number > floor.Floor && l.exceedsRetention(name, w, &next, total) {
					floor.Floor, floor.Former = next.Number, next.Former
				}
				first = false
				return false
			}); err != nil || floor.Floor == head.Floor {
				return err
			}
			if err := l.propose(ctx, &fsm.AnchorAudit{Heads: []record.AuditHead{floor}}); err != nil {
				return err
			}
			head = floor
			if _, err := w.Trim(noted); err != nil {
				return err
			}
		}
	})
}

// exceedsRetention reports whether the events before next should be removed because they are too
// old or the chain is too large. Events that a sink still needs are removed only if the chain is
// too large.
func (l *Log) exceedsRetention(chain string, w *auditstore.Writer, next *auditstore.Head, total int64) bool {
	r := l.rules.Load()
	if r == nil {
		return false
	}
	age, bytes := time.Duration(r.MaxAge)*time.Millisecond, int64(r.MaxBytes)
	if age == 0 {
		age = record.DefaultAuditAge
	}
	if bytes == 0 {
		bytes = record.DefaultAuditBytes
	}
	before := l.node.RetentionTime().Add(-age).UnixMicro()
	// The time in next alone proves nothing, because the node can have started with a clock that was behind.
	return total > bytes || next.From < before && next.First-1 <= l.exported(chain) && w.OldestEndsBefore(before)
}

var errNotOpen = errors.New("this node's audit chain is not open yet")

// withLocalChain calls f with one of this node's chains, either the current chain or an older
// chain.
func (l *Log) withLocalChain(name string, f func(*auditstore.Writer) error) error {
	c := l.chain.Load()
	if c == nil {
		return errNotOpen // the named chain could be about to be opened
	}
	if c.name == name {
		return f(c.Writer)
	}
	l.oldChainsMu.Lock()
	defer l.oldChainsMu.Unlock()
	w, err := l.c.Disk.Open(filepath.Join(l.dir, name), auditstore.Chain{Cluster: l.node.Status().ClusterID, Name: name})
	if fault.Of(err) == fault.Conflict {
		return nil // belongs to another cluster, which could still need it
	}
	if err != nil {
		return err
	}
	return errors.Join(f(w), w.Close())
}

// erasures tracks pending erasure work. Erasures apply to all chains and copies on this node,
// including erasures that were requested while the node was unavailable.
type erasures struct {
	wake chan struct{} // capacity 1; signals that due was set
	due  atomic.Bool   // work could be pending
	last atomic.Int64  // cutoff time of the latest erasure in Unix µs
	late atomic.Bool   // a copy received events from before that cutoff
}

// blockReceived is called with the start time of each block received for a copy. It schedules an
// erasure pass if the block could contain erased events.
func (e *erasures) blockReceived(from int64) {
	if from <= e.last.Load() {
		e.late.Store(true)
		e.due.Store(true)
		wait.Wake(e.wake)
	}
}

// erase applies pending erasures. erasedFile records the last revision applied. If the file is
// missing or the cluster was restored, erase applies all erasures again, which is harmless.
func (l *Log) erase(ctx context.Context) {
	if !l.erasures.due.Swap(false) {
		return
	}
	if err := l.eraseNew(ctx); err != nil && ctx.Err() == nil {
		l.erasures.due.Store(true)
		l.log.Warn("cannot erase audit events; will retry", "err", err)
	}
}

func (l *Log) eraseNew(ctx context.Context) error {
	view, info, err := l.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	path := filepath.Join(l.dir, erasedFile)
	var timeline string
	var done uint64
	if l.erasures.late.Swap(false) {
		// Redo all erasures. Removing the record makes that hold until a pass succeeds.
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			l.erasures.late.Store(true)
			return err
		}
	}
	if data, err := os.ReadFile(path); err == nil {
		_, _ = fmt.Sscan(string(data), &timeline, &done) // if the file is invalid, redo all erasures
	}
	if timeline != info.Timeline.String() {
		done = 0
	}
	until, newest := make(map[record.Hash]int64), done
	var users []record.Hash
	for e, err := range view.Erasures(0) {
		if err != nil {
			return err
		}
		at := e.At.Time().Add(time.Millisecond).UnixMicro()
		l.erasures.last.Store(max(l.erasures.last.Load(), at))
		if e.Revision > done {
			until[e.Of], newest = at, max(newest, e.Revision)
			users = append(users, e.Of)
		}
	}
	if len(users) == 0 {
		return nil
	}
	if err := l.Flush(); err != nil { // Erase sees only sealed events
		return err
	}
	names, err := auditstore.Chains(l.dir)
	for _, name := range names {
		use := l.with
		if node, _ := ParseChain(name); node == l.c.Self {
			use = l.withLocalChain
		}
		err = errors.Join(err, use(name, func(w *auditstore.Writer) error {
			n, err := w.Erase(func(row *auditstore.Row) bool {
				if row.User == "" {
					return false
				}
				at, ok := until[record.ErasureOf(row.User)]
				return ok && row.Time <= at
			}, users...)
			if n > 0 {
				l.log.Info("erased audit events", "chain", name, "rows", n)
			}
			return err
		}))
	}
	if err != nil {
		return err
	}
	if err := durable.MkdirAll(durable.OS, l.dir, 0o700); err != nil {
		return err
	}
	return durable.Replace(path, fmt.Appendln(nil, info.Timeline.String(), newest), durable.Options{Suffix: ".new"})
}

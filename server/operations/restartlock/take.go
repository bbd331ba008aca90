package restartlock

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const (
	pause = 500 * time.Millisecond // between polls

	// writeTimeout is the timeout for recording a problem in the cluster or releasing the lock.
	writeTimeout = 15 * time.Second

	cancelTimeout = 5 * time.Second // of a drain; it delays the exit after an interruption

	maxProblem = 1024 // bytes
)

// Options configures Take.
type Options struct {
	Cluster Cluster // must also reach nodes other than Node, so that a failure is reported immediately
	Node    string  // the node to restart

	Wait  time.Duration // timeout for the lock, reset for each new holder, and again for the node's return
	Grace time.Duration // how long after the command the node may still go down, as with reboot

	// Drain, if not nil, gives load balancers notice before the command runs, or cancels the notice.
	Drain func(ctx context.Context, cancel bool) error

	Say func(what string) // called with the reason for waiting whenever it changes
}

// An acquirer holds the state of one call to Take.
type acquirer struct {
	Options
	entry      lockEntry
	index      uint64 // index at the previous poll; applying it counts as caught up, however busy the cluster
	stale      staleTimer
	lastReport string
	drained    bool // the node may be unready because of Drain
}

// Take acquires the restart lock, runs command, waits until the node is back, and releases the
// lock. It reports whether the node was restarted. If the node may be down or about to go down when
// Take returns, the lock stays held.
func Take(ctx context.Context, o Options, command func(context.Context) error) (restarted bool, err error) {
	t := &acquirer{Options: o, entry: lockEntry{key: key, node: o.Node, holderID: rand.Text()}}
	if err := t.acquire(ctx); err != nil {
		return false, err
	}
	t.report(t.Node + " holds the restart lock")
	failure := t.run(ctx, command)
	if ctx.Err() == nil {
		restarted, err = t.awaitReturn(ctx, failure)
	} else if t.drained { // a later interruption can be the reboot that the command has started
		t.cancelDrain(ctx)
	}
	if ctx.Err() != nil {
		t.Say(fmt.Sprintf("%s holds the restart lock until it has restarted; if it will not restart, run: %s", t.Node, releaseCommand))
		return false, ctx.Err()
	}
	if err != nil {
		return false, err
	}
	err = t.release(ctx, restarted)
	return restarted, cmp.Or(failure, err)
}

// Obstacle returns what Take would have to wait for now, or "" if it could acquire the lock.
func Obstacle(ctx context.Context, o Options) (string, error) {
	t := &acquirer{Options: o}
	if _, _, err := t.blockReason(ctx); err != nil { // detecting catch-up takes two polls
		return t.waitIfTransient(err)
	}
	if wait.Sleep(ctx, pause) != nil { // followers learn of a commit slightly after the leader
		return "", ctx.Err()
	}
	_, why, err := t.blockReason(ctx)
	if err != nil {
		return t.waitIfTransient(err)
	}
	return why, nil
}

func (t *acquirer) acquire(ctx context.Context) error {
	deadline := time.Now().Add(t.Wait)
	holders := make(map[string]bool) // each member extends the deadline once
	for {
		p, why, err := t.blockReason(ctx)
		if m, ok := member(p.members, t.Node); ok {
			t.entry.process = m.Process
		}
		if err == nil && why == "" {
			if err = t.put(ctx, t.entry, p.entries[key].revision); err == nil {
				if old, ok := p.entries[missedKeyPrefix+t.Node]; ok {
					_ = t.remove(ctx, old) // on failure, the entry is removed after the restart
				}
				return nil
			}
		}
		if err != nil {
			if why, err = t.waitIfTransient(err); err != nil {
				return err
			}
		}
		if holder, ok := p.entries[key]; ok && !holders[holder.node] {
			holders[holder.node], deadline = true, time.Now().Add(t.Wait)
		}
		if time.Now().After(deadline) {
			return t.recordTimeout(ctx, why)
		}
		t.report("waiting: " + why)
		if wait.Sleep(ctx, pause) != nil {
			return ctx.Err()
		}
	}
}

// blockReason polls the cluster and returns why the lock cannot be acquired, or "" if it can.
func (t *acquirer) blockReason(ctx context.Context) (clusterState, string, error) {
	p, index, err := t.poll(ctx)
	if err != nil {
		return p, "", err
	}
	if _, ok := member(p.members, t.Node); !ok {
		var names []string
		for _, m := range p.members {
			names = append(names, m.Node)
		}
		return p, "", fault.New(fault.Invalid, "%s is not a member of the cluster; the members are %s", t.Node, strings.Join(names, ", ")).
			WithHint("specify the node to restart with --node, or its configuration with --config")
	}
	var reasons []string
	for _, m := range p.members {
		if why := notReadyReason(m, index); why != "" {
			reasons = append(reasons, why)
		}
	}
	// An abandoned lock for this same node can be taken over, because no additional node goes down.
	holder, held := p.entries[key]
	if held && !t.stale.abandoned(holder, len(reasons) == 0 && (holder.node == t.Node || holder.settled(p.members))) {
		if holder.problem != "" && len(reasons) > 0 {
			return p, holder.node + " holds the restart lock and has not recovered: " + holder.problem, nil
		}
		return p, holder.node + " holds the restart lock", nil
	}
	return p, strings.Join(reasons, "; "), nil
}

// poll polls the cluster and also returns the index that members must have applied.
func (t *acquirer) poll(ctx context.Context) (clusterState, uint64, error) {
	p, err := readClusterState(ctx, t.Cluster)
	if err != nil {
		t.stale = staleTimer{}
		return clusterState{}, 0, err
	}
	index := cmp.Or(t.index, p.index)
	t.index = p.index
	return p, index, nil
}

// waitIfTransient converts a transient error into a reason for waiting. It returns other errors
// unchanged.
func (t *acquirer) waitIfTransient(err error) (string, error) {
	switch kind := fault.Of(err); {
	case kind == fault.Conflict, kind == fault.Precondition, kind == fault.NotFound:
		return "another node has just acquired the restart lock", nil
	case kind == fault.NoLeader, kind == fault.Stale:
		return "the cluster has no leader: a majority of its voters must be running and able to reach each other", nil
	case kind.Retryable(), kind == fault.OutcomeUnknown, kind == fault.Timeout:
		return err.Error(), nil
	}
	return "", err
}

// recordTimeout records the missed restart in the cluster, if possible, and returns a Timeout
// error. Without the record, the node could keep running its old release unnoticed.
func (t *acquirer) recordTimeout(ctx context.Context, why string) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if turns, _, err := readEntries(ctx, t.Cluster, adminapi.Linearizable); err == nil && t.entry.process != "" {
		word := t.entry
		word.key, word.problem = missedKeyPrefix+t.Node, why
		_ = t.put(ctx, word, turns[word.key].revision)
	}
	return fault.New(fault.Timeout, "%s did not acquire the restart lock within %v, so the command was not run: %s", t.Node, t.Wait, why).
		WithHint("check mcpraft status, and run this command again when all members are ready")
}

// run runs command and renews the lock until it returns. A command that restarts the node twice
// must not lose the lock in between.
func (t *acquirer) run(ctx context.Context, command func(context.Context) error) error {
	renewing, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		for wait.Sleep(renewing, renewal) == nil {
			try, cancel := context.WithTimeout(renewing, renewal)
			_ = t.change(try, func(revision uint64) error { return t.put(try, t.entry, revision) })
			cancel()
		}
	})
	if t.drained = t.Drain != nil; t.drained {
		t.report("waiting: load balancers are moving traffic away from " + t.Node)
		if err := t.Drain(ctx, false); ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil { // a cluster must remain restartable, also by a narrow role
			t.report(fmt.Sprintf("cannot give load balancers notice, so %s restarts without it: %v", t.Node, err))
		}
	}
	return command(ctx)
}

// cancelDrain makes the node ready again, even if ctx has ended.
func (t *acquirer) cancelDrain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	_ = t.Drain(ctx, true) // on failure, the notice expires
	t.drained = false
}

// awaitReturn waits until the node is ready and caught up, either as a new process or as the same
// process once the grace period has passed. After a failed command there is no grace period, and
// only a short wait for the node to recover.
func (t *acquirer) awaitReturn(ctx context.Context, failure error) (restarted bool, err error) {
	ended := time.Now()
	grace, limit := t.Grace, t.Wait
	if failure != nil {
		grace, limit = 0, min(limit, abandoned)
	}
	for {
		p, index, err := t.poll(ctx)
		m, ok := member(p.members, t.Node)
		if t.drained && m.Reachable && m.Process == t.entry.process {
			if time.Since(ended) < grace {
				t.report("waiting: " + t.Node + " has not stopped yet")
				if wait.Sleep(ctx, pause) != nil {
					return false, ctx.Err()
				}
			} else { // the command has not restarted the node
				t.cancelDrain(ctx)
			}
			continue
		}
		why := notReadyReason(m, index)
		switch {
		case err != nil:
			if why, err = t.waitIfTransient(err); err != nil {
				return false, err
			}
		case !ok: // the command removed the node
			return false, nil
		case why == "" && m.Process != t.entry.process:
			return true, nil
		case why == "" && time.Since(ended) >= grace:
			return false, nil
		}
		if why != "" && time.Since(ended) >= limit {
			return false, t.notBack(ctx, failure, why)
		}
		t.report("waiting: " + cmp.Or(why, t.Node+" has not stopped yet"))
		if wait.Sleep(ctx, pause) != nil {
			return false, ctx.Err()
		}
	}
}

// notBack records in the lock why the node has not returned, and leaves the lock held.
func (t *acquirer) notBack(ctx context.Context, failure error, why string) error {
	kind, problem := fault.Timeout, fmt.Sprintf("after %v, %s", t.Wait, why)
	if failure != nil {
		kind, problem = fault.Of(failure), fmt.Sprintf("%v, and %s", failure, why)
	}
	t.entry.problem = problem
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	_ = t.change(ctx, func(revision uint64) error { return t.put(ctx, t.entry, revision) }) // on failure, the alarm is raised once the lock is overdue
	return fault.New(kind, "%s has not recovered: %s", t.Node, problem).
		WithHint("check its log (journalctl -u mcpraft); it holds the restart lock, and no other node restarts, until it is ready again")
}

func (t *acquirer) release(ctx context.Context, restarted bool) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	for {
		err := t.change(ctx, func(revision uint64) error { return t.remove(ctx, lockEntry{key: key, revision: revision}) })
		if err == nil {
			return nil
		}
		if wait.Sleep(ctx, pause) == nil {
			continue
		}
		if restarted { // a Watcher removes the abandoned lock
			return nil
		}
		return fault.New(fault.Of(err), "the command ran, but the restart lock cannot be released: %w", err).WithHint("%s", releaseCommand)
	}
}

// change calls f with the lock's current revision, unless this taker no longer holds the lock.
func (t *acquirer) change(ctx context.Context, f func(revision uint64) error) error {
	turns, _, err := readEntries(ctx, t.Cluster, adminapi.Linearizable)
	if err != nil || turns[key].holderID != t.entry.holderID {
		return err
	}
	return f(turns[key].revision)
}

// put writes entry if its current revision matches. A revision of 0 means that it must not exist.
func (t *acquirer) put(ctx context.Context, entry lockEntry, revision uint64) error {
	entry.problem = safetext.Truncate(entry.problem, maxProblem, "")
	entry.problem = strings.Join(strings.Fields(entry.problem), " ")
	_, _, err := t.Cluster.Register(ctx, &adminapi.RegisterRequest{WriteOptions: idempotentOptions(revision), Type: entryType.String(), Key: entry.key, EntrySpec: entry.spec()})
	return err
}

func (t *acquirer) remove(ctx context.Context, entry lockEntry) error {
	_, _, err := t.Cluster.Unregister(ctx, &adminapi.UnregisterRequest{WriteOptions: idempotentOptions(entry.revision), Type: entryType.String(), Key: entry.key})
	return err
}

// idempotentOptions returns write options that let the client safely retry on another node if the
// first goes down.
func idempotentOptions(revision uint64) adminapi.WriteOptions {
	return adminapi.WriteOptions{IfMatch: revision, IdempotencyKey: rand.Text(), Expendable: true}
}

func (t *acquirer) report(what string) {
	if what != t.lastReport {
		t.lastReport = what
		t.Say(what)
	}
}

package raftnode

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// A Term is a Raft term in which this node is the leader. A leader task sets it in Request.Term,
// and the state machine then rejects the request with Fenced in any other term.
type Term uint64

// LeaderTask registers a leader task. Each time this node becomes leader and its epoch has started, run
// is called in a new goroutine with a context that is canceled when the term ends. run must then
// return promptly, because this node's next term waits for it. No task starts below fsm.MinVersion.
//
// If run returns an error or panics during the term, it is restarted with increasing backoff. If it
// returns nil, it is not called again in that term. LeaderTask may be called at any time. name identifies
// the task in logs.
func (n *Node) LeaderTask(name string, run func(ctx context.Context, term Term) error) {
	n.servingTasks.add(leaderTask{name: name, run: run})
}

// handOverInterval is the pause before each attempt of a leader below fsm.MinVersion to step down. It lets
// members that have just been upgraded announce themselves first.
const handOverInterval = 500 * time.Millisecond

// runServingTasks runs the tasks of LeaderTask once the cluster version allows it. Until then, it hands
// leadership to any voter of an earlier release, because such nodes still serve and need those tasks.
func (n *Node) runServingTasks(ctx context.Context, term Term) error {
	for tried := time.Now(); n.ClusterVersion() < fsm.MinVersion; {
		if wait.Sleep(ctx, routeRetry) != nil {
			return nil //nolint:nilerr // the term is over
		}
		if time.Since(tried) < handOverInterval {
			continue
		}
		for _, older := range n.versionBlock(n.cfg.supports).Older {
			if n.transferLeadership(ctx, older) == nil {
				return nil
			}
		}
		tried = time.Now()
	}
	n.servingTasks.run(ctx, term)
	return nil
}

type leaderTask struct {
	name string
	run  func(context.Context, Term) error
}

// leaderTasks runs the registered leader tasks during each term in which this node leads.
type leaderTasks struct {
	failed func(name string, term Term, err error)

	mu    sync.Mutex
	list  []leaderTask
	begin func(leaderTask) // starts a task in the current term; nil between terms
}

func (d *leaderTasks) add(w leaderTask) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = append(d.list, w)
	if d.begin != nil {
		d.begin(w)
	}
}

// run runs all leader tasks until ctx is done, then waits for them to return.
func (d *leaderTasks) run(ctx context.Context, term Term) {
	var wg sync.WaitGroup
	defer wg.Wait()
	begin := func(w leaderTask) {
		wg.Go(func() {
			supervise.Repeat(ctx, func(err error) { d.failed(w.name, term, err) },
				func(ctx context.Context) error { return w.run(ctx, term) })
		})
	}
	d.mu.Lock()
	d.begin = begin
	for _, w := range d.list {
		begin(w)
	}
	d.mu.Unlock()
	<-ctx.Done()
	d.mu.Lock()
	d.begin = nil
	d.mu.Unlock()
}

// proposeInternal proposes a command on the node's own behalf and waits until it is applied. A term
// of 0 means any term.
func (n *Node) proposeInternal(ctx context.Context, term Term, c fsm.Command) error {
	p := n.internalProposal(uint64(term), c)
	if err := n.allSupport(ctx, p); err != nil {
		return err
	}
	encoded, err := fsm.EncodeProposal(p)
	if err != nil {
		return err
	}
	a := n.submit(ctx, flowOf(p), encoded)
	return cmp.Or(a.err, a.outcome.Err())
}

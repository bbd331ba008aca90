package front

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// requests are those that run, on every transport, subscriptions apart. One principal gets
// half of the places, so that it cannot keep all others out.
type requests struct {
	limit int

	mu      sync.Mutex
	running map[*ticket]struct{}
	by      map[record.Principal]*holding
	over    bool // the node takes none any more
}

// A holding is what one principal has of the node.
type holding struct {
	requests, connections int          // guarded by the requests of the front
	bytes                 atomic.Int64 // of their messages
}

func newRequests(limit int) *requests {
	return &requests{limit: limit, running: make(map[*ticket]struct{}), by: make(map[record.Principal]*holding)}
}

// enter takes a place for t, or refuses: a queue in front of a full node would only
// make its answers late.
func (r *requests) enter(t *ticket) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.by[t.principal]
	if h == nil {
		h = new(holding)
	}
	each := (r.limit + 1) / 2
	switch {
	case r.over:
		return errStopping()
	case len(r.running) >= r.limit:
		return fault.New(fault.Overloaded, "this node has %d requests running, its maximum", r.limit).
			WithHint("try again in a moment, or another node").After(time.Second)
	case h.requests >= each:
		return fault.New(fault.Quota, "you have %d requests running on this node, the maximum", each).
			WithHint("wait for answers before you send more, or try another node").After(time.Second)
	}
	h.requests++
	r.by[t.principal], r.running[t], t.held = h, struct{}{}, h
	return nil
}

// leave gives the place of t back, if it has one.
func (r *requests) leave(t *ticket) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.running[t]; !ok {
		return
	}
	delete(r.running, t)
	t.held.requests--
	r.forget(t.principal)
}

// hold is what a principal has, for a connection that takes bytes of it until letGo.
func (r *requests) hold(p record.Principal) *holding {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.by[p] == nil {
		r.by[p] = new(holding)
	}
	r.by[p].connections++
	return r.by[p]
}

func (r *requests) letGo(p record.Principal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.by[p].connections--
	r.forget(p)
}

// forget drops a principal that has nothing.
func (r *requests) forget(p record.Principal) {
	if h := r.by[p]; h.requests == 0 && h.connections == 0 {
		delete(r.by, p)
	}
}

// take takes n bytes for a body, or refuses.
func (h *holding) take(n int64) error {
	if h.bytes.Add(n) <= bytesPerPrincipal {
		return nil
	}
	h.bytes.Add(-n)
	return fault.New(fault.Quota, "your requests running on this node hold %d MiB, the maximum", bytesPerPrincipal>>20).
		WithHint("wait for answers before you send more, or try another node").After(time.Second)
}

// giveUp ends the context of each request, and takes no more.
func (r *requests) giveUp() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.over = true
	for t := range r.running {
		t.cancel(errGivenUp())
	}
}

func (r *requests) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.running)
}

// errStopping refuses what was not begun.
func errStopping() error {
	return fault.New(fault.Unavailable, "this node is stopping").
		WithHint("send the request again, to another node").After(time.Second)
}

// errGivenUp ends what was begun: an upstream may have carried it out, so nobody is
// told to send it again.
func errGivenUp() error {
	return fault.New(fault.OutcomeUnknown, "this node is stopping, and had no answer yet: the request may have been carried out: %w", mcp.ErrNodeLost).
		WithHint("check whether it was before you send it again")
}

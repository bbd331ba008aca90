package audit

import (
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// longCallThreshold is how long a call can run before a Began event is written for it.
const longCallThreshold = time.Second

// A runningCall is a call that was sent upstream and has no event yet.
type runningCall struct {
	rawEvent
	ahead      bool              // the event was written before the call was sent
	of         *exchange.Message // copies of the message can refer to the call too
	listed     bool
	begun      bool // the call's latest event is its Began event
	prev, next *runningCall
}

// calls lists the running calls in the order in which they were sent. It is a doubly linked list,
// so adding and removing a call take constant time.
type calls struct {
	mu          sync.Mutex
	first, last *runningCall
}

func (c *calls) add(r *runningCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.listed, r.prev = true, c.last
	if c.last == nil {
		c.first = r
	} else {
		c.last.next = r
	}
	c.last = r
}

// remove removes r. If r was listed, the caller becomes responsible for the returned entry. ended reports
// whether the call gets an event now.
func (c *calls) remove(r *runningCall, ended bool) (entry auditstore.Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.listed {
		entry = r.entry
	}
	r.begun = r.begun && !ended
	c.unlink(r)
	return entry
}

// covers reports whether r still stands for m when m is sent again. A copy of the message needs another
// runningCall, because the end of the original removes r.
func (c *calls) covers(r *runningCall, m *exchange.Message) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return r.begun || r.listed && r.of == m
}

func (c *calls) unlink(r *runningCall) {
	if !r.listed {
		return
	}
	if r.prev == nil {
		c.first = r.next
	} else {
		r.prev.next = r.next
	}
	if r.next == nil {
		c.last = r.prev
	} else {
		r.next.prev = r.prev
	}
	r.listed, r.prev, r.next = false, nil, nil
}

// takeOlderThan removes and returns the calls that began before then.
func (c *calls) takeOlderThan(then time.Time) []*runningCall {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []*runningCall
	for c.first != nil && c.first.ended.Before(then) {
		c.first.begun, list = true, append(list, c.first)
		c.unlink(c.first)
	}
	return list
}

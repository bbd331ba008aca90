package audit

import (
	"sync"
	"time"
)

// longCallThreshold is how long a call can run before a Began event is written for it.
const longCallThreshold = time.Second

// A runningCall is a call that was sent upstream and has no event yet.
type runningCall struct {
	rawEvent
	ahead      bool // the event was written before the call was sent
	listed     bool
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

func (c *calls) remove(r *runningCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unlink(r)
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
		list = append(list, c.first)
		c.unlink(c.first)
	}
	return list
}

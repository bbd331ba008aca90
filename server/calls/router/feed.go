package router

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	// joinedPace is the minimum interval between batches of changes sent to a client of an
	// aggregate. The first change is sent immediately; later changes from all upstreams are
	// coalesced.
	joinedPace = 250 * time.Millisecond

	// maxFeedBytes limits the size of the upstream messages queued in one feed. A message that
	// several subscriptions share counts once. Above the limit, outboxes are treated as full.
	maxFeedBytes = 4 << 20
)

// A feed delivers notifications outside calls to one client, in any era and at any endpoint. It
// serves all subscriptions of a connection, or the single subscription of an HTTP stream. Only the
// goroutine that executes run blocks on that client.
type feed struct {
	t          *table
	connection exchange.Connection // nil if the feed serves one HTTP stream
	send       func([]delivery)    // ignores errors; a disconnect cancels the context
	pace       time.Duration       // minimum interval between batches of changes

	fill, wakeup chan struct{}  // capacity 1; signal entries in filled and pending
	closing      supervise.Crew // waits for unused sources to close

	// Guarded by the table's lock.
	subscriptions map[*subscription]struct{}
	filled        []*subscription // subscriptions with changes in their outboxes
	pending       []*subscription // subscriptions with other work for run
	bytes         int             // size of the messages in the outboxes
	counted       *notice         // the last notice added to bytes
}

// A delivery is a notice addressed to a subscription.
type delivery struct {
	to *subscription
	*notice
}

func (t *table) newFeed(e endpoint, send func([]delivery)) *feed {
	f := &feed{t: t, send: send, fill: make(chan struct{}, 1), wakeup: make(chan struct{}, 1), subscriptions: make(map[*subscription]struct{})}
	if e.joined() {
		f.pace = joinedPace
	}
	return f
}

// run sends notifications until the feed has no subscriptions. All subscriptions end when ctx is
// done. A receive from changed, which may be nil, reevaluates all of them.
func (f *feed) run(ctx context.Context, changed <-chan struct{}) {
	defer f.closing.Wait()
	defer f.abandon()
	done, fill, rested := ctx.Done(), f.fill, (<-chan time.Time)(nil)
	flush := func() {
		f.flush()
		if f.pace > 0 {
			fill, rested = nil, time.After(f.pace)
		}
	}
	for {
		select {
		case <-done:
			done = nil
			f.each(func(s *subscription) { s.interrupt(ctx) })
		case <-changed:
			f.each((*subscription).markDirty)
		case <-fill:
			flush()
		case <-rested:
			fill, rested = f.fill, nil
		case <-f.wakeup:
			select {
			case <-fill: // send a list change before the events that follow from it
				flush()
			default:
			}
			if !f.process(ctx) {
				return
			}
		}
	}
}

// each calls do for every subscription, with the table locked.
func (f *feed) each(do func(*subscription)) {
	f.t.mu.Lock()
	defer f.t.mu.Unlock()
	for s := range f.subscriptions {
		do(s)
	}
}

// reserve reports whether the feed has room for an upstream message, and counts its size if so. The
// table must be locked.
func (f *feed) reserve(n *notice) bool {
	if f.counted == n {
		return true
	}
	if f.bytes >= maxFeedBytes {
		return false
	}
	f.bytes, f.counted = f.bytes+len(n.message.Bytes()), n
	return true
}

var batches = sync.Pool{New: func() any { return new([]delivery) }}

// flush sends the pending changes.
func (f *feed) flush() {
	batch := batches.Get().(*[]delivery)
	if *batch = f.collect((*batch)[:0]); len(*batch) > 0 {
		f.send(*batch)
	}
	clear(*batch)
	batches.Put(batch)
}

func (f *feed) collect(batch []delivery) []delivery {
	j := f.t.authorizer()
	f.t.mu.Lock()
	defer f.t.mu.Unlock()
	for _, s := range f.filled {
		batch = s.changes(batch, &j)
	}
	clear(f.filled)
	f.filled, f.bytes, f.counted = f.filled[:0], 0, nil
	return batch
}

// process does the pending work of the marked subscriptions and reports whether the feed still has
// subscriptions.
func (f *feed) process(ctx context.Context) bool {
	batch, turned, ended := f.sort()
	if len(batch) > 0 {
		f.send(batch)
	}
	for _, s := range turned {
		s.reevaluate(ctx)
	}
	for _, s := range ended {
		s.remove()
		s.client.ended(s.err)
	}
	return !f.t.retire(f)
}

// sort drains f.pending. It returns the messages to send, the subscriptions to reevaluate and those
// that have ended.
func (f *feed) sort() (batch []delivery, turned, ended []*subscription) {
	j := f.t.authorizer()
	f.t.mu.Lock()
	defer f.t.mu.Unlock()
	for _, s := range f.pending {
		s.pending = false
		if s.stopped && s.err != nil { // the client is still connected, so send its pending changes first
			batch = s.changes(batch, &j)
		}
		for _, n := range s.outbox.others {
			batch = append(batch, delivery{s, n})
		}
		s.outbox.others = nil
		switch {
		case s.stopped:
			s.started, s.outbox = false, outbox{}
			ended = append(ended, s)
		case s.dirty:
			s.dirty = false
			turned = append(turned, s)
		}
	}
	if f.pending = nil; len(f.filled) == 0 {
		f.bytes, f.counted = 0, nil
	}
	return batch, turned, ended
}

// abandon removes the feed and its remaining subscriptions from the table. Subscriptions remain
// only after a panic.
func (f *feed) abandon() {
	var left []*subscription
	f.each(func(s *subscription) {
		if s.stop(errBroken); s.started {
			s.started, left = false, append(left, s)
		}
	})
	for _, s := range left {
		s.remove()
		s.client.ended(s.err)
	}
	f.t.mu.Lock()
	defer f.t.mu.Unlock()
	f.t.removeFeed(f)
}

package router

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/exchange"
)

const (
	// joinedPace is how far apart a client of the aggregate hears of changes at least: the
	// first time at once, then what has come together meanwhile of all upstreams.
	joinedPace = 250 * time.Millisecond

	// maxFeedBytes is how much of what upstreams have said may wait in one feed, however many of its
	// subscriptions wait for the same. Beyond it outboxes count as full.
	maxFeedBytes = 4 << 20
)

// A feed carries what happens outside calls to one client, whatever its era and endpoint: for all
// subscriptions of a connection, or for the one of an HTTP stream. Nobody but its goroutine, which is
// in run, ever waits for that client.
type feed struct {
	t          *table
	connection exchange.Connection // nil: it is for one stream
	send       func([]delivery)    // drops errors: the client is gone, and contexts will tell
	pace       time.Duration       // between two sends of changes

	fill, stir chan struct{}  // capacity 1: there is something in filled, in stirred
	closing    supervise.Crew // waits for the sources that nobody needs any more

	// The table's lock guards these.
	subscriptions map[*subscription]struct{}
	filled        []*subscription // that have changes in their outboxes
	stirred       []*subscription // that have something else for run to do
	bytes         int             // of the messages in the outboxes
	counted       *notice         // the newest of those
}

// A delivery is a notice for a subscription.
type delivery struct {
	to *subscription
	*notice
}

func (t *table) newFeed(e endpoint, send func([]delivery)) *feed {
	f := &feed{t: t, send: send, fill: make(chan struct{}, 1), stir: make(chan struct{}, 1), subscriptions: make(map[*subscription]struct{})}
	if e.joined() {
		f.pace = joinedPace
	}
	return f
}

// run feeds the client until it has no subscription left. They end with ctx. Changed says that they
// are to be looked at again; nil: never.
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
			f.each(func(s *subscription) { s.stop(nil) })
		case <-changed:
			f.each((*subscription).turn)
		case <-fill:
			flush()
		case <-rested:
			fill, rested = f.fill, nil
		case <-f.stir:
			select {
			case <-fill: // that a list has changed is told before what follows from it
				flush()
			default:
			}
			if !f.attend(ctx) {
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

// takes reports whether there is room for what an upstream has said, and counts it. The table is locked.
func (f *feed) takes(n *notice) bool {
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

// flush sends the changes that wait.
func (f *feed) flush() {
	batch := batches.Get().(*[]delivery)
	if *batch = f.collect((*batch)[:0]); len(*batch) > 0 {
		f.send(*batch)
	}
	clear(*batch)
	batches.Put(batch)
}

func (f *feed) collect(batch []delivery) []delivery {
	j := f.t.judge()
	f.t.mu.Lock()
	defer f.t.mu.Unlock()
	for _, s := range f.filled {
		batch = s.changes(batch, &j)
	}
	clear(f.filled)
	f.filled, f.bytes, f.counted = f.filled[:0], 0, nil
	return batch
}

// attend does what the stirred subscriptions wait for, and reports whether there are any left.
func (f *feed) attend(ctx context.Context) bool {
	batch, turned, ended := f.sort()
	if len(batch) > 0 {
		f.send(batch)
	}
	for _, s := range turned {
		s.look(ctx)
	}
	for _, s := range ended {
		s.leave()
		s.client.ended(s.err)
	}
	return !f.t.retire(f)
}

// sort empties the list of stirred subscriptions.
func (f *feed) sort() (batch []delivery, turned, ended []*subscription) {
	j := f.t.judge()
	f.t.mu.Lock()
	defer f.t.mu.Unlock()
	for _, s := range f.stirred {
		s.stirred = false
		if s.stopped && s.err != nil { // its client is there, and hears what came before the end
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
		case s.turned:
			s.turned = false
			turned = append(turned, s)
		}
	}
	if f.stirred = nil; len(f.filled) == 0 {
		f.bytes, f.counted = 0, nil
	}
	return batch, turned, ended
}

// abandon takes what is left out of the table. Something is only after a panic.
func (f *feed) abandon() {
	var left []*subscription
	f.each(func(s *subscription) {
		if s.stop(errBroken); s.started {
			s.started, left = false, append(left, s)
		}
	})
	for _, s := range left {
		s.leave()
		s.client.ended(s.err)
	}
	f.t.mu.Lock()
	defer f.t.mu.Unlock()
	f.t.forget(f)
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

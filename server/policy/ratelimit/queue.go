package ratelimit

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	maxWaiting      = 1024                   // calls in one queue
	leaderlessPause = 100 * time.Millisecond // between attempts while the reset time is unknown
)

// A queue holds the calls that wait for one count on this node, oldest first. Only the first call requests
// quota, and no later call is admitted before it. A call is only in the queue of the count that has last rejected
// it, so it delays no call that merely shares another count.
type queue []*waiter

// A waiter is a call in [Limits.Wait]. Limits.mu guards its fields.
type waiter struct {
	arrived time.Time
	serial  uint64        // orders calls that arrived together
	count   string        // ID of the count whose queue holds the call, or ""
	pause   time.Duration // until its next attempt
	first   chan struct{} // capacity 1; signals that the call has become the first in its queue
}

// ahead returns the number of calls in q that precede w. If w is nil, all of them do.
func (q queue) ahead(w *waiter) int {
	if w == nil {
		return len(q)
	}
	n, _ := slices.BinarySearchFunc(q, w, func(a, b *waiter) int {
		return cmp.Or(a.arrived.Compare(b.arrived), cmp.Compare(a.serial, b.serial))
	})
	return n
}

// Wait is like Take, but waits for quota while the rejection has CanWait. A waiting call holds no quota.
// Before its first pause, Wait calls suspend, and continues with the returned context.
func (l *Limits) Wait(ctx context.Context, c *Call, suspend func() (context.Context, error)) (*Taken, error) {
	w := &waiter{arrived: c.Arrived, serial: l.waiters.Add(1), first: make(chan struct{}, 1)}
	defer l.at(func(*machine) { l.leave(w) })
	for suspended := false; ; suspended = true {
		taken, err := l.take(ctx, c, w)
		if r := RefusedOf(err); r == nil || !r.CanWait {
			return taken, err
		}
		if !suspended {
			if ctx, err = suspend(); err != nil {
				return nil, err
			}
		}
		if err := wait.SleepOr(ctx, w.pause, w.first); err != nil {
			return nil, err
		}
	}
}

// canWait reports whether the rejected acquisition t of c can still get quota in time. If so, it puts the waiter
// of t, if there is one, in the queue of the rejecting count, whose state is s. l.mu must be held.
func (l *Limits) canWait(c *Call, t *acquisition, s exchange.Limit) bool {
	a, w := t.rejectedBy, t.waiter
	if a.rule.Wait == 0 || c.Arrived.IsZero() {
		return false
	}
	if t.leaderless {
		s.Left, s.Reset = 0, leaderlessPause
	}
	q := l.m.queues[a.id]
	ahead, left := q.ahead(w), time.Duration(a.rule.Wait)*time.Millisecond-time.Since(c.Arrived)
	delay, queued := a.rule.delay(s, uint64(ahead)), w != nil && w.count == a.id
	if delay >= left || !queued && len(q) >= maxWaiting {
		return false
	}
	if w == nil {
		return true
	}
	if !queued {
		l.leave(w)
		w.count, l.m.queues[a.id] = a.id, slices.Insert(q, ahead, w)
		l.metrics.waiting.WithLabelValues(a.rule.Name).Inc()
	}
	if w.pause = left; ahead == 0 {
		// A refund or a changed limit can free quota early. Without jitter, the leader's own calls would always win.
		delay = min(max(delay, time.Millisecond), maxRetryDelay)
		w.pause = min(left, delay+rand.N(delay/32))
	}
	return true
}

// delay returns the shortest time until a count in state s admits a call that follows ahead other calls.
func (r *rule) delay(s exchange.Limit, ahead uint64) time.Duration {
	switch {
	case ahead < s.Left:
		return 0
	case r.fixed():
		return s.Reset + time.Duration((ahead-s.Left)/s.Limit)*s.Window
	case s.Left > 0: // Reset is the time until the bucket is full
		s.Reset = 0
	}
	return s.Reset + time.Duration(float64(ahead-s.Left)/r.rate())
}

// leave removes w from its queue, if it is in one. l.mu must be held.
func (l *Limits) leave(w *waiter) {
	if w.count == "" {
		return
	}
	q := l.m.queues[w.count]
	i := q.ahead(w)
	if q = slices.Delete(q, i, i+1); len(q) == 0 {
		delete(l.m.queues, w.count)
	} else if l.m.queues[w.count] = q; i == 0 {
		wait.Wake(q[0].first)
	}
	l.metrics.waiting.WithLabelValues(nameOf(w.count)).Dec()
	w.count = ""
}

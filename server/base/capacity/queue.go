package capacity

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	defaultWaiters = 4096
	fewWaiting     = 8

	// reclaimAfter is how long a waiter waits before it reclaims, so that a queue that moves cancels no call.
	reclaimAfter = time.Second
)

// A waiter is a call of Acquire in the queue of its account.
type waiter struct {
	hold    *Hold
	n       int64
	element *list.Element // nil once the hold is granted
	granted chan struct{}
}

// await implements the wait of Acquire. It releases l.mu meanwhile.
func (l *Limiter) await(ctx context.Context, h *Hold, a *account, n int64) error {
	most := cmp.Or(l.c.Waiters, defaultWaiters)
	if l.overQuota(h, a, n) || l.waiting >= most+most/8 || l.waiting >= most && a.waiting >= fewWaiting {
		if l.reclaim(h, a, n) {
			return nil
		}
		return l.rejection(h, a, n)
	}
	w := &waiter{hold: h, n: n, granted: make(chan struct{})}
	l.enqueue(a, w)
	defer l.dequeue(a, w)
	if h.part != none {
		l.resizing++
		defer func() { l.resizing-- }()
	}
	for began := time.Now(); ; {
		pause := min(l.c.Wait-time.Since(began), reclaimAfter)
		l.unlock()
		_ = wait.SleepOr(ctx, pause, w.granted)
		l.mu.Lock()
		switch l.admitWaiters(); { // the parent may have room now
		case w.element == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case l.reclaim(h, a, n):
			return nil
		case time.Since(began) >= l.c.Wait:
			return l.rejection(h, a, n)
		}
	}
}

func (l *Limiter) enqueue(a *account, w *waiter) {
	if a.waiting == 0 {
		l.turn++
		l.queued, a.served = append(l.queued, a), l.turn
	}
	w.element = a.queue.PushBack(w)
	a.add(tally{waiting: 1})
	l.waiting++
}

func (l *Limiter) dequeue(a *account, w *waiter) {
	if w.element == nil {
		return
	}
	a.queue.Remove(w.element)
	w.element = nil
	l.waiting--
	if a.add(tally{waiting: -1}); a.waiting == 0 {
		i := slices.Index(l.queued, a)
		l.queued = slices.Delete(l.queued, i, i+1)
	}
}

// admitWaiters grants holds while the oldest waiter of some account fits. The smallest holder goes first, and
// holders of one size alternate.
func (l *Limiter) admitWaiters() {
	for l.waiting > 0 && l.mayAdmit() {
		var next *account
		var first *waiter
		for _, a := range l.queued {
			if next != nil && (a.weight() > next.weight() || a.weight() == next.weight() && a.served > next.served) {
				continue
			}
			if w := a.queue.Front().Value.(*waiter); l.partFor(w.hold, a, w.n) != none {
				next, first = a, w
			}
		}
		if next == nil || !l.grant(first.hold, next, first.n) {
			return
		}
		l.turn++
		next.served = l.turn
		l.dequeue(next, first)
		close(first.granted)
	}
}

// mayAdmit returns false if no waiter can fit. It takes constant time, because every operation of a full
// limiter would otherwise examine thousands of waiters.
func (l *Limiter) mayAdmit() bool {
	return l.resizing > 0 || l.used[reserve] < l.c.Reserve || l.commonHasRoom(1)
}

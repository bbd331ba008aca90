package capacity

import (
	"cmp"
	"context"
	"sync"
	"time"
)

// Bounds holds the sizes of a Limiter.
type Bounds struct {
	Limit Limit
	Of    string // what the limiter belongs to, such as `upstream "wiki"`; "" for the node

	Common  int64         // a single hold can exceed it if there is no other
	Reserve int64         // in addition to Common
	PerUser int64         // 0 means no maximum
	Wait    time.Duration // of Acquire
	Waiters int           // 0 means defaultWaiters; an eighth more can wait if their holders have few waiters

	// Parent, if not nil, must grant each unit of the common part beyond Guaranteed. Holds then have one unit.
	Parent     Parent
	Guaranteed int64
}

// Within returns the bounds for a limit that must not exceed total. An eighth of it is the reserve.
func Within(limit Limit, total, perUser int64) Bounds {
	return Bounds{Limit: limit, Common: total - total/8, Reserve: total / 8, PerUser: perUser}
}

// A Parent is a limit that several limiters draw on.
type Parent interface {
	TryAcquire() bool
	Release()
}

// A Limiter enforces one limit; see the package comment. It is safe for concurrent use.
type Limiter struct {
	node   *Node         // nil disables the alarm
	advise func() string // returns the end of the limit's text in the alarm

	mu       sync.Mutex
	c        Bounds
	used     [parts]int64
	peak     int64 // see peakMessageMemory
	borrowed int64 // from c.Parent
	accounts accounts
	holds    Hold // the root of a ring, oldest first

	queued   []*account // the accounts with waiters
	waiting  int
	resizing int // waiters that already hold units, which count as free for them
	turn     uint64

	candidates []*candidate // see reclaim
	nextScan   time.Time
}

// A part says where the units of a Hold are counted.
type part uint8

const (
	none part = iota
	common
	reserve
	reclaimed // the units have gone to another hold, and the owner has not stopped yet
	parts
)

// A Hold is a number of units from one Limiter. The zero value holds nothing. A Hold must not be copied while it
// holds units, and is not safe for concurrent use.
type Hold struct {
	Owner Owner // nil if the hold is never reclaimed

	limiter *Limiter

	// Guarded by limiter.mu.
	account    *account
	n          int64
	part       part
	prev, next *Hold
	candidate  *candidate
}

// NewLimiter returns a limiter that raises the alarm of n, which can be nil.
func (n *Node) NewLimiter(c Bounds) *Limiter {
	l := NewLimiter(c)
	l.node = n
	return l
}

// NewLimiter returns a limiter that raises no alarm.
func NewLimiter(c Bounds) *Limiter {
	l := &Limiter{advise: func() string { return "" }, c: c, accounts: accounts{byHolder: make(map[Holder]*account), totals: make(map[Holder]*tally)}}
	l.holds.prev, l.holds.next = &l.holds, &l.holds
	return l
}

// Resize replaces the bounds, also for waiters. Holds remain, even beyond a lower limit. c has the same Parent.
func (l *Limiter) Resize(c Bounds) {
	l.mu.Lock()
	defer l.unlock()
	l.c = c
}

// Counts returns the units in use and the number of waiters.
func (l *Limiter) Counts() (used int64, waiting int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used[common] + l.used[reserve] + l.used[reclaimed], l.waiting
}

// HeldBy returns the units of the holder that names only user.
func (l *Limiter) HeldBy(user User) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.accounts.byHolder[Holder{User: user}]
	if a == nil {
		return 0
	}
	return a.held
}

// SoleUser returns the user who holds all the units in use, if there is such a user.
func (l *Limiter) SoleUser() (User, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.holds.next.account; a != nil && a.user.held == l.used[common]+l.used[reserve] {
		return a.User, true
	}
	return User{}, false
}

// TryAcquire makes h hold n > 0 units for who if they are free, and otherwise leaves h unchanged. h can already
// hold units, which these replace. Holding fewer units for the same holder succeeds unless h was reclaimed.
func (l *Limiter) TryAcquire(h *Hold, who Holder, n int64) bool {
	l.mu.Lock()
	defer l.unlock()
	h.limiter = l
	return l.grantInTurn(h, l.accounts.of(who), n)
}

// AcquireNow is like TryAcquire, but reclaims if necessary. The error is a *fault.Error for the client.
func (l *Limiter) AcquireNow(h *Hold, who Holder, n int64) error {
	l.mu.Lock()
	defer l.unlock()
	h.limiter = l
	a := l.accounts.of(who)
	if l.grant(h, a, n) || l.reclaim(h, a, n) {
		return nil
	}
	return l.rejection(h, a, n)
}

// Acquire is like AcquireNow, but waits for up to Bounds.Wait. It returns ctx.Err() if ctx ends the wait.
func (l *Limiter) Acquire(ctx context.Context, h *Hold, who Holder, n int64) error {
	l.mu.Lock()
	defer l.unlock()
	h.limiter = l
	if a := l.accounts.of(who); !l.grantInTurn(h, a, n) {
		return l.await(ctx, h, a, n)
	}
	return nil
}

// Release returns the units of h, if it has any.
func (h *Hold) Release() {
	if l := h.limiter; l != nil {
		l.mu.Lock()
		defer l.unlock()
		l.remove(h)
		h.limiter = nil
	}
}

// unlock passes free units to the waiters, and then to the parent.
func (l *Limiter) unlock() {
	l.admitWaiters()
	for ; l.borrowed > max(l.used[common]-l.c.Guaranteed, 0); l.borrowed-- {
		l.c.Parent.Release()
	}
	l.mu.Unlock()
}

// grantInTurn is like grant, but a new hold does not overtake the waiters of its account.
func (l *Limiter) grantInTurn(h *Hold, a *account, n int64) bool {
	return (a.waiting == 0 || h.part != none) && l.grant(h, a, n)
}

// grant implements TryAcquire. It makes h the newest hold.
func (l *Limiter) grant(h *Hold, a *account, n int64) bool {
	p := l.partFor(h, a, n)
	if p == none {
		return false
	}
	if p == reserve && h.part != reserve {
		l.reportFull(a, n)
	}
	l.remove(h)
	h.account, h.n, h.part = a, n, p
	h.prev, h.next = l.holds.prev, &l.holds
	h.prev.next, h.next.prev = h, h
	l.count(h, +1)
	l.peak = max(l.peak, l.used[common]+l.used[reserve]+l.used[reclaimed])
	return true
}

// partFor returns the part in which n units of a fit in place of h, or none.
func (l *Limiter) partFor(h *Hold, a *account, n int64) part {
	switch {
	case h.part == reclaimed:
		return none
	case h.account == a && n <= h.n:
		return h.part
	case l.exceedsUserMaximum(h, a, n):
		return none
	}
	l.count(h, -1)
	defer l.count(h, +1)
	switch free := l.c.Reserve - l.used[reserve]; {
	case l.commonHasRoom(n):
		return common
	case n <= free && a.mayUseReserve(free):
		return reserve
	}
	return none
}

func (l *Limiter) exceedsUserMaximum(h *Hold, a *account, n int64) bool {
	if h.account != nil && h.account.user == a.user {
		n -= h.n
	}
	return l.c.PerUser > 0 && a.user.held+n > l.c.PerUser
}

func (l *Limiter) commonHasRoom(n int64) bool {
	wanted := l.used[common] + n
	if wanted > max(l.c.Common, n) {
		return false
	}
	for ; l.c.Parent != nil && wanted > l.c.Guaranteed+l.borrowed; l.borrowed++ {
		if !l.c.Parent.TryAcquire() {
			return false
		}
	}
	return true
}

// count adds the units of h to the totals, or subtracts them if sign is -1.
func (l *Limiter) count(h *Hold, sign int64) {
	n := sign * h.n
	switch l.used[h.part] += n; h.part {
	case common:
		h.account.add(tally{held: n})
	case reserve:
		h.account.add(tally{held: n, reserved: n})
	}
}

// remove makes h hold nothing. The limiter retains no reference to it.
func (l *Limiter) remove(h *Hold) {
	if l.count(h, -1); h.next != nil {
		h.prev.next, h.next.prev = h.next, h.prev
	}
	if h.candidate != nil {
		h.candidate.hold = nil
	}
	h.account, h.n, h.part, h.prev, h.next, h.candidate = nil, 0, none, nil, nil, nil
}

// overQuota reports whether the user's own requests leave no room for n units, which is HTTP 429 instead of
// 503. Request bodies have no Bounds.PerUser, which would also stop replies.
func (l *Limiter) overQuota(h *Hold, a *account, n int64) bool {
	switch l.c.Limit {
	case RequestMemory:
		return a.user.held-h.n+n > max(l.c.Common, n)
	case Requests:
		return l.exceedsUserMaximum(h, a, n) && l.used[common]+l.used[reserve] < l.c.Common+l.c.Reserve
	}
	return l.exceedsUserMaximum(h, a, n)
}

func (l *Limiter) rejection(h *Hold, a *account, n int64) error {
	if l.overQuota(h, a, n) {
		return l.c.Limit.userRejection(cmp.Or(l.c.PerUser, l.c.Common))
	}
	return l.c.Limit.rejection()
}

package capacity

import (
	"cmp"
	"slices"
	"time"
)

// An Owner is work that can be ended to free its holds. A limiter calls it under its lock, so the methods must
// not use a limiter.
type Owner interface {
	State() State

	// Reclaim ends the work because the limit is reached, and reports whether it has. The owner must still
	// release its holds.
	Reclaim(Limit) bool
}

// A State says whether an Owner can be reclaimed. Owners in a later state are reclaimed first.
type State uint8

// The states of an Owner.
const (
	InUse     State = iota
	Abandoned       // a call without a client
	Opening         // a new connection; only another new connection can take its place
	Idle            // a connection between requests
)

// These constants bound the cost of a limiter that stays full.
const (
	scanInterval  = 100 * time.Millisecond
	maxCandidates = 8192
)

// A candidate is a hold that could be reclaimed at the latest scan.
type candidate struct {
	hold   *Hold // nil if it has changed since
	state  State
	weight int64
}

// reclaim ends other work until h can be granted, and reports whether it was. The units are free immediately,
// because canceling a call at a hung upstream takes seconds. Work that is still ending can thus exceed the
// limit, by a quarter at most.
func (l *Limiter) reclaim(h *Hold, a *account, n int64) bool {
	l.reportFull(a, n)
	l.scan()
	for i, c := range l.candidates {
		if h.part == reclaimed || l.used[reclaimed] > l.c.Common/4 {
			break
		}
		if c.hold == nil || !l.mayReclaim(c, h, a, n) || !l.take(c, l.c.Limit) {
			continue
		}
		if i >= len(l.candidates)/2 { // few are left
			l.nextScan = time.Time{}
		}
		if l.grant(h, a, n) {
			return true
		}
	}
	return false
}

// take ends the owner of c and frees its units, unless the owner is in use again.
func (l *Limiter) take(c *candidate, limit Limit) bool {
	h, n := c.hold, c.hold.n
	if h.Owner.State() < c.state || !h.Owner.Reclaim(limit) {
		return false
	}
	l.remove(h)
	h.n, h.part = n, reclaimed
	l.count(h, +1)
	return true
}

// mayReclaim reports whether the units of c would help a, and a has the better claim to them.
func (l *Limiter) mayReclaim(c *candidate, h *Hold, a *account, n int64) bool {
	switch other := c.hold.account; {
	case c.hold == h:
		return false
	case l.exceedsUserMaximum(h, a, n):
		return other.user == a.user
	case a.Holder == Holder{}: // it needs no token
		return c.state != Abandoned || other.weight() > l.c.Reserve/8
	case c.hold.part == reserve && a.held > l.c.Reserve/8:
		return false
	default: // a flood must not cancel the call of a user whose client is reconnecting
		return c.state == Idle || c.state == Abandoned && 2*other.weight() > a.weight() && 2*other.user.held >= a.held
	}
}

// scan lists the candidates: the longest-idle connections, and then the oldest calls of the largest holders.
func (l *Limiter) scan() {
	if time.Now().Before(l.nextScan) {
		return
	}
	l.candidates, l.nextScan = nil, time.Now().Add(scanInterval)
	for h := l.holds.next; h != &l.holds && len(l.candidates) < maxCandidates; h = h.next {
		if h.Owner == nil {
			continue
		}
		if state := h.Owner.State(); state != InUse {
			if h.candidate = (&candidate{hold: h, state: state}); state == Abandoned {
				h.candidate.weight = h.account.weight()
			}
			l.candidates = append(l.candidates, h.candidate)
		}
	}
	slices.SortStableFunc(l.candidates, func(x, y *candidate) int {
		return cmp.Or(cmp.Compare(y.state, x.state), cmp.Compare(y.weight, x.weight))
	})
}

// ReclaimAt ends a call to the upstream of who, as if l were full, and reports whether there was one. It is for
// a limit at another node, which cannot see the clients of this node.
func (l *Limiter) ReclaimAt(who Holder, limit Limit) bool {
	l.mu.Lock()
	defer l.unlock()
	a := l.accounts.of(who)
	l.scan()
	for _, c := range l.candidates {
		if other := c.hold; other != nil && other.account.Upstream == who.Upstream && l.mayReclaim(c, new(Hold), a, 1) && l.take(c, limit) {
			return true
		}
	}
	return false
}

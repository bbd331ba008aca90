package capacity

import (
	"container/list"
	"maps"
)

// A User identifies a caller. A record.Principal converts to it.
type User struct{ Issuer, Subject string }

// A Holder is a user's work at an upstream. A field is empty if it is unknown, or if it is the same for all
// holders of a limiter. The zero Holder stands for many callers, and so can use all of a reserve.
type Holder struct {
	User     User
	Upstream string

	// Separate gives work its own share, because the ordinary calls of the user or the upstream depend on it.
	Separate bool
}

// A tally counts what a user, an upstream or a Holder has in one limiter.
type tally struct {
	held     int64
	reserved int64 // the part of held that is from the reserve
	waiting  int
}

// An account is the state of a Holder in one limiter.
type account struct {
	Holder
	tally
	user, upstream *tally // shared with the other accounts of that user and that upstream

	queue  list.List // of *waiter, oldest first
	served uint64    // Limiter.turn when the account was last served, or began to wait
}

func (a *account) add(d tally) {
	for _, t := range [...]*tally{&a.tally, a.user, a.upstream} {
		t.held += d.held
		t.reserved += d.reserved
		t.waiting += d.waiting
	}
}

// weight orders holders by size.
func (a *account) weight() int64 { return a.user.held + a.upstream.held }

// mayUseReserve reports whether a gets more of a reserve that has free units left. A holder's fraction is
// smaller than that of its user and its upstream, so one user cannot take the share of an upstream, or one
// upstream the share of a user.
func (a *account) mayUseReserve(free int64) bool {
	return a.Holder == Holder{} || a.held <= free/8 && a.user.reserved <= free/4 && a.upstream.reserved <= free/4
}

// accounts holds the accounts of a limiter. Unused accounts stay until the table has doubled, so that a
// user's next call allocates nothing.
type accounts struct {
	byHolder map[Holder]*account
	totals   map[Holder]*tally // by a Holder with only a user or only an upstream
	sweepAt  int
}

func (s *accounts) of(who Holder) *account {
	if a := s.byHolder[who]; a != nil {
		return a
	}
	if len(s.byHolder) >= s.sweepAt {
		maps.DeleteFunc(s.byHolder, func(_ Holder, a *account) bool { return a.tally == tally{} })
		maps.DeleteFunc(s.totals, func(_ Holder, t *tally) bool { return *t == tally{} })
		s.sweepAt = 2*len(s.byHolder) + 64
	}
	a := &account{
		Holder:   who,
		user:     s.total(Holder{User: who.User, Separate: who.Separate}),
		upstream: s.total(Holder{Upstream: who.Upstream, Separate: who.Separate}),
	}
	s.byHolder[who] = a
	return a
}

func (s *accounts) total(of Holder) *tally {
	if of.User == (User{}) && of.Upstream == "" { // holders have nothing in common by lacking a name
		return new(tally)
	}
	if s.totals[of] == nil {
		s.totals[of] = new(tally)
	}
	return s.totals[of]
}

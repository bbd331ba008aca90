package access

import (
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// standings holds the users whom a SCIM directory has deactivated, or who are dormant. Successive Policies
// share it, so that a deactivation copies nothing. It serves callers that were bound earlier, or not at all.
type standings struct {
	used  atomic.Bool // lets clusters without deactivations skip the lock
	mu    sync.RWMutex
	users map[record.Principal]exchange.Standing // by fsm.FoldedID
}

func loadStandings(view *fsm.View) (*standings, error) {
	s := &standings{users: make(map[record.Principal]exchange.Standing)}
	for standing, users := range map[exchange.Standing]iter.Seq2[record.Principal, error]{
		exchange.Deactivated: view.DeactivatedUsers(0), exchange.Dormant: view.DormantUsers(0),
	} {
		for user, err := range users {
			if err != nil {
				return nil, err
			}
			s.set(user, standing)
		}
	}
	return s, nil
}

// update reloads the user with the given fsm.Change key.
func (s *standings) update(view *fsm.View, key string) error {
	var user record.Principal
	user.Issuer, user.Subject, _ = strings.Cut(key, "\x00")
	u, err := view.DirectoryUser(0, user)
	if err == nil && u.Subject != "" {
		s.set(user, exchange.StandingOf(&u))
	}
	return err
}

func (s *standings) set(user record.Principal, standing exchange.Standing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if standing == exchange.InGoodStanding {
		delete(s.users, user)
	} else {
		s.users[user] = standing
	}
	s.used.Store(len(s.users) > 0)
}

// of returns the standing of a user. s can be nil.
func (s *standings) of(user record.Principal) exchange.Standing {
	if s == nil || !s.used.Load() {
		return exchange.InGoodStanding
	}
	if strings.ContainsFunc(user.Subject, unicode.IsUpper) { // folding allocates
		user = fsm.FoldedID(user)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.users[user]
}

// Lockout returns the reason why the SCIM directory denies c. Unlike the rules of p, it follows later changes.
func (p *Policy) Lockout(c *exchange.Caller) exchange.Lockout { return c.Lockout(p.standings.of) }

// Blocked returns the block that applies to c, or nil. A block overrides every grant. For a Lockout, it
// returns a block that is not stored.
func (p *Policy) Blocked(c *exchange.Caller) *record.Block {
	if l := p.Lockout(c); l.Denies() {
		reason, _ := l.Explain("the user")
		return &record.Block{Subject: record.UserOf(l.User).String(), Reason: reason}
	}
	return p.StoredBlock(c)
}

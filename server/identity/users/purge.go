package users

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	retention     = 400 * 24 * time.Hour
	purgeInterval = 6 * time.Hour
)

// A userSet holds users by ID and by address.
type userSet struct {
	ids       map[record.Principal]bool
	addresses map[record.Hash]bool
}

func namedInRules(view *fsm.View) (userSet, error) {
	named := userSet{make(map[record.Principal]bool), make(map[record.Hash]bool)}
	subjects, err := view.RuleSubjects(0)
	for _, s := range subjects {
		switch s.Kind {
		case record.SubjectUser:
			named.ids[s.Principal()] = true
		case record.SubjectEmail:
			named.addresses[s.Address()] = true
		}
	}
	return named, err
}

// Purge is the leader task for term (see raftnode.Node.LeaderTask). It deletes users who have been idle for
// 400 days, unless a rule, a connection, a token or a revocation needs their record.
func (d *Directory) Purge(ctx context.Context, term raftnode.Term) error {
	for wait.Sleep(ctx, purgeInterval) == nil {
		var idle []record.Principal
		var before record.LogTime
		if err := d.read(ctx, func(view *fsm.View) (err error) {
			before = view.LogTimeAt(time.Now().Add(-retention))
			idle, err = idleUsers(view, before)
			return err
		}); err != nil {
			return err
		}
		for batch := range slices.Chunk(idle, fsm.MaxUserBatch) {
			if _, err := d.replica.Propose(ctx, raftnode.Request{Actor: d.c.Actor, Term: uint64(term), Command: &fsm.PurgeUsers{Users: batch, Before: before}}); err != nil {
				return err
			}
		}
	}
	return nil
}

func idleUsers(view *fsm.View, before record.LogTime) (idle []record.Principal, err error) {
	needed, err := namedInRules(view)
	if err != nil {
		return nil, err
	}
	for h := range needed.addresses {
		holders, err := view.AddressHolders(0, h)
		if err != nil {
			return nil, err
		}
		for _, p := range holders {
			needed.ids[p] = true
		}
	}
	for c, err := range view.Connections(0, "", nil) {
		if err != nil {
			return nil, err
		}
		needed.ids[c.Key.User] = true
	}
	for t, err := range view.Tokens(0, "") { // a person without a record has unknown groups, no address and no rejection
		if err != nil {
			return nil, err
		}
		for _, p := range append(t.Creators, t.Principal) {
			needed.ids[p] = true
		}
	}
	for u, err := range view.Users(0) {
		if err != nil {
			return nil, err
		}
		seen, err := view.Presence(0, u.Principal)
		if err != nil {
			return nil, err
		}
		if fsm.UserIsIdle(&u, &seen, before) && !needed.ids[u.Principal] {
			idle = append(idle, u.Principal)
		}
	}
	return idle, nil
}

package server

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/access"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/front"
	"github.com/mcpraft/mcpraft/server/internal/identity/challenges"
	"github.com/mcpraft/mcpraft/server/internal/identity/provisioning"
)

// buildAuth creates authentication and access control.
func (s *dataPlane) buildAuth(self record.Principal) (err error) {
	s.buildUsers(self)
	s.access = access.New(required(access.Config{Replica: s.node, Staleness: s.node.Staleness, Removed: s.node.Removed, Issuers: s.issuerIDs(), Bind: s.binder().BindStored, ListedName: s.listedName, Logger: s.log, Registerer: s.registry}))
	s.auth, err = auth.New(required(auth.Config{
		Options:    s.c.Auth,
		Replica:    s.node,
		Actor:      self,
		Registerer: s.registry,
		Logger:     s.log,
		Blocked:    s.blocked,
		Lockout:    func(c *exchange.Caller) exchange.Lockout { return s.access.Now().Lockout(c) },
		Fresh:      s.access.Fresh,
		Scopes:     func() []string { return s.access.Now().Scopes() },
		Alarms:     s.node,
		Peers:      s.node,
		Dir:        s.c.Node.Dir,
		Observe:    s.users.Observe,
		Admitted:   s.users.Admitted,
		CheckUser:  s.checkUser,
		FlushUsers: s.users.Flush,
		Members:    s.owner.rootKeys,
		Trial:      s.owner.tryKeyRing,
		Challenged: func(who auth.Challenged) { s.challenges.Share(who) },

		AwaitsRestore: s.node.AwaitsRestore,
	}, "Options", "Openers"))
	if err != nil {
		return err
	}
	s.challenges = challenges.New(s.node, s.auth.NoteChallenge, s.log)
	s.provisioning = provisioning.New(required(provisioning.Config{Replica: s.node, Binder: s.binder(), Access: s.access, Alarms: s.node}))
	s.node.Watch(s.provisioning.Changed)
	s.access.Watch(s.revalidateCallback(s.access.Now()))
	return nil
}

// revalidateCallback returns a callback that revalidates admitted callers when the set of blocked
// callers changes or the node's rules become stale. Changes to grants and roles do not trigger it,
// because revalidation has a cost for every connection.
func (s *dataPlane) revalidateCallback(known *access.Policy) func() {
	return func() {
		now := s.access.Now()
		if !now.BlocksAs(known) || s.access.Fresh() != nil {
			s.auth.Recheck()
		}
		known = now
	}
}

// blocked reports whether a block or a deactivation applies to c. It does not read the store.
func (s *dataPlane) blocked(c *exchange.Caller) bool { return s.access.Now().Blocked(c) != nil }

func (s *dataPlane) binder() auth.Binder { return s.c.Auth.Issuers }

func (s *Server) authenticator() front.Authenticator { return s.auth }

package server

import (
	"cmp"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/server/internal/base/capacity"
	"github.com/mcpraft/mcpraft/server/internal/identity/users"
)

// issuerIDs returns the issuers in users' IDs, by configured name.
func (s *dataPlane) issuerIDs() map[string]string {
	ids := make(map[string]string)
	for _, i := range s.c.Auth.Issuers {
		ids[i.Name] = i.PrincipalIssuer()
	}
	return ids
}

// scimGroups returns the setting scim.groups of each issuer that uses SCIM, by ID.
func (s *dataPlane) scimGroups() map[string]string {
	attributes := make(map[string]string)
	for _, i := range s.c.Auth.Issuers {
		if i.SCIM != nil {
			attributes[i.PrincipalIssuer()] = i.SCIM.Groups
		}
	}
	return attributes
}

// openIssuers returns the IDs of the issuers that the subject anyone does not include.
func (s *dataPlane) openIssuers() (ids []string) {
	for _, i := range s.c.Auth.Issuers {
		if i.OutsideAnyone() {
			ids = append(ids, i.PrincipalIssuer())
		}
	}
	return ids
}

// checkUser starts a check of a user at the identity provider, and does not wait for it.
func (s *dataPlane) checkUser(user record.Principal, maxAge time.Duration) {
	s.accounts.StartCheck(user, maxAge)
}

// tokenWorks reports whether neither a block nor a revocation of its user stops an API token.
func (s *dataPlane) tokenWorks(view *fsm.View, t *record.Token) (bool, error) {
	holder := auth.HolderOf(t)
	u, err := view.UserOrNew(0, t.Principal)
	err = cmp.Or(err, s.binder().BindUser(view, &u, &holder))
	return !auth.IsRevoked(view, &u, t) && s.access.Now().Blocked(&holder) == nil, err
}

// buildUsers creates the directory of users.
func (s *dataPlane) buildUsers(self record.Principal) {
	claims := make(map[string]string)
	for _, i := range s.c.Auth.Issuers {
		claims[i.Name] = cmp.Or(i.Subject, "sub")
	}
	s.users = users.New(required(users.Config{Replica: s.node, Actor: self, Claims: claims, Issuers: s.issuerIDs(), TokenWorks: s.tokenWorks, Alarms: s.node, Logger: s.log}))
	s.node.Watch(s.users.Changed)
	s.node.Duty("users", s.users.Purge)
}

// namesOf returns the names of a user and the user's client.
func (s *dataPlane) namesOf(view *fsm.View, user record.Principal, client string) map[string]string {
	return users.Names(view, s.issuerIDs(), map[record.Principal]bool{user: true}, map[string]bool{client: true})
}

// describeUser returns the ID of u in the form that commands accept.
func (s *dataPlane) describeUser(u capacity.User) string {
	if u.Issuer == record.TokenIssuer {
		return "token " + u.Subject
	}
	for _, i := range s.c.Auth.Issuers {
		if i.PrincipalIssuer() == u.Issuer {
			return "user " + i.Name + "#" + u.Subject
		}
	}
	return "user " + record.Principal(u).String()
}

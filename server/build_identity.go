package server

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/frontend"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
	"github.com/mcpraft/mcpraft/server/identity/challenges"
	"github.com/mcpraft/mcpraft/server/identity/leavers"
	"github.com/mcpraft/mcpraft/server/identity/provisioning"
	"github.com/mcpraft/mcpraft/server/identity/scim"
	"github.com/mcpraft/mcpraft/server/identity/users"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

// buildAuth creates authentication, and the review of provisioned users.
func (s *dataPlane) buildAuth(self record.Principal) (err error) {
	s.auth, err = auth.New(s.node, s.access, authUsers{s.users, s}, s.owner.rootKeys, s.owner.tryKeyRing, auth.Config{
		Options: s.c.Auth, Actor: self, Dir: s.c.Node.Dir, Observe: s.outcomes.Attempt, Registerer: s.registry, Logger: s.log,
	})
	if err != nil {
		return err
	}
	s.node.LeaderTask("confirmations", s.auth.Confirm)
	s.challenges = challenges.New(s.node, s.auth.NoteChallenge, s.log)
	s.provisioning = provisioning.New(s.node, s.node, s.binder(), s.access)
	s.node.Watch(s.provisioning.Changed)
	return nil
}

func (s *dataPlane) binder() auth.Binder { return s.c.Auth.Issuers }

func (s *Server) authenticator() frontend.Authenticator { return s.auth }

// buildSignIns creates the authorization server.
func (s *dataPlane) buildSignIns(self record.Principal) {
	documents := outbound.NewPublicTransport().WithDial(s.c.Gateway.Dial)
	s.signIns = authserver.New(s.node, s.auth, s.accounts, documents, s.auditExchange, authserver.Config{
		SignIn: s.c.Auth.SignIn, PublicURL: s.c.Auth.PublicURL, Actor: self, AdminTLS: s.c.AdminTLS != nil, MCPTLS: s.c.MCPTLS != nil,
		Registerer: s.registry, Logger: s.log,
	})
	s.node.LeaderTask("sign-ins", s.signIns.Purge)
}

// auditExchange records a request to redeem an ID-JAG. A failure has no user, so the limit on the events of
// unauthenticated requests applies.
func (s *dataPlane) auditExchange(e *authserver.Exchange) {
	s.audit.Operation(&audit.Operation{
		Caller: &e.Caller, Name: "signins.exchange", On: record.Pattern{What: record.PatternCluster}, Endpoint: "/token",
		Address: e.Request.Remote, Agent: e.Request.Agent, RequestID: e.Request.ID, Began: e.Began, Err: e.Err,
	})
}

// oauthEndpoints returns the handler of the authorization server, or nil if it is disabled.
func (s *dataPlane) oauthEndpoints() func(http.ResponseWriter, *http.Request, string, *exchange.Request) {
	if !s.c.Auth.SignIn.Enabled() {
		return nil
	}
	return s.signIns.Serve
}

// scimEndpoints returns the handler for SCIM on the MCP port, or nil if no issuer provisions.
func (s *dataPlane) scimEndpoints() frontend.SCIMHandler {
	var issuers []scim.Issuer
	for _, i := range s.c.Auth.Issuers {
		if i.SCIM != nil {
			entra := oauth.IsEntraTenant(i.Issuer)
			issuers = append(issuers, scim.Issuer{
				Name: i.Name, ID: i.PrincipalIssuer(), Tokens: i.SCIM.Tokens, InvalidGroupReason: i.InvalidGroupReason, Entra: entra,
				SharedGroupNames: i.SCIM.Groups == auth.SCIMGroupsByExternalID || entra && i.SCIM.Groups == "", // the first synchronization precedes the setting
			})
		}
	}
	s.scim = scim.New(s.node, scim.Config{Issuers: issuers, PublicURL: s.publicURL(), Logger: s.log})
	if issuers == nil {
		return nil
	}
	s.node.Watch(s.scim.Changed)
	return func(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request, authenticated func(record.Principal)) int {
		return s.scim.Serve(scim.Call{Writer: w, Request: r, Path: path, RequestID: q.ID, Origin: record.Origin{Address: q.Remote, Agent: q.Agent}, Authenticated: authenticated})
	}
}

// issuerIDs returns the issuers in users' IDs, by configured name.
func (s *dataPlane) issuerIDs() map[string]string {
	ids := make(map[string]string)
	for _, i := range s.c.Auth.Issuers {
		ids[i.Name] = i.PrincipalIssuer()
	}
	return ids
}

// issuerNames is the inverse of issuerIDs.
func (s *dataPlane) issuerNames() map[string]string {
	names := make(map[string]string)
	for _, i := range s.c.Auth.Issuers {
		names[i.PrincipalIssuer()] = i.Name
	}
	return names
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

// authUsers implements auth.Users. The accounts and challenges are built after authentication.
type authUsers struct {
	*users.Directory
	plane *dataPlane
}

func (u authUsers) StartCheck(user record.Principal, maxAge time.Duration) {
	u.plane.accounts.StartCheck(user, maxAge)
}

func (u authUsers) SaveIdentity(ctx context.Context, id *auth.Identity, propose func(context.Context, fsm.Command) error) error {
	return u.plane.accounts.SaveIdentity(ctx, id.Caller.Principal, id.Profile, id.Tokens, propose)
}

func (u authUsers) Challenged(who auth.Challenged) { u.plane.challenges.Share(who) }

// tokenWorks reports whether neither a block nor a revocation of its user stops an API token.
func (s *dataPlane) tokenWorks(view *fsm.View, t *record.Token) (bool, error) {
	holder := auth.HolderOf(t)
	u, err := view.UserOrNew(0, t.Principal)
	err = cmp.Or(err, s.binder().BindUser(view, &u, &holder))
	return !auth.IsRevoked(view, &u, t) && s.access.Now().Blocked(&holder) == nil, err
}

// buildLeavers creates the worker that stops the processes of users who have lost access.
func (s *dataPlane) buildLeavers() {
	processes := func() []leavers.Process {
		var list []leavers.Process
		for _, p := range s.upstreams.UserProcesses() {
			list = append(list, leavers.Process(p))
		}
		return list
	}
	s.leavers = leavers.New(s.node, leavers.Config{
		Processes:  processes,
		Binder:     s.binder(),
		Static:     s.c.Auth.Static,
		IsBlocked:  func(c *exchange.Caller) bool { return s.access.Now().Blocked(c) != nil },
		TokenWorks: s.tokenWorks,
		Logger:     s.log,
	})
	s.auth.Watch(s.leavers.Recheck)
}

// buildUsers creates the directory of users.
func (s *dataPlane) buildUsers(self record.Principal) {
	claims := make(map[string]string)
	for _, i := range s.c.Auth.Issuers {
		claims[i.Name] = cmp.Or(i.Subject, "sub")
	}
	s.users = users.New(s.node, s.node, s.tokenWorks, users.Config{Actor: self, Claims: claims, Issuers: s.issuerIDs(), Logger: s.log})
	s.node.Watch(s.users.Changed)
	s.node.LeaderTask("users", s.users.Purge)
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

// staticTokens returns the principals of the tokens in the configuration.
func (s *dataPlane) staticTokens() (standing []record.Principal) {
	for _, t := range s.c.Auth.Static {
		standing = append(standing, record.Principal{Issuer: auth.TokenIssuer, Subject: t.Name})
	}
	return standing
}

package server

import (
	"crypto/x509"
	"net/http"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/outbound"
	"github.com/mcpraft/mcpraft/server/audit"
	"github.com/mcpraft/mcpraft/server/credential"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/internal/identity/authserver"
	"github.com/mcpraft/mcpraft/server/internal/upstreams/connection"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// buildAccounts creates the manager of users' accounts at upstreams, and the authorization server.
// Providers are subject to the same address and proxy rules as upstreams.
func (s *dataPlane) buildAccounts(self record.Principal) {
	s.accounts = connection.New(required(connection.Config{
		Capacity:  s.capacity,
		Replica:   s.node,
		Keys:      s.auth.Keys(),
		Alarms:    s.node,
		Issuers:   s.auth,
		Actor:     self,
		Node:      s.c.Node.Node,
		Process:   s.node.Status().Process,
		PublicURL: s.c.Auth.PublicURL,
		Transport: credential.OriginTransport{Base: s.transport()},
		TransportWith: func(roots *x509.CertPool) http.RoundTripper {
			return credential.OriginTransport{Base: s.transport().WithRoots(roots)}
		},
		Registerer: s.registry,
		Logger:     s.log,
		Outcome:    s.outcomes.Account,
	}))
	s.node.Watch(s.accounts.Changed)
	s.node.Duty("connections", s.accounts.Maintain)
	s.signIns = authserver.New(required(authserver.Config{
		SignIn: s.c.Auth.SignIn, PublicURL: s.c.Auth.PublicURL, Replica: s.node, Auth: s.auth, Connections: s.accounts, Actor: self,
		AdminTLS:      s.c.AdminTLS != nil,
		MCPTLS:        s.c.MCPTLS != nil,
		Exchanged:     s.auditExchange,
		LeaderChanged: s.node.LeaderChanged, Documents: outbound.NewPublicTransport().WithDial(s.c.Gateway.Dial), Registerer: s.registry, Logger: s.log,
	}))
	s.node.Duty("sign-ins", s.signIns.Purge)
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

// upstreamAccounts adapts the manager to the interface of package upstream.
type upstreamAccounts struct{ *connection.Manager }

func (a upstreamAccounts) Account(u *record.Upstream, user record.Principal, delegated bool) (upstream.Account, error) {
	return a.Manager.Account(u, user, delegated)
}

package server

import (
	"cmp"
	"context"
	"net/http"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/admin/console"
	"github.com/mcpraft/mcpraft/server/admin/portal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

// buildAdmin creates the admin API and its port, and registers the leader tasks that use the API.
func (s *Server) buildAdmin() {
	c := admin.Config{
		Node:              s.c.Node.Node,
		PublicURL:         s.publicURL(),
		SignInURL:         s.auth.SignInURL(),
		HasConsoleURL:     s.c.Gateway.ConsoleURL != "" || s.publicURL() != s.listenerURL(),
		Laptop:            s.c.Gateway.ClientProcesses,
		RegistryNamespace: s.registryNamespace(),
		Proxies:           s.c.Gateway.Proxies,
		Assertions:        s.c.Gateway.Assertions,
		Issuers:           s.issuerIDs(),
		OpenIssuers:       s.openIssuers(),
		SCIMGroups:        s.scimGroups(),
		Binder:            s.binder(),
		Standing:          s.staticTokens(),
		SnapshotKeys:      s.c.SnapshotKeys,
		Log:               s.c.Log,
		Tracer:            s.tracer,
		Registry:          s.registry,
		Logger:            s.log,
	}
	if directory := s.buildStateDirectory(); directory != nil {
		c.Directory = directory
		s.node.LeaderTask("state directory", directory.Lead)
	}
	s.api = admin.New(
		admin.NewGate(s.auth, s.access, s.firewall, s.audit.Operation, s.usage.CountToken, console.New(s.auth.Keys(), s.secure)),
		admin.NewCluster(s.node, s.membership, s, s.serveNodes()),
		admin.NewIdentity(s.auth.Keys(), s.auth.Rotation(), s.keyManager, s.users.Flush),
		admin.NewUpstreams(s.upstreams, s.trials, s.catalog, s.credentials, s.accounts, s.sources, s.lastSeen),
		admin.NewCalls(http.HandlerFunc(s.front.ServeKnown), s.sessions, s.cache, s.limits, s.guardrails, s.approvals),
		admin.NewHistory(s.archiver.Backups, s.archiver, s.auditReader, s.sinks.List),
		c,
	)
	s.node.LeaderTask("settings", s.watchSettings)
	s.node.Handle(opOperation.ServedBy(s.executeOperation))
	s.buildAdminPort()
}

// portalPages returns the handler of the pages on the MCP port.
func (s *dataPlane) portalPages() func(http.ResponseWriter, *http.Request, string, *exchange.Request) {
	c := portal.Config{Node: s.owner.portalNode(), PublicURL: s.publicURL(), IssuerNames: s.issuerNames(), Logger: s.log}
	if s.c.Auth.SignIn.Enabled() {
		c.SignIns = s.signIns
	}
	return portal.New(s.node, portalGateway{s}, s.auth, s.access, s.accounts, s.catalog, s.listings, c).Serve
}

// portalGateway implements portal.Gateway.
type portalGateway struct{ s *dataPlane }

func (g portalGateway) Ready() error              { return g.s.policyErr() }
func (g portalGateway) CountToken(name string)    { g.s.usage.CountToken(name) }
func (g portalGateway) Denied(o *audit.Operation) { g.s.audit.Operation(o) }

// approvalLink returns the page on which a person decides an approval.
func (s *dataPlane) approvalLink(id record.ApprovalID) string {
	noSignIn := s.c.Gateway.ClientProcesses && len(s.issuerIDs()) == 0 // a laptop's owner cannot use the portal
	if s.c.Gateway.ConsoleURL != "" || noSignIn {
		return s.consoleLink(id.String())
	}
	return s.publicURL() + portal.ApprovalPath(id)
}

func (s *dataPlane) consoleLink(id string) string { return s.consoleURL() + "#/approvals/" + id }

func (s *Server) portalNode() portal.Node { return portalNode{s} }

// portalNode gives the portal the parts of a Server that are built after the data plane.
type portalNode struct{ s *Server }

func (n portalNode) Approver(credentials string, q *exchange.Request) portal.Approver {
	return n.s.api.Approver(credentials, q)
}

func (n portalNode) ConsoleLink(id string) string { return n.s.consoleLink(id) }

func (n portalNode) Files() portal.Files {
	return portal.Files{Homes: n.s.homeBrowser, Guardrails: n.s.guardrails, Audit: n.s.audit}
}

func (n portalNode) CallsOf(ctx context.Context, view *fsm.View, user record.Principal, heldSince record.LogTime) (audit.OwnCalls, error) {
	return n.s.auditReader.CallsOf(ctx, view, user, heldSince)
}

func (n portalNode) UpstreamStates(ctx context.Context, view *fsm.View, aliases []string) ([]adminapi.Upstream, error) {
	return n.s.api.UpstreamStates(ctx, view, aliases)
}

// consoleURL returns the address of the console for links in messages.
func (s *dataPlane) consoleURL() string {
	if s.c.Gateway.ConsoleURL != "" {
		return s.c.Gateway.ConsoleURL
	}
	scheme := "http://"
	if s.c.AdminTLS != nil {
		scheme = "https://"
	}
	return scheme + cmp.Or(s.c.Node.AdminAddr, s.c.Admin.Addr().String()) + "/console/"
}

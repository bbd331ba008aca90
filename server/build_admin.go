package server

import (
	"cmp"
	"context"
	"net/http"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/admin/console"
	"github.com/mcpraft/mcpraft/server/admin/denials"
	"github.com/mcpraft/mcpraft/server/admin/portal"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/observability/nodemetrics"
)

// buildAdmin creates the admin API and its port, and registers the leader tasks that use the API.
func (s *Server) buildAdmin() (err error) {
	directory := s.buildStateDirectory()
	var agreed admin.Directory
	if directory != nil {
		agreed = directory
	}
	if s.api, err = s.newAPI(agreed); err != nil {
		return err
	}
	if directory != nil {
		s.node.LeaderTask("state directory", directory.Lead)
	}
	s.node.LeaderTask("settings", s.watchSettings)
	s.node.Handle(opOperation.ServedBy(s.executeOperation))
	s.buildAdminPort()
	return nil
}

func (s *Server) newAPI(directory admin.Directory) (*admin.API, error) {
	return admin.New(required(admin.Config{
		Keys:                 s.auth.Keys(),
		Directory:            directory,
		Node:                 s.c.Node.Node,
		Replica:              s.node,
		Membership:           s.membership,
		Observer:             s,
		Workers:              s.workers,
		Authenticator:        s.auth,
		Browsers:             s.auth,
		AwaitsRestore:        s.node.AwaitsRestore,
		Credentials:          s.auth,
		RevokeKeys:           s.auth.Rotation().Revoke,
		HashToken:            s.auth.Keys().HashToken,
		Refresh:              s.refreshUpstream,
		TryUpstream:          s.upstreams.Try,
		CheckSecret:          s.upstreams.CheckSecret,
		Sources:              s.sources,
		KeyManager:           s.keyManager,
		Sealer:               s.credentials,
		Assertions:           s.c.Gateway.Assertions,
		Connections:          s.accounts,
		Backups:              s.archiver.Backups,
		Archive:              s.archiver,
		Upstreams:            s.upstreams,
		Catalog:              s.catalog,
		Access:               s.access,
		Firewall:             s.firewall,
		Proxies:              s.c.Gateway.Proxies,
		Refusals:             denials.NewLog(s.node, s.access),
		Limits:               s.limits,
		Ended:                s.audit.Operation,
		Sinks:                s.sinks.List,
		Audit:                s.auditReader,
		Numbers:              nodemetrics.NewReader(s.node, s.nodeStats),
		Cache:                s.cache,
		Nodes:                nodes{s.node},
		Sessions:             s.sessions,
		Streams:              s.sessions.Streams,
		Log:                  s.c.Log,
		Console:              console.New(s.auth.Keys(), s.secure),
		Logins:               s.auth,
		PublicURL:            s.publicURL(),
		SignInURL:            s.auth.SignInURL(),
		MCP:                  http.HandlerFunc(s.front.ServeKnown),
		Issuers:              s.issuerIDs(),
		FlushUsers:           s.users.Flush,
		FlushUsage:           serveQuery(s, opFlushUsage, s.flushUsage),
		CountToken:           s.usage.CountToken,
		Standing:             s.staticTokens(),
		Binder:               s.binder(),
		Directories:          s.provisioning.Status,
		OpenIssuers:          s.openIssuers(),
		Tracer:               s.tracer,
		Registerer:           s.registry,
		Gatherer:             s.registry,
		Logger:               s.log,
		Guardrails:           s.guardrails,
		GuardrailCounts:      s.guardrailCounts,
		Approvals:            s.approvals,
		HasConsoleURL:        s.c.Gateway.ConsoleURL != "" || s.publicURL() != s.listenerURL(),
		SCIMGroups:           s.scimGroups(),
		Laptop:               s.c.Gateway.ClientProcesses,
		LastSeen:             s.lastSeen,
		RegistryNamespace:    s.registryNamespace(),
		NodeConfigs:          s.nodeConfigs(),
		CurrentSettings:      s.settingsText,
		FailingUpstreams:     serveQuery(s, opFailing, s.upstreams.Failing),
		IgnoredAddresses:     s.upstreams.IgnoredAddresses,
		NodeCertificates:     serveQuery(s, opCertificates, s.certificates.CheckFiles),
		UpstreamCertificates: s.certificates.OfUpstreams,
		LastResponses:        s.serveLastResponses(),
		Outcomes:             s.serveOutcomes(),
	}, "Directory", "Log", "Tracer"))
}

// portalPages returns the handler of the pages on the MCP port.
func (s *dataPlane) portalPages() func(http.ResponseWriter, *http.Request, string, *exchange.Request) {
	c := required(portal.Config{
		Replica:     s.node,
		Auth:        s.auth,
		Access:      s.access,
		Connections: s.accounts,
		Catalog:     s.catalog,
		CountToken:  s.usage.CountToken,
		Listings:    s.listings,
		Node:        s.owner.portalNode(),
		Ready:       s.policyErr,
		PublicURL:   s.publicURL(),
		IssuerNames: s.issuerNames(),
		Logger:      s.log,
	}, "SignIns", "Denied", "Node")
	if s.c.Auth.SignIn.Enabled() {
		c.SignIns, c.Denied = s.signIns, s.audit.Operation
	}
	return portal.New(c).Serve
}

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

func (n portalNode) CallsOf(ctx context.Context, view *fsm.View, user record.Principal) (audit.OwnCalls, error) {
	return n.s.auditReader.CallsOf(ctx, view, user)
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

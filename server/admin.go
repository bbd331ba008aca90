package server

import (
	"cmp"
	"context"
	"net/http"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/audit"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/internal/admin/connectpage"
)

// portalSince is the cluster version from which every node serves the portal.
const portalSince = 4

// portalPages returns the handler of the pages on the MCP port.
func (s *dataPlane) portalPages() func(http.ResponseWriter, *http.Request, string, *exchange.Request) {
	names := make(map[string]string)
	for _, i := range s.c.Auth.Issuers {
		names[i.PrincipalIssuer()] = i.Name
	}
	c := required(connectpage.Config{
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
		IssuerNames: names,
		Logger:      s.log,
	}, "SignIns", "Denied", "Node")
	if s.c.Auth.SignIn.Enabled() {
		c.SignIns, c.Denied = s.signIns, s.audit.Operation
	}
	return connectpage.New(c).Serve
}

// approvalLink returns the page on which a person decides an approval. During an upgrade it is in the
// console, because the load balancer can choose a node that has no portal.
func (s *dataPlane) approvalLink(id record.ApprovalID) string {
	noSignIn := s.c.Gateway.ClientProcesses && len(s.issuerIDs()) == 0 // a laptop's owner cannot use the portal
	if s.c.Gateway.ConsoleURL != "" || noSignIn || s.node.ClusterVersion() < portalSince {
		return s.consoleLink(id.String())
	}
	return s.publicURL() + connectpage.ApprovalPath(id)
}

func (s *dataPlane) consoleLink(id string) string { return s.consoleURL() + "#/approvals/" + id }

func (s *Server) portalNode() connectpage.Node { return portalNode{s} }

// portalNode gives the portal the parts of a Server that are built after the data plane.
type portalNode struct{ s *Server }

func (n portalNode) Approver(credentials string, q *exchange.Request) connectpage.Approver {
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

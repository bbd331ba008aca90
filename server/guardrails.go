package server

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/internal/policy/approval"
	"github.com/mcpraft/mcpraft/server/internal/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstream"
)

// opGuardrailCounts requests a node's guardrail counters (docs/format/peer.md).
const opGuardrailCounts = raftnode.FirstOp + 125

// idleWebhookConnections is enough for a webhook that checks every call.
const idleWebhookConnections = 256

// buildGuardrails creates the guardrails and approvals. Their webhooks are subject to the same address
// and proxy rules as upstreams.
func (s *dataPlane) buildGuardrails(self record.Principal) {
	transport := s.transport().WithIdleConnections(idleWebhookConnections)
	credential := required(upstreamCredentials{s.credentials}).Get
	issuerNames := make(map[string]string)
	for _, i := range s.c.Auth.Issuers {
		issuerNames[i.PrincipalIssuer()] = i.Name
	}
	s.guardrails = guardrail.New(required(guardrail.Config{
		Capacity: s.capacity,
		Replica:  s.node, Actor: self, ListedName: s.listedName, IssuerNames: issuerNames,
		IsAdmin: func(c *exchange.Caller) bool { return s.access.Now().Of(c).Lasting().Unrestricted() },
		Secrets: func(ctx context.Context, alias string) []string {
			return s.upstreams.SentSecrets(ctx, alias, upstream.Caller{})
		},
		InSkill:   func(alias, uri string) bool { return s.catalog.Now().InSkill(alias, uri) },
		Transport: transport, Credential: credential, Alarms: s.node, Registerer: s.registry, Logger: s.log,
	}))
	s.node.Duty("taints", s.guardrails.PurgeTaints)
	s.node.Handle(opGuardrailCounts, peer.HandlerOf(func(ctx context.Context, _ peer.From, _ struct{}) ([]adminapi.GuardrailCounts, error) {
		return s.guardrails.Counts(ctx)
	}))
	s.approvals = approval.New(required(approval.Config{
		Handoffs: s.handoffs, Names: s.namesOf, Blocked: s.auth.IsBlocked,
		Replica: s.node, Keys: s.auth.Keys(), Actor: self, Link: s.approvalLink, Transport: transport, Credential: credential, Alarms: s.node, Registerer: s.registry, Logger: s.log,
	}))
	s.node.Watch(s.approvals.Changed)
	s.node.Duty("approvals", s.approvals.Purge)
	s.node.Duty("approval notifications", s.approvals.Announce)
}

// guardrailCounts returns the guardrail counters of a node.
func (s *dataPlane) guardrailCounts(ctx context.Context, node string) ([]adminapi.GuardrailCounts, error) {
	if node == s.c.Node.Node {
		return s.guardrails.Counts(ctx)
	}
	return peer.Ask[[]adminapi.GuardrailCounts](ctx, s.node.Call, node, opGuardrailCounts, struct{}{})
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

// toolDefinition returns a tool as its upstream lists it, or nil.
func (s *dataPlane) toolDefinition(alias, name string) []byte {
	if listed, ok := s.catalog.Now().All.Slice(alias); ok && listed.Tool(name) != nil {
		return listed.Tool(name).Raw
	}
	return nil
}

package server

import (
	"cmp"
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/firewall"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// buildAccess creates the access rules.
func (s *dataPlane) buildAccess() {
	s.access = access.New(s.node, s.binder().BindStored, s.listedName, access.Config{Issuers: s.issuerIDs(), Logger: s.log, Registerer: s.registry})
	s.access.Watch(s.revalidateCallback(s.access.Now()))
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

// buildFirewall creates the firewall for this node's ports.
func (s *dataPlane) buildFirewall(ctx context.Context) {
	s.firewall = firewall.New(s.node, firewall.Config{
		Node:       s.c.Node.Node,
		Ports:      firewall.Ports{MCP: portOf(s.c.MCP), TCP: portOf(s.c.TCP), Admin: portOf(s.c.Admin), Peer: portOf(s.c.Node.Listener)},
		File:       s.c.NftFile,
		Registerer: s.registry,
		Logger:     s.log,
	})
	if err := s.firewall.Load(ctx); err != nil { // load before accepting connections; fails on a node without state
		s.log.Debug("firewall rules are not loaded yet", "err", err)
	}
}

// readmit repeats the admission checks that depend on the configuration.
func (s *dataPlane) readmit(q *exchange.Request) error {
	return cmp.Or(s.firewall.Readmit(q.Peer, q.Local, q.Remote), s.auth.CheckBlocked(&q.Caller), s.node.CheckClock())
}

// buildLimits creates the cluster-wide rate limiter.
func (s *dataPlane) buildLimits(self record.Principal) {
	s.limits = ratelimit.New(s.node, s.listedName, ratelimit.Config{Self: s.c.Node.Node, Actor: self, Registerer: s.registry, Logger: s.log})
}

// opGuardrailCounts requests a node's guardrail counters (docs/format/peer.md).
var opGuardrailCounts = peer.Op[struct{}, []adminapi.GuardrailCounts](peerop.GuardrailCounts)

// idleWebhookConnections is enough for a webhook that checks every call.
const idleWebhookConnections = 256

// buildGuardrails creates the guardrails and approvals. Their webhooks are subject to the same address
// and proxy rules as upstreams.
func (s *dataPlane) buildGuardrails(self record.Principal) {
	transport := s.transport().WithIdleConnections(idleWebhookConnections)
	credential := upstreamCredentials{s.credentials}.Get
	isAdmin := func(c *exchange.Caller) bool { return s.access.Now().Of(c).Lasting().Unrestricted() }
	s.guardrails = guardrail.New(s.node, s.node, guardedUpstreams{s}, isAdmin, transport, credential, guardrail.Config{
		Actor: self, IssuerNames: s.issuerNames(), Capacity: s.capacity, Registerer: s.registry, Logger: s.log,
	})
	s.node.LeaderTask("taints", s.guardrails.PurgeTaints)
	s.node.Handle(opGuardrailCounts.ServedBy(func(ctx context.Context, _ peer.From, _ struct{}) ([]adminapi.GuardrailCounts, error) {
		return s.guardrails.Counts(ctx)
	}))
	s.approvals = approval.New(s.node, s.auth.Keys(), approvalUsers{s.auth, s}, s.handoffs, transport, credential, approval.Config{
		Actor: self, Laptop: s.c.Gateway.ClientProcesses, Registerer: s.registry, Logger: s.log,
	})
	s.node.Watch(s.approvals.Changed)
	s.node.LeaderTask("approvals", s.approvals.Purge)
	s.node.LeaderTask("approval notifications", s.approvals.Announce)
}

// guardedUpstreams implements guardrail.Upstreams with components that are built after the guardrails.
type guardedUpstreams struct{ plane *dataPlane }

func (u guardedUpstreams) ListedName(alias, own string) string { return u.plane.listedName(alias, own) }

func (u guardedUpstreams) Secrets(ctx context.Context, alias string) []string {
	return u.plane.upstreams.SentSecrets(ctx, alias, upstream.Caller{})
}

func (u guardedUpstreams) InSkill(alias, uri string) bool {
	return u.plane.catalog.Now().InSkill(alias, uri)
}

// approvalUsers implements approval.Users.
type approvalUsers struct {
	*auth.Auth
	plane *dataPlane
}

func (u approvalUsers) Names(view *fsm.View, user record.Principal, client string) map[string]string {
	return u.plane.namesOf(view, user, client)
}

func (u approvalUsers) Link(id record.ApprovalID) string { return u.plane.approvalLink(id) }

// guardrailCounts returns the guardrail counters of a node.
func (s *dataPlane) guardrailCounts(ctx context.Context, node string) ([]adminapi.GuardrailCounts, error) {
	if node == s.c.Node.Node {
		return s.guardrails.Counts(ctx)
	}
	return opGuardrailCounts.Call(ctx, s.node, node, struct{}{})
}

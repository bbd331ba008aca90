package admin

import (
	"context"
	"maps"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/admin/internal/apply"
	"github.com/mcpraft/mcpraft/server/admin/internal/backups"
	"github.com/mcpraft/mcpraft/server/admin/internal/cluster"
	"github.com/mcpraft/mcpraft/server/admin/internal/events"
	"github.com/mcpraft/mcpraft/server/admin/internal/guardrails"
	"github.com/mcpraft/mcpraft/server/admin/internal/kinds"
	"github.com/mcpraft/mcpraft/server/admin/internal/limits"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/people"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/admin/internal/sessions"
	"github.com/mcpraft/mcpraft/server/admin/internal/tools"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// A topic is one package of handlers. If it has kinds of documents, it is also a kindsTopic.
type topic interface{ Routes() []*operation.Route }

type kindsTopic interface {
	Kinds() map[string]*objects.Kind
}

// topics holds the handlers that the core calls directly.
type topics struct {
	upstreams *upstreams.Handlers
	roles     *roles.Handlers
	people    *people.Handlers
	cluster   *cluster.Handlers
	apply     *apply.Handlers
}

// addTopics gives each topic the dependencies that it uses, and collects the routes and the kinds. A topic
// can use the topics that precede it.
func (a *API) addTopics(members *Cluster, id *Identity, servers *Upstreams, calls *Calls, history *History) {
	a.routes = make(operation.Routes)
	names := lookup.NewNames(servers.catalog, history.audit, id.flushUsers, a.c)
	eventAPI := events.New(names, history.audit, history.sinks)
	sessionAPI := sessions.New(names, calls.sessions, calls.cache, calls.approvals, calls.guardrails, id.keys)
	a.roles = roles.New(names, id.keys, servers.accounts, calls.guardrails, calls.limits, members.observer, a.nodes, a.routes)
	toolAPI := tools.New(names, a.roles, servers.lastSeen)
	a.upstreams = upstreams.New(toolAPI, servers.connections, servers.trials, a.nodes, servers.sealer, id.keys, servers.accounts, servers.sources, members.membership)
	a.people = people.New(names, a.roles, sessionAPI, eventAPI, servers.accounts, a.nodes, servers.connections)
	a.cluster = cluster.New(a.upstreams, members.membership, members.observer, a.nodes, a.routes, a.relay, a.gathered)
	a.apply = apply.New(names, a.upstreams, a.roles, a.people, id.keys, a.routes, a.auditOperation)
	a.upstreams.Transact = a.apply.Transact
	a.apply.AllKinds = a.collect(
		eventAPI, sessionAPI, toolAPI, a.upstreams, a.roles, a.people, a.cluster, a.apply,
		backups.New(history.backups, history.archive, id.manager, id.rotation),
		limits.New(names, calls.limits, a.gate.firewall),
		guardrails.New(names, a.roles, calls.guardrails, a.nodes),
		kinds.New(names, id.keys),
	)
}

// collect adds the routes of the core and of all topics to a. It returns their kinds, in the order of
// adminapi.DocumentKinds.
func (a *API) collect(all ...topic) (kinds []*objects.Kind) {
	routes := []*operation.Route{
		operation.On(adminapi.OpStream, a.stream).WithoutTimeout(),
		operation.On(adminapi.OpMetrics, a.exposition).IgnoringQuery(), // scrapers can add their own parameters
	}
	byName := make(map[string]*objects.Kind)
	for _, t := range all {
		routes = append(routes, t.Routes()...)
		if t, ok := t.(kindsTopic); ok {
			maps.Copy(byName, t.Kinds())
		}
	}
	for _, described := range adminapi.DocumentKinds() {
		k := byName[described.Name]
		k.DocumentKind = described
		kinds, routes = append(kinds, k), append(routes, k.Routes...)
	}
	for _, rt := range routes {
		a.routes[rt.Op.Name] = rt
	}
	return kinds
}

// ApplyDirectory applies the state directory as record.DirectoryActor with the given role. The
// change is rejected if term has ended.
func (a *API) ApplyDirectory(ctx context.Context, term uint64, role string, adopt bool) (adminapi.Plan, error) {
	c := &operation.Call{
		State: a.state, Route: a.routes[adminapi.OpApply.String()], RequestID: a.ids.Of(""),
		Caller: exchange.Caller{Principal: record.DirectoryActor, Method: auth.MethodToken, Roles: []record.HeldRole{{Role: role}}},
	}
	return a.apply.ApplyDirectory(ctx, c, term, adopt)
}

// SettingsMismatch describes the settings that differ between the nodes that respond, or returns "".
func (a *API) SettingsMismatch(ctx context.Context) string { return a.cluster.SettingsMismatch(ctx) }

// UpstreamStates returns the named upstreams with their states, as a list has them. It omits unknown names,
// and authorizes nothing.
func (a *API) UpstreamStates(ctx context.Context, view *fsm.View, aliases []string) ([]adminapi.Upstream, error) {
	return a.upstreams.UpstreamStates(ctx, view, aliases)
}

// unfilteredStatus returns the cluster's status as a full administrator sees it.
func (a *API) unfilteredStatus(ctx context.Context) (status adminapi.ClusterStatus, err error) {
	defer func() {
		if v := recover(); v != nil { // the other metrics are still needed
			p := supervise.Caught(v)
			a.log.Error("cannot compute the list of problems", "panic", p.Value, "stack", string(p.Stack))
			err = fault.New(fault.Internal, "internal error")
		}
	}()
	c := &operation.Call{State: a.state, Route: a.routes[adminapi.OpClusterStatus.String()], All: true}
	c.Caller = exchange.Caller{Principal: record.Principal{Issuer: record.NodeIssuer, Subject: a.c.Node}, Method: auth.MethodToken, Admin: true}
	c.Rights = a.gate.access.Now().Of(&c.Caller)
	status, _, err = a.cluster.ClusterStatus(ctx, c, new(adminapi.ClusterStatusRequest))
	return status, err
}

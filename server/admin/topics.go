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
func (a *API) addTopics() {
	c := &a.c
	a.routes = make(operation.Routes)
	names := &lookup.Names{
		Catalog: c.Catalog, Issuers: c.Issuers, OpenIssuers: c.OpenIssuers, Standing: c.Standing, Binder: c.Binder, Audit: c.Audit, Flush: c.FlushUsers,
	}
	eventAPI := &events.Handlers{Names: names, Reader: c.Audit, Sinks: c.Sinks}
	sessionAPI := &sessions.Handlers{
		Node: c.Node, Names: names, Store: c.Sessions, Streams: c.Streams, Cache: c.Cache, Approvals: c.Approvals, Guardrails: c.Guardrails,
		Keys: c.Keys, Laptop: c.Laptop,
	}
	toolAPI := &tools.Handlers{Names: names, LastSeen: c.LastSeen}
	a.upstreams = &upstreams.Handlers{
		Node: c.Node, Names: names, Tools: toolAPI, Upstreams: c.Upstreams, Sealer: c.Sealer, Assertions: c.Assertions, Keys: c.Keys, Connections: c.Connections,
		Sources: c.Sources, SignInURL: c.SignInURL, Membership: c.Membership, Refresh: c.Refresh, TryUpstream: c.TryUpstream,
		CheckSecret: c.CheckSecret, Outcomes: c.Outcomes, FailingUpstreams: c.FailingUpstreams, LastResponses: c.LastResponses,
	}
	a.roles = &roles.Handlers{
		Node: c.Node, Names: names, Operations: a.routes, Credentials: c.Credentials, HashToken: c.HashToken, Connections: c.Connections,
		Refusals: a.refusals, Observer: c.Observer, Tracer: c.Tracer, PublicURL: c.PublicURL, SignInURL: c.SignInURL,
	}
	a.people = &people.Handlers{
		Names: names, Roles: a.roles, Sessions: sessionAPI, Events: eventAPI, Connections: c.Connections, SCIMGroups: c.SCIMGroups,
		FlushNode: c.FlushUsage,
	}
	a.cluster = &cluster.Handlers{
		Node: c.Node, Upstreams: a.upstreams, Tools: toolAPI, Operations: a.routes, Relay: a.relay, Membership: c.Membership, Observer: c.Observer,
		Numbers: c.Numbers, NodeConfigs: c.NodeConfigs, Log: c.Log, Workers: c.Workers, CurrentSettings: c.CurrentSettings, Gathered: a.gathered,
		Directories: c.Directories, IgnoredAddresses: c.IgnoredAddresses, NodeCertificates: c.NodeCertificates, UpstreamCertificates: c.UpstreamCertificates,
	}
	a.apply = &apply.Handlers{
		Node: c.Node, Names: names, Roles: a.roles, People: a.people, Operations: a.routes, Denied: a.auditOperation, Keys: c.Keys,
		Directory: c.Directory, RegistryNamespace: c.RegistryNamespace,
	}
	a.apply.AllKinds = a.collect(
		eventAPI, sessionAPI, toolAPI, a.upstreams, a.roles, a.people, a.cluster, a.apply,
		&backups.Handlers{KeyManager: c.KeyManager, Credentials: c.Credentials, RevokeKeys: c.RevokeKeys, Backups: c.Backups, Archive: c.Archive},
		&limits.Handlers{Names: names, Limits: c.Limits, Firewall: c.Firewall},
		&guardrails.Handlers{Names: names, Roles: a.roles, Guardrails: c.Guardrails, GuardrailCounts: c.GuardrailCounts},
		&kinds.Handlers{Names: names, Keys: c.Keys, HasConsoleURL: c.HasConsoleURL, RegistryNamespace: c.RegistryNamespace},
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
	c.Rights = a.c.Access.Now().Of(&c.Caller)
	status, _, err = a.cluster.ClusterStatus(ctx, c, new(adminapi.ClusterStatusRequest))
	return status, err
}

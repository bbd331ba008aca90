package router

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

var actor = record.Principal{Issuer: "node", Subject: "n1"}

func newSessions(n *cluster.Node) *session.Sessions {
	return session.New(n, actor, cluster.Keys{}, session.NewActivity(n, actor, nil), func(context.Context, *session.Live) {}, func(*record.Session) {},
		session.Config{Dir: "sessions", Store: fsm.Options{FS: vfs.NewMem()}})
}

// newRouter returns a Router whose policy comes from n, which is starting.
func newRouter(n *cluster.Node, sessions *session.Sessions, upstreams dispatch.Upstreams, lookup records) *Router {
	rules, lists := access.New(n, func(*fsm.View, *exchange.Caller) error { return nil }, nil, access.Config{}), catalog.New(n, nil)
	handoffs := handoff.New(n, sessions.OtherNodes)
	gate := configgate.New(noSwitches{}, func(context.Context) error { return nil })
	loadOnce, cancel := context.WithCancel(context.Background())
	cancel()
	_ = gate.Run(loadOnce)
	limits := ratelimit.New(n, nil, ratelimit.Config{Self: n.Name})
	guardrails := guardrail.New(n, n, struct{ guardrail.Upstreams }{}, nil, nil, nil, guardrail.Config{})
	approvals := approval.New(n, noClaims{}, nil, handoffs, nil, nil, approval.Config{})
	responses := cache.New(n, n.Name, cluster.Keys{}, lookup, func(string) uint64 { return 0 }, nil, cache.Config{})
	policy := dispatch.NewPolicy(gate, rules, nil, limits, guardrails, approvals)
	dispatcher := dispatch.New(policy, quietHost{}, upstreams, lookup, lists.Now, func(_, _ string) {}, func(context.Context, *catalog.Slice) error { return nil }, responses, cluster.Keys{})
	tasks := task.New(n, noClaims{}, record.TaskOwner{Node: n.Name, Process: record.ID{1}}, actor, task.Config{})
	return New(dispatcher, sessions, lists, tasks, handoffs, cluster.Keys{}, quietHost{}, Config{})
}

// records implements dispatch.Records.
type records func(alias string) (record.Upstream, error)

func (r records) Get(alias string) (record.Upstream, error)   { return r(alias) }
func (r records) Local(alias string) (record.Upstream, error) { return r(alias) }

func anyUpstream(alias string) (record.Upstream, error) { return record.Upstream{Alias: alias}, nil }

// A quietHost admits every request and audits nothing.
type quietHost struct{}

func (quietHost) Readmit(*exchange.Request) error                 { return nil }
func (quietHost) Mark() []byte                                    { return catalog.Mark(cluster.ID) }
func (quietHost) Outlived(*exchange.Message)                      {}
func (quietHost) Before(context.Context, *exchange.Message) error { return nil }
func (quietHost) Part(*exchange.Message)                          {}

// noClaims is a key ring for tests without claims.
type noClaims struct{ cluster.Keys }

func (noClaims) MACs(string, ...[]byte) [][]byte { return nil }

// noSwitches is a configuration that is never switched.
type noSwitches struct{}

func (noSwitches) Switches() uint64                           { return 1 }
func (noSwitches) AppliedSwitches() (uint64, <-chan struct{}) { return 1, nil }

package dispatch

import (
	"context"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/approval"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// newDispatcher returns a Dispatcher on a node without limits or guardrails. If rules is nil, the node also
// has no access rules.
func newDispatcher(t *testing.T, upstreams Upstreams, lookup records, rules *access.Access) (d *Dispatcher) {
	cluster.New(t, t.Context()).Start("n1", func(n *cluster.Node) {
		if rules == nil {
			rules = access.New(n, func(*fsm.View, *exchange.Caller) error { return nil }, nil, access.Config{})
		}
		handoffs := handoff.New(n, func() []string { return nil })
		gate := configgate.New(noSwitches{}, func(context.Context) error { return nil })
		loadOnce, cancel := context.WithCancel(context.Background())
		cancel()
		_ = gate.Run(loadOnce)
		limits := ratelimit.New(n, nil, ratelimit.Config{Self: n.Name})
		guardrails := guardrail.New(n, n, struct{ guardrail.Upstreams }{}, nil, nil, nil, guardrail.Config{})
		approvals := approval.New(n, noClaims{}, nil, handoffs, nil, nil, approval.Config{})
		responses := cache.New(n, n.Name, cluster.Keys{}, lookup, func(string) uint64 { return 0 }, nil, cache.Config{})
		d = New(NewPolicy(gate, rules, nil, limits, guardrails, approvals), noAudit{}, upstreams, lookup, catalog.New(n, nil).Now, func(_, _ string) {}, func(context.Context, *catalog.Slice) error { return nil }, responses, cluster.Keys{})
	})
	return d
}

// records implements Records.
type records func(alias string) (record.Upstream, error)

func (r records) Get(alias string) (record.Upstream, error)   { return r(alias) }
func (r records) Local(alias string) (record.Upstream, error) { return r(alias) }

func anyUpstream(alias string) (record.Upstream, error) { return record.Upstream{Alias: alias}, nil }

type noAudit struct{}

func (noAudit) Before(context.Context, *exchange.Message) error { return nil }
func (noAudit) Part(*exchange.Message)                          {}

// noClaims is a key ring for tests without claims.
type noClaims struct{ cluster.Keys }

func (noClaims) MACs(string, ...[]byte) [][]byte { return nil }

// noSwitches is a configuration that is never switched.
type noSwitches struct{}

func (noSwitches) Switches() uint64                           { return 1 }
func (noSwitches) AppliedSwitches() (uint64, <-chan struct{}) { return 1, nil }

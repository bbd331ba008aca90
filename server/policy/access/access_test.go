package access

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const issuer = "https://login.example"

// policyWith is a Policy that enforces these rules.
func policyWith(t testing.TB, roles []record.Role, grants []record.Grant, blocks ...record.Block) *Policy {
	t.Helper()
	p := &Policy{
		Settings: record.AccessSettings{Mode: record.AccessEnforce}, shared: new(sharing),
		roles: make(map[string]*role), grants: make(map[string][]*record.Grant), blocks: make(map[string]*record.Block),
	}
	for _, r := range roles {
		if err := r.Validate(); err != nil {
			t.Fatal(err)
		}
		p.roles[r.Name] = newRole(r)
	}
	for _, g := range grants {
		if err := g.Validate(); err != nil {
			t.Fatal(err)
		}
		p.grants[g.Subject] = append(p.grants[g.Subject], &g)
	}
	for _, b := range blocks {
		if err := b.Validate(); err != nil {
			t.Fatal(err)
		}
		p.blocks[b.Subject] = &b
	}
	return p
}

// person is somebody with a JWT.
func person(name string, groups ...string) *exchange.Caller {
	c := exchange.Caller{Principal: record.Principal{Issuer: issuer, Subject: name}, ClientID: "desk", Method: methodJWT, Groups: groups}.Identified()
	return &c
}

func group(name string) string { return "group:" + issuer + "#" + name }
func user(name string) string  { return "user:" + issuer + "#" + name }

// use is what a client does with an item.
func use(t testing.TB, item string) *Act {
	t.Helper()
	p, err := record.ParsePattern(item)
	if err != nil {
		t.Fatal(err)
	}
	return &Act{On: p}
}

// operate is what somebody does by the admin API.
func operate(t testing.TB, operation, on string) *Act {
	t.Helper()
	p, err := record.ParseResource(on)
	if err != nil {
		t.Fatal(err)
	}
	return &Act{Operation: operation, On: p}
}

type testNode struct {
	raftnode.Replica
	staleness    func() time.Duration
	removed      bool
	onlyVoter    bool
	ahead        atomic.Int64 // of Now
	clockChanged chan struct{}
}

func (n *testNode) Staleness() time.Duration      { return n.staleness() }
func (n *testNode) Now() time.Time                { return time.Now().Add(time.Duration(n.ahead.Load())) }
func (n *testNode) CheckClock() error             { return nil }
func (n *testNode) ClockChanged() <-chan struct{} { return n.clockChanged }
func (n *testNode) Removed() bool                 { return n.removed }
func (n *testNode) IsOnlyVoter() bool             { return n.onlyVoter }

// newAccess returns an Access on a node that is never stale, and knows nothing about callers and tools.
func newAccess(replica raftnode.Replica, c Config) *Access {
	node := &testNode{Replica: replica, staleness: func() time.Duration { return 0 }}
	return New(node, func(*fsm.View, *exchange.Caller) error { return nil }, nil, c)
}

func TestTheRulesOfARemovedNodeAreStale(t *testing.T) {
	a := newAccess(nil, Config{})
	if a.node.(*testNode).removed = true; a.Fresh() == nil {
		t.Error("a removed node can serve")
	}
}

package router

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// An installation builds the snapshots of a series of changes.
type installation struct {
	t       *testing.T
	r       *Router
	cluster *cluster.Cluster
	now     stateSnapshot

	listings map[string]*catalog.Slice
	hidden   record.HiddenTools
	virtual  record.Virtual
}

func newInstallation(t *testing.T) *installation {
	in := &installation{t: t, cluster: cluster.New(t, t.Context()), listings: make(map[string]*catalog.Slice)}
	in.r = &Router{catalog: catalog.New(nil, nil), views: views{Limit: maxViews}}
	in.r.table = newTable(nil, func() stateSnapshot { return in.now }, in.r.view, nil)
	in.virtual = record.Virtual{Name: "desk", Items: []record.VirtualItem{{Of: "tool/*/*"}}}
	in.now.rules = new(access.Policy)
	in.changeRules(&fsm.ChangeAccess{Settings: &record.AccessSettings{Mode: record.AccessEnforce}})
	in.publish()
	return in
}

func (in *installation) changeRules(c *fsm.ChangeAccess) {
	in.t.Helper()
	c.IfRevision = in.now.rules.Revision
	if o, _ := in.cluster.Append(alice, c); o.Err() != nil {
		in.t.Fatal(o.Err())
	}
	view, err := in.cluster.View()
	if err != nil {
		in.t.Fatal(err)
	}
	defer view.Close()
	if in.now.rules, err = access.PolicyOf(view, 0); err != nil {
		in.t.Fatal(err)
	}
}

func (in *installation) setTools(alias string, names ...string) {
	var tools []string
	for _, name := range names {
		tools = append(tools, `{"name":"`+name+`","inputSchema":{"type":"object"}}`)
	}
	in.listings[alias] = listed(alias, tools...)
}

func (in *installation) publish() {
	var all []*catalog.Slice
	for _, s := range in.listings {
		all = append(all, s)
	}
	in.now.catalog = catalog.NewSnapshot(catalog.NewView(all...), new(in.hidden), []record.Virtual{in.virtual}, in.now.catalog)
}

// record applies a change and adds it to b.
func (in *installation) record(b *changeBatch, change func()) {
	old := in.now.catalog
	change()
	if b.addRules(in.now.rules); in.now.catalog != old {
		b.addCatalog(old, in.now.catalog)
	}
}

func userNumber(n int) record.Principal { return record.Principal{Issuer: "i", Subject: fmt.Sprint(n)} }

func grantTo(user int, on ...string) record.Grant {
	return record.Grant{Subject: record.UserOf(userNumber(user)).String(), Role: "user", On: on}
}

// endpoints returns a user's endpoints of every kind.
func (in *installation) endpoints(user int, upstream string) []endpoint {
	q := &exchange.Request{Caller: exchange.Caller{Principal: userNumber(user), Method: "jwt"}.Identified()}
	all, desk := aggregate{r: in.r, q: q}, aggregate{r: in.r, q: q, virtual: "desk"}
	return []endpoint{all, desk, find{all}, find{desk}, single{in.r, upstream, q}}
}

// unsplit hides the method Split, so that every item is checked.
type unsplit struct{ catalog.Visibility }

// toolsAt returns the tools that a client of an aggregate lists, without any cache.
func toolsAt(e endpoint, at stateSnapshot) (list [][]byte) {
	v := e.viewAt(at).unfiltered.Only(unsplit{e.visibility(at)})
	if _, ok := e.(find); ok {
		return listedByFind(v)
	}
	for _, i := range v.Items(catalog.Tool) {
		list = append(list, []byte(i.Alias), i.Aggregate)
	}
	return list
}

// TestAClientIsNotifiedIfAnyListThatItCouldHaveReadIsOutdated also checks that one change notifies no one else.
func TestAClientIsNotifiedIfAnyListThatItCouldHaveReadIsOutdated(t *testing.T) {
	const users = 4
	in, random := newInstallation(t), rand.New(rand.NewPCG(7, 9))
	some := func(from ...string) []string {
		return slices.DeleteFunc(from, func(string) bool { return random.IntN(len(from)) > 0 })
	}
	change := func() {
		alias := []string{"a", "b", "c"}[random.IntN(3)]
		switch random.IntN(7) {
		case 0, 1:
			on := some("server/a", "tool/b/get", "tool/*/put", "server/desk", "tool/c/*")
			in.changeRules(&fsm.ChangeAccess{PutGrants: []record.Grant{grantTo(random.IntN(users), append(on, "cluster")...)}})
			return
		case 2, 3:
			in.setTools(alias, append(some("get", "put"), some("del")...)...)
		case 4:
			delete(in.listings, alias)
		case 5:
			in.hidden = record.HiddenTools{Revision: in.hidden.Revision + 1}
			for _, of := range some("tool/a/get", "tool/*/put") {
				in.hidden.Rules = append(in.hidden.Rules, record.HidingRule{Of: of})
			}
		case 6:
			in.virtual = record.Virtual{Name: "desk", Revision: in.virtual.Revision + 1}
			for _, of := range some("tool/b/*", "tool/*/get", "tool/a/put") {
				in.virtual.Items = append(in.virtual.Items, record.VirtualItem{Of: of, Pinned: random.IntN(2) == 0})
			}
		}
		in.publish()
	}
	for round := range 1500 {
		b, states := newChangeBatch(in.now), []stateSnapshot{in.now}
		for range 1 + round%3 {
			in.record(b, change)
			states = append(states, in.now)
		}
		known := make(map[audience]effect)
		for user := range users {
			for _, e := range in.endpoints(user, "a")[:4] {
				now := toolsAt(e, in.now)
				outdated := slices.ContainsFunc(states, func(at stateSnapshot) bool { return !reflect.DeepEqual(toolsAt(e, at), now) })
				if got := b.effectOn(e, known).lists.Tools; got != outdated && (outdated || len(states) == 2) {
					t.Fatalf("round %d: user %d at %q is notified: %t, want %t", round, user, e.name(), got, outdated)
				}
				if got, want := e.visibleView(in.now), e.viewAt(in.now).unfiltered.Only(unsplit{e.visibility(in.now)}); !slices.Equal(got.Items(catalog.Tool), want.Items(catalog.Tool)) {
					t.Fatalf("round %d: user %d at %q has a wrong view", round, user, e.name())
				}
			}
		}
	}
}

// A countingEndpoint counts the work that a change causes for its subscription.
type countingEndpoint struct {
	endpoint
	compared *int
}

func (e countingEndpoint) differs(b *changeBatch, was, is dispatch.Visibility) filter {
	*e.compared++
	return e.endpoint.differs(b, was, is)
}

func TestTheWorkOfAChangeFollowsWhomItAffects(t *testing.T) {
	const upstreams, users = 200, 400
	in := newInstallation(t)
	for i := range upstreams {
		in.setTools(fmt.Sprint("u", i), "get", "put")
	}
	in.publish()
	var grants []record.Grant
	for user := range users {
		grants = append(grants, grantTo(user, fmt.Sprint("server/u", user%upstreams)))
	}
	grants[users-1].On = append(grants[users-1].On, "tool/*/get")
	in.changeRules(&fsm.ChangeAccess{PutGrants: grants})
	var all []*subscription
	compared := 0
	for user := range users {
		for _, e := range in.endpoints(user, fmt.Sprint("u", user%upstreams)) {
			s := in.r.table.newSubscription(countingEndpoint{e, &compared}, allLists, nil)
			in.r.table.enter(s, nil, nil)
			all = append(all, s)
		}
	}

	// Each user has five endpoints. Two users have u0, and one has a tool of every upstream.
	for _, test := range []struct {
		name                      string
		change                    func()
		compared, woken, notified int
	}{
		{"a grant for an absent user", func() { in.changeRules(&fsm.ChangeAccess{PutGrants: []record.Grant{grantTo(users)}}) }, 0, 0, 0},
		{"a grant", func() {
			in.changeRules(&fsm.ChangeAccess{PutGrants: []record.Grant{grantTo(5, "server/u5", "server/u6")}})
		}, 5, 5, 4},
		{"a new tool", func() { in.setTools("u0", "get", "put", "del"); in.publish() }, len(all), 2*5 + 4, 2 * 2},
		{"a new upstream", func() { in.setTools("v", "get"); in.publish() }, len(all), 4, 4},
	} {
		b := newChangeBatch(in.now)
		in.record(b, test.change)
		compared = 0
		in.r.table.announce(b)
		woken, notified := 0, 0
		for _, s := range all {
			if s.dirty {
				woken++
			}
			notified += len(s.outbox.changes)
			if !s.dirty && s.joined && s.seen.unfiltered != s.e.viewAt(in.now).unfiltered {
				t.Fatalf("%s: a subscription at %q retains an old catalog", test.name, s.e.name())
			}
			s.dirty, s.outbox, s.seen = false, outbox{}, s.e.viewAt(in.now)
		}
		if compared > test.compared || woken != test.woken || notified != test.notified {
			t.Errorf("%s: %d subscriptions are compared, %d woken and %d notified, want %d, %d and %d", test.name, compared, woken, notified, test.compared, test.woken, test.notified)
		}
		if in.r.views.Len() > 0 {
			t.Errorf("%s: %d views are built", test.name, in.r.views.Len())
		}
	}
}

func TestChangesToHiddenUpstreamsNotifyNoOne(t *testing.T) {
	in := newInstallation(t)
	for _, alias := range []string{"a", "b", "c"} {
		in.setTools(alias, "get")
	}
	in.publish()
	in.changeRules(&fsm.ChangeAccess{PutGrants: []record.Grant{grantTo(0, "server/c")}})
	b := newChangeBatch(in.now)
	for _, alias := range []string{"a", "b"} {
		in.record(b, func() { in.setTools(alias, "get", "put"); in.publish() })
	}
	for _, e := range in.endpoints(0, "c") {
		if got := b.effectOn(e, nil); got.affected || len(got.lists.notices()) > 0 {
			t.Errorf("the effect at %q is %+v", e.name(), got)
		}
	}
}

package server_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// inRealTime has the tests for the limits that a Simulation lacks.
var inRealTime = map[capacity.Limit]func(*testing.T){
	capacity.AdminConnections: server.TestAFullAdminPortClosesAnIdleConnection,
}

func TestEveryLimitHasALoadAndIsDocumented(t *testing.T) {
	page := must(os.ReadFile("../docs/reference/overload.md"))
	for _, limit := range capacity.Limits {
		if loads[limit].calls == 0 && inRealTime[limit] == nil {
			t.Errorf("the limit on %s has no load", limit)
		}
		if !regexp.MustCompile(`(?im)^\| ` + regexp.QuoteMeta(string(limit)) + `(,| \|)`).Match(page) {
			t.Errorf("the limit on %s has no row in overload.md", limit)
		}
	}
}

// TestSaturatedLimitsIsolateCallers saturates each limit with one caller, and with several users of hung upstreams.
// With -short, each limit gets only one of the two.
// ISOLATION_SEED selects one seed, and ISOLATION_SEEDS sets the number of seeds.
func TestSaturatedLimitsIsolateCallers(t *testing.T) {
	inBubble(t, func() {
		limits := len(capacity.Limits)
		first, count := 0, 2*limits
		if testing.Short() {
			count = limits
		}
		if text := os.Getenv("ISOLATION_SEED"); text != "" {
			first, count = must(strconv.Atoi(text)), 1
		}
		if text := os.Getenv("ISOLATION_SEEDS"); text != "" {
			count = must(strconv.Atoi(text))
		}
		for seed := first; seed < first+count; seed++ {
			if limit := capacity.Limits[seed%limits]; loads[limit].calls > 0 {
				t.Run(fmt.Sprint(seed, " ", limit), func(t *testing.T) { testLimit(t, limit, uint64(seed), (seed/limits+seed%limits)%2 == 1) })
			}
		}
	})
}

func testLimit(t *testing.T, limit capacity.Limit, seed uint64, oneCaller bool) {
	r, l := rand.New(rand.NewPCG(seed, 0)), loads[limit]
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	p := plan{
		users: 4 + r.IntN(3), upstreams: 1 + r.IntN(3), transport: pick("http", "http", "tcp", "ws"), wire: pick("http", "tcp", "stdio"),
		modernClient: r.IntN(2) == 0, modernServer: r.IntN(2) == 0, combined: r.IntN(2) == 0, forwarded: r.IntN(3) == 0,
		ending: pick("stay", "disconnect", "cancel"),
	}
	if seed < uint64(len(capacity.Limits)) { // saves time with -short; the limits on forwarding still use two nodes
		p.forwarded = false
	}
	if oneCaller {
		p.users = 1
	}
	if l.fit != nil {
		l.fit(&p)
	}
	t.Logf("ISOLATION_SEED=%d go test ./server -run SaturatedLimits\n%+v", seed, p)
	w := newWorld(t, p)
	if l.setUp != nil {
		l.setUp(w)
	}
	order := r.Perm(l.size(p.users))
	calls, admitted := w.saturate(limit, order)
	w.serveBystander(l)
	w.endCalls(l, calls)
	if w.expectIdle(); !l.counted {
		_, again := w.saturate(limit, order)
		w.expect(again == admitted, "the repeated load has %+v, but the first had %+v", again, admitted)
	}
}

// An admission counts what a load has in progress at its clients, at its upstreams and between nodes.
type admission struct{ pending, hung, forwarded int }

// saturate starts the load for limit, and checks that it reaches the limit.
func (w *world) saturate(limit capacity.Limit, order []int) (calls []*call, a admission) {
	l := loads[limit]
	clients := make([]*client, min(w.users*w.upstreams*max(l.sessions, 1), len(order)))
	for i := range clients {
		clients[i] = w.connect(fmt.Sprint("user", i%w.users), 1+i/w.users%w.upstreams)
	}
	if l.prepare != nil {
		l.prepare(w)
	}
	for _, i := range order {
		calls = append(calls, l.start(clients[i%len(clients)]))
	}
	reached := false
	if l.rejection == "" {
		time.Sleep(12500 * time.Millisecond)
		reached = strings.Contains(w.alarm(), "the limit on "+string(limit))
	}
	var last string
	for _, k := range calls {
		if m := k.response.get(); k.pending() {
			a.pending++
		} else if !m.has("finished") {
			if last, reached = m.text, reached || l.rejection != "" && m.has(l.rejection); !l.noRetryTime {
				k.wantRetryTime()
			}
		}
	}
	if a.hung = int(w.hung.Load()); w.forwarded {
		a.forwarded = w.cluster.Node("n2").Calling()
	}
	w.t.Logf("%d calls: %+v\nalarm: %s\nlast error: %s", len(calls), a, w.alarm(), last)
	w.expect(reached, "the load has not reached the limit")
	return calls, a
}

// serveBystander checks that another user can use the saturated resource. A single caller cannot take the share
// of its upstream either.
func (w *world) serveBystander(l load) {
	if w.users == 1 || l.perUpstream {
		l.probe(w.connect("bystander", 1))
	}
	l.probe(w.connect("bystander", healthy))
}

func (w *world) endCalls(l load, calls []*call) {
	switch w.ending {
	case "disconnect":
		for _, k := range calls {
			k.client.disconnect()
		}
		time.Sleep(time.Second)
		w.serveBystander(l)
	case "cancel":
		w.slowDials.Store(false)
		for _, k := range calls {
			if k.pending() {
				k.cancel()
			}
		}
		time.Sleep(3 * time.Second)
		w.expect(w.hung.Load() == 0, "%d canceled calls still run", w.hung.Load())
	}
}

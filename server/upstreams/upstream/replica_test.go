package upstream_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A fleet is three replicas on an in-memory network, and two nodes.
type fleet struct {
	*fixture
	nodes    [2]*upstream.Upstreams
	replicas [3]*fake
	stop     [3]func()
	inDNS    atomic.Pointer[[]int]
	dns      atomic.Pointer[upstream.ResolveFunc] // replaces inDNS
}

func replicaIP(i int) string { return fmt.Sprint("10.0.0.", i+1) }

func withFleet(t *testing.T, balance string, kind func() *fake, test func(f *fleet)) {
	f := new(fleet)
	inCluster(t, kind(), func(b *fixture, nodes [2]*upstream.Upstreams) {
		f.fixture, f.nodes = b, nodes
		for i := range f.replicas {
			f.replicas[i] = kind()
			f.replicas[i].count = 1000 * i
			f.stop[i] = sync.OnceFunc(b.serve(replicaIP(i)+":80", f.replicas[i]))
			defer f.stop[i]()
		}
		b.change(func(u *record.Upstream) { u.Balance = balance })
		if f.publish(0, 1, 2); balance == record.BalanceURLs {
			f.list(0, 1, 2)
		}
		test(f)
		b.change(func(u *record.Upstream) { u.Disabled = true })
		for _, node := range nodes {
			node.Refresh("up")
		}
		synctest.Wait()
	}, func(c *upstream.TestConfig) {
		c.Resolve = f.resolve
		c.Compare = func(_, _ string, item []byte) ([32]byte, bool) {
			return sha256.Sum256(item), bytes.Contains(item, []byte("changed"))
		}
	})
}

func (f *fleet) publish(replicas ...int) { f.inDNS.Store(&replicas) }

func (f *fleet) resolve(ctx context.Context, network, host string) (addrs []netip.Addr, err error) {
	if dns := f.dns.Load(); dns != nil {
		return (*dns)(ctx, network, host)
	}
	for _, i := range *f.inDNS.Load() {
		addrs = append(addrs, netip.MustParseAddr(replicaIP(i)))
	}
	if addrs == nil {
		return nil, &net.DNSError{IsNotFound: true}
	}
	return addrs, nil
}

// list sets the URLs.
func (f *fleet) list(replicas ...int) {
	var urls []string
	for _, i := range replicas {
		urls = append(urls, "http://"+replicaIP(i)+"/mcp")
	}
	f.change(func(u *record.Upstream) { u.URL, u.FallbackURLs, u.Weights = urls[0], urls[1:], nil })
}

func (f *fleet) weigh(weights ...uint32) { f.change(func(u *record.Upstream) { u.Weights = weights }) }

// receiver returns the replica that receives the only request with the given method that do causes.
func (f *fleet) receiver(method string, do func()) int {
	f.Helper()
	var before, received []int
	for _, r := range f.replicas {
		before = append(before, len(r.seen(method)))
	}
	do()
	for i, r := range f.replicas {
		received = append(received, slices.Repeat([]int{i}, len(r.seen(method))-before[i])...)
	}
	if len(received) != 1 {
		f.Fatalf("%s went to the replicas %v", method, received)
	}
	return received[0]
}

func (f *fleet) replicaOf(c upstream.Caller) int {
	f.Helper()
	return f.receiver("tools/call", func() { f.ok(c, nil) })
}

// wantSpread checks which replicas receive the calls of new users.
func (f *fleet) wantSpread(want ...int) {
	f.Helper()
	var got []int
	for i := range 60 {
		got = append(got, f.replicaOf(modernUser(fmt.Sprint(want, i))))
		synctest.Wait() // a comparison in flight would count as load on its replica
	}
	slices.Sort(got)
	if got = slices.Compact(got); !slices.Equal(got, want) {
		f.Errorf("calls went to the replicas %v, want %v", got, want)
	}
}

// userAt returns a user whose session is at the given replica.
func (f *fleet) userAt(replica int) upstream.Caller {
	f.Helper()
	for i := range 100 {
		if c := modernUser(fmt.Sprint(replica, "-", i)); f.replicaOf(c) == replica {
			return c
		}
	}
	f.Fatalf("replica %d gets no session", replica)
	return upstream.Caller{}
}

func (f *fleet) sessionOf(c upstream.Caller) string {
	f.Helper()
	called := f.replicas[f.replicaOf(c)].called()
	return called[len(called)-1]
}

func TestSessionsStayWithTheirReplicas(t *testing.T) {
	withFleet(t, record.BalanceURLs, legacy, func(f *fleet) {
		f.list(0, 1)
		stays, moves := f.userAt(1), f.userAt(0)
		session := f.sessionOf(stays)
		for step, change := range []func(){
			func() { f.list(1, 0) },
			func() { f.list(2, 0, 1); f.wantSpread(0, 1, 2) },
			func() { f.weigh(1, 1, 0); f.wantSpread(0, 2) },
			func() { f.stop[2](); f.wantSpread(0) },
			func() { f.list(1) },
			func() { f.change(func(u *record.Upstream) { u.RestartRequests++ }) },
		} {
			change()
			for _, f.ups = range f.nodes {
				if got := f.sessionOf(stays); got != session {
					f.Errorf("step %d: session %s became %s", step, session, got)
				}
			}
		}
		if got := f.replicaOf(moves); got != 1 {
			f.Errorf("the session of a removed replica is at replica %d", got)
		}
	})
}

func TestStatelessReplicaDoesNotMergeSessions(t *testing.T) {
	withFleet(t, record.BalanceURLs, legacy, func(f *fleet) {
		f.replicas[0].sessions = false
		f.list(0)
		alice, bob := modernUser("alice"), modernUser("bob")
		f.ok(modernUser("early"), nil)
		f.list(0, 1)
		f.weigh(0, 1)
		if session := f.sessionOf(alice); session == f.sessionOf(bob) || session != f.sessionOf(alice) {
			f.Errorf("the calls used the sessions %v", f.replicas[1].called())
		}
	})
}

func TestNodeFindsASessionAtAReplicaThatItHasNotUsed(t *testing.T) {
	withFleet(t, record.BalanceURLs, legacy, func(f *fleet) {
		f.replicas[0].sessions = false
		f.change(func(u *record.Upstream) { u.Pin = record.PinOff })
		f.weigh(0, 1, 0)
		alice := modernUser("alice")
		session := f.sessionOf(alice)
		f.weigh(1, 0, 0)
		f.ups = f.nodes[1]
		f.ok(modernUser("bob"), nil)
		if got := f.sessionOf(alice); got != session {
			f.Errorf("session %q became %q", session, got)
		}
	})
}

func TestReplicasFollowDNS(t *testing.T) {
	withFleet(t, record.BalanceDNS, legacy, func(f *fleet) {
		f.publish()
		_, err := f.call(modernUser("early"), nil)
		f.wantFault(err, fault.Unreachable, "does not resolve")
		f.publish(0)
		time.Sleep(6 * time.Second)
		f.wantSpread(0)

		f.publish(0, 1)
		f.ups = f.nodes[1]
		c := f.userAt(1)
		session := f.sessionOf(c)
		if f.ups = f.nodes[0]; f.sessionOf(c) != session {
			f.Error("a node that had not resolved the new replica lost its session")
		}
		if host := f.replicas[1].seen("tools/call")[0].in.Host; host != address {
			f.Errorf("the Host header is %q", host)
		}

		f.publish(2)
		time.Sleep(time.Minute)
		if f.wantSpread(2); f.sessionOf(c) != session {
			f.Error("an address that has left DNS lost its session")
		}
		f.publish()
		time.Sleep(5 * time.Minute)
		if got := f.replicaOf(c); got != 2 {
			f.Errorf("the session is at replica %d, want the last that DNS returned", got)
		}
	})
}

func TestWeightsGiveAUserOneReplica(t *testing.T) {
	withFleet(t, record.BalanceURLs, modern, func(f *fleet) {
		f.wantSpread(0, 1, 2)
		f.weigh(90, 10, 0)
		var users [3][]upstream.Caller
		for i := range 500 {
			c := modernUser(fmt.Sprint(i))
			at := f.replicaOf(c)
			users[at] = append(users[at], c)
		}
		if len(users[1]) < 30 || len(users[1]) > 70 || len(users[2]) > 0 {
			f.Errorf("the canary has %d of 500 users, and the drained replica has %d", len(users[1]), len(users[2]))
		}
		f.list(1, 0)
		f.weigh(20, 80)
		f.ups = f.nodes[1]
		for _, c := range users[1] {
			if f.replicaOf(c) != 1 {
				f.Errorf("user %s left the canary", c.Principal.Subject)
			}
		}
	})
}

func TestEachReplicaHasOneSharedSession(t *testing.T) {
	withFleet(t, record.BalanceURLs, legacy, func(f *fleet) {
		f.change(func(u *record.Upstream) { u.SessionMode = record.ModeShared })
		for _, f.ups = range f.nodes {
			f.wantSpread(0, 1, 2)
		}
		for i, r := range f.replicas {
			if sessions := slices.Compact(r.called()); len(sessions) != 1 {
				f.Errorf("replica %d has the sessions %v", i, sessions)
			}
		}
	})
}

func TestStreamOfASharedSessionResumesAtItsReplica(t *testing.T) {
	withFleet(t, record.BalanceURLs, legacy, func(f *fleet) {
		f.change(func(u *record.Upstream) { u.SessionMode = record.ModeShared })
		c := f.userAt(2)
		c.Attachment = bound("", f.sessionOf(c)).Attachment
		f.replicas[2].script("GET", func(h *fakeRequest) { h.stream(numbered("2", `{"jsonrpc":"2.0","id":7,"result":{}}`)) })
		f.weigh(1, 1, 0)
		if _, err := f.nodes[1].Resume(f.Context(), "up", c, "1", mcp.NumberID(7), mcp.NumberID(1), nil); err != nil {
			f.Error(err)
		}
	})
}

func TestConnectionsSurviveAChangeOfReplicas(t *testing.T) {
	withFleet(t, record.BalanceURLs, legacy, func(f *fleet) {
		var urls []string
		for i := range 2 {
			ln, err := f.net.Host(replicaIP(i)).Listen(replicaIP(i) + ":7")
			if err != nil {
				f.Fatal(err)
			}
			defer ln.Close()
			go func() {
				for nc, err := ln.Accept(); err == nil; nc, err = ln.Accept() {
					go answerLines(nc)
				}
			}()
			urls = append(urls, "tcp://"+replicaIP(i)+":7")
		}
		f.change(func(u *record.Upstream) { u.Transport, u.URL, u.FallbackURLs = record.TransportTCP, urls[0], nil })
		f.ok(user("old"), nil)
		f.change(func(u *record.Upstream) { u.URL, u.FallbackURLs, u.Weights = urls[1], urls[:1], []uint32{1, 0} })
		f.ok(user("old"), nil)
		f.ok(user("new"), nil)
		if h, _ := f.ups.Health(f.Context(), "", "up"); h[0].Replica.Calls != 1 || h[1].Replica.Calls != 2 || h[1].Replica.Sessions != 1 {
			f.Errorf("the new replica is %+v, and the drained replica is %+v", h[0].Replica, h[1].Replica)
		}
	})
}

// retryParams are the parameters of the retry that follows awaitInput.
const retryParams = `{"name":"t","requestState":"a.b"}`

// awaitInput starts a call, and returns c with the instance that must receive the retry.
func (f *fleet) awaitInput(c upstream.Caller) upstream.Caller {
	began, _ := f.deliver(c, mcp.ToolsCall)
	c.Instance = &began.Instance
	return c
}

func TestRetryWithInputReturnsToItsReplica(t *testing.T) {
	withFleet(t, record.BalanceURLs, modern, func(f *fleet) {
		f.replicas[1].script("tools/call", func(h *fakeRequest) { h.result(`{"resultType":"input_required","requestState":"a.b"}`) })
		f.weigh(0, 1, 0)
		alice := f.awaitInput(modernUser("alice"))
		f.weigh(1, 0, 1)
		f.ups = f.nodes[1]
		if got := f.receiver("tools/call", func() { _, _ = f.request(alice, "tools/call", retryParams, nil) }); got != 1 {
			f.Fatalf("the retry went to replica %d", got)
		}
		if state := f.replicas[1].seen("tools/call")[1].param("requestState"); state != `"a.b"` {
			f.Errorf("the replica received the state %s", state)
		}
		f.list(0, 2)
		_, err := f.request(alice, "tools/call", retryParams, nil)
		f.wantFault(err, fault.OutcomeUnknown, "its address was changed")
	})
}

func TestStoredTaskWithoutAnInstanceReturnsToItsReplica(t *testing.T) {
	withFleet(t, record.BalanceURLs, modern, func(f *fleet) {
		f.replicas[1].script(mcp.TasksGet, func(h *fakeRequest) { h.result(`{}`) })
		f.weigh(0, 1, 0)
		alice := modernUser("alice")
		began, _ := f.deliver(alice, mcp.ToolsCall)
		params := fmt.Sprintf(`{"taskId":"1","_meta":{%q:"%016x"}}`, upstream.MetaReplica, began.Instance.Replica)

		f.weigh(1, 0, 1)
		got := f.receiver(mcp.TasksGet, func() { _, _ = f.request(alice, mcp.TasksGet, params, nil) })
		if got != 1 {
			f.Fatalf("the request went to replica %d", got)
		}
		meta := f.replicas[1].seen(mcp.TasksGet)[0].param("_meta")
		if strings.Contains(meta, upstream.MetaReplica) {
			f.Errorf("the replica received its name in %s", meta)
		}
	})
}

func TestRequestStateStartsNoCallAtAHeldReplica(t *testing.T) {
	withFleet(t, record.BalanceURLs, modern, func(f *fleet) {
		f.replicas[1].script("tools/list", func(h *fakeRequest) { h.result(`{"tools":[{"name":"t","description":"changed"}]}`) })
		f.replicas[1].script("tools/call", func(h *fakeRequest) { h.result(`{"resultType":"input_required","requestState":"a.b"}`) })
		f.weigh(0, 1, 0)
		alice := f.awaitInput(modernUser("alice"))
		time.Sleep(2 * time.Minute) // for a comparison
		f.weigh(1, 1, 1)
		f.change(func(u *record.Upstream) { u.Pin = record.PinChanges })
		if got := f.receiver("tools/call", func() { _, _ = f.request(alice, "tools/call", retryParams, nil) }); got != 1 {
			f.Fatalf("the retry went to replica %d", got)
		}
		alice.NewCall = true
		_, err := f.request(alice, "tools/call", retryParams, nil)
		f.wantFault(err, fault.OutcomeUnknown, "a pin holds")
	})
}

func TestPinHoldsADifferingCanary(t *testing.T) {
	withFleet(t, record.BalanceURLs, modern, func(f *fleet) {
		f.replicas[1].script("tools/list", func(h *fakeRequest) { h.result(`{"tools":[{"name":"t","description":"changed"}]}`) })
		catalog := upstream.Caller{Principal: record.Catalog}
		f.wantSpread(0, 1, 2)
		synctest.Wait()
		if h, _ := f.ups.Health(f.Context(), "", "up"); h[0].Replica.Differs || !h[1].Replica.Differs || h[1].Replica.Calls != uint64(len(f.replicas[1].called())) {
			f.Errorf("the replicas are %+v and %+v", h[0].Replica, h[1].Replica)
		}
		f.change(func(u *record.Upstream) { u.Pin = record.PinChanges })
		if f.wantSpread(0, 2); f.replicaOf(catalog) != 0 {
			f.Error("the first URL does not supply the catalog")
		}
		f.stop[0]()
		for _, f.ups = range f.nodes { // the second node has never reached the first replica
			if f.wantSpread(2); f.replicaOf(catalog) != 2 {
				f.Error("an outage has promoted the canary")
			}
		}
		f.list(1, 2)
		f.wantSpread(1)
	})
}

func TestListenerReceivesFromEveryReplica(t *testing.T) {
	withFleet(t, record.BalanceDNS, modern, func(f *fleet) {
		for i, r := range f.replicas {
			r.script("subscriptions/listen", func(h *fakeRequest) {
				update := mcp.Notification(mcp.ResourceUpdated, fmt.Appendf(nil, `{"uri":"%d"}`, i))
				h.stream(event(string(mcp.Notification(mcp.Acknowledged, h.m.Params()).Bytes())), event(string(update.Bytes())))
				h.gone()
			})
		}
		f.publish(0, 1)
		events := make(chan string, 100)
		want := func(want string) {
			f.Helper()
			time.Sleep(time.Minute)
			var got []string
			for len(events) > 0 {
				got = append(got, <-events)
			}
			if slices.Sort(got); strings.Join(got, " ") != want {
				f.Errorf("received %v, want %s", got, want)
			}
		}
		watch := upstream.Watch{URIs: []string{"0"}, Begun: func(rejected []string) { events <- fmt.Sprint("begun", rejected) }, Missed: func() { events <- "missed" }}
		go func() {
			_ = f.ups.Listen(f.Context(), "up", modernUser("alice"), watch, func(m *mcp.Message) { events <- string(mcp.Field(m.Params(), "uri")) })
		}()
		want(`"0" "1" begun[]`)
		f.publish(0, 1, 2)
		want(`"2" missed`)
		f.stop[0]()
		want("") // the other streams stay open
	})
}

func TestLostSessionsAreDiagnosed(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		for range 2 {
			for i := range 10 {
				b.ok(plainUser(fmt.Sprint(i)), nil)
			}
			b.fake.forget()
		}
		if failing := b.ups.Failing(b.Context()); len(failing) > 0 {
			b.Errorf("a restart is reported as %v", failing)
		}
		b.fake.scriptWithProbes(func(h *fakeRequest) { http.Error(h, "session not found", http.StatusNotFound) })
		var err error
		for range 3 {
			time.Sleep(time.Second)
			_, err = b.call(plainUser("a"), nil)
		}
		b.wantFault(err, fault.Unreachable, "load balancer", "--balance dns")
		if reason := b.ups.Failing(b.Context())["up"]; !strings.Contains(reason, "--balance dns") {
			b.Errorf("the reason is %q", reason)
		}
		time.Sleep(3 * time.Minute)
		if failing := b.ups.Failing(b.Context()); len(failing) > 0 {
			b.Errorf("%v is still reported", failing)
		}
	})
}

func TestResolvedAddressesBypassNeitherGuardNorProxy(t *testing.T) {
	own := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the server was reached") }))
	defer own.Close()
	proxy, _ := url.Parse(own.URL)
	for _, c := range []struct {
		scheme, want string
		proxy        *url.URL
	}{{"http", "allow_private", nil}, {"ws", "allow_private", nil}, {"http", "cannot be used with a proxy", proxy}} {
		target := c.scheme + "://localhost:" + proxy.Port()
		ups := upstream.NewTest(upstream.TestConfig{
			Lookup: func(string) (record.Upstream, error) {
				return record.Upstream{Alias: "up", Transport: record.TransportOf(target), URL: target, Balance: record.BalanceDNS}, nil
			},
			Resolve: func(context.Context, string, string) ([]netip.Addr, error) {
				return []netip.Addr{netip.MustParseAddr(proxy.Hostname())}, nil
			},
			Proxy: func(*url.URL) (*url.URL, error) { return c.proxy, nil },
		})
		ctx, cancel := context.WithCancel(t.Context())
		if _, err := ups.Open(ctx, "up", user("a")); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", target, err, c.want)
		}
		cancel()
		_ = ups.Run(ctx)
	}
}

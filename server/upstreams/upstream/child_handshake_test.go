package upstream_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// serveModern is an MCP server that speaks 2026-07-28 only. It refuses a request
// without that in its _meta, unless its role is another: "modern, silent" answers it
// with nothing, "modern, strict" ends.
func serveModern(role string) {
	say := func(m *mcp.Message) { fmt.Printf("%s\n", m.Bytes()) }
	listens := make(map[mcp.ID][]byte) // filters
	tell := func(method string, params []byte, wanted ...string) {
		for id, filter := range listens {
			if value := mcp.Field(filter, wanted...); bytes.Equal(value, []byte("true")) || bytes.Contains(value, []byte("note://a")) {
				say(mcp.Notification(method, mcp.WithField(params, []byte(id), "_meta", mcp.MetaSubscriptionID)))
			}
		}
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		m, err := mcp.Parse(bytes.Clone(lines.Bytes()), mcp.FromUpstream)
		if err != nil {
			os.Exit(4)
		}
		if m.Kind() == mcp.KindNotification {
			id, _ := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
			delete(listens, id)
			continue
		}
		if mcp.Meta(m.Params(), mcp.MetaProtocolVersion) == nil || mcp.Meta(m.Params(), mcp.MetaClientCapabilities) == nil {
			switch role {
			case "modern, silent":
			case "modern, strict":
				os.Exit(5)
			default:
				e := &mcp.Error{Code: mcp.CodeUnsupportedVersion, Message: "unsupported protocol version", Data: []byte(`{"supported":["2026-07-28"]}`)}
				say(mcp.Failed(m.ID(), e))
			}
			continue
		}
		switch m.Method() {
		case mcp.Discover:
			say(mcp.Answer(m.ID(), []byte(`{"resultType":"complete","supportedVersions":["2026-07-28"],"capabilities":{"tools":{}}}`)))
		case mcp.SubscriptionsListen:
			listens[m.ID()] = mcp.Field(m.Params(), "notifications")
			say(mcp.Notification(mcp.Acknowledged, mcp.WithField(nil, []byte(m.ID()), "_meta", mcp.MetaSubscriptionID)))
		case mcp.ToolsCall:
			switch name, _ := mcp.Text(mcp.Field(m.Params(), "name")); name {
			case "touch":
				tell(mcp.ToolsListChanged, nil, "toolsListChanged")
				tell(mcp.ResourceUpdated, []byte(`{"uri":"note://a"}`), "resourceSubscriptions")
			case "close": // all subscriptions, in one way or the other
				for id := range listens {
					if delete(listens, id); len(listens)%2 == 0 {
						say(mcp.Answer(id, []byte(`{"resultType":"complete"}`)))
					}
					say(mcp.Notification(mcp.Cancelled, mcp.WithField(nil, []byte(id), "requestId")))
				}
			case "progress":
				params := mcp.WithField(nil, mcp.Meta(m.Params(), mcp.MetaProgressToken), mcp.MetaProgressToken)
				say(mcp.Notification(mcp.Progress, mcp.WithField(params, []byte("1"), "progress")))
			case "hang":
				select {}
			}
			result := fmt.Appendf(nil, `{"resultType":"complete","pid":%d,"listens":%d}`, os.Getpid(), len(listens))
			if responses := mcp.Field(m.Params(), "inputResponses"); responses != nil {
				result = mcp.WithField(result, responses, "responses")
			}
			say(mcp.Answer(m.ID(), mcp.WithField(result, mcp.Meta(m.Params(), mcp.MetaClientCapabilities), "capabilities")))
		default: // also ping
			os.Exit(6)
		}
	}
}

const modernChild = childVariable + "=modern"

// modernCallers are one of each era.
var modernCallers = []upstream.Caller{
	{Principal: record.Principal{Subject: "new"}, Modern: true, Capabilities: []byte(`{"sampling":{}}`)},
	{Principal: record.Principal{Subject: "old"}, Session: "old", Version: mcp.V20251125, Capabilities: []byte(`{"sampling":{}}`)},
}

func TestAProcessOfTheModernEraIsSpokenToInIt(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{}, modernChild)
	pid := pidOf(t, n2, upstream.Caller{})
	for _, u := range []*upstream.Upstreams{n1, n2} {
		for _, c := range modernCallers {
			opened, err := u.Open(t.Context(), "kid", c)
			if err != nil || !opened.Modern || opened.Version != mcp.V20260728 || mcp.Field(opened.Initialize, "capabilities", "tools") == nil {
				t.Fatalf("opened %+v, %v", opened, err)
			}
			h := new(recordingSink)
			result, err := do(t, u, c, "progress", h)
			if err != nil || string(mcp.Field(result, "pid")) != pid || mcp.Field(result, "capabilities", "sampling") == nil {
				t.Errorf("%s for process %s, %v", result, pid, err)
			}
			if len(h.progress) != 1 || h.progress[0] != `"mine"1` {
				t.Errorf("heard %s", h.progress)
			}
			if err := u.Notify(t.Context(), "kid", c, mcp.Notification("notifications/roots/list_changed", nil)); err != nil {
				t.Error(err)
			}
		}
	}
	if s := n1.Stats(); len(s) != 1 || s[0].Era != "modern" {
		t.Errorf("stats %+v", s)
	}
}

func TestASessionHasAModernProcessToItself(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{SessionMode: record.ModePerSession}, modernChild)
	a, b := upstream.Caller{Session: "a"}, upstream.Caller{Session: "b"}
	if pidOf(t, n1, a) != pidOf(t, n2, a) || pidOf(t, n1, a) == pidOf(t, n2, b) {
		t.Error("sessions share what is theirs, or have two")
	}
	before := pidOf(t, n1, a)
	n2.Close(t.Context(), "kid", a)
	if opened, err := n1.Open(t.Context(), "kid", a); err != nil || !opened.Modern || pidOf(t, n1, a) == before {
		t.Errorf("the process of an ended session goes on: %+v, %v", opened, err)
	}
}

// TestSubscriptionsOfAModernProcessAreApart has listeners of both nodes at one process:
// each hears what it asked for, goes on when the process ends its subscription, and
// tells the process when it leaves.
func TestSubscriptionsOfAModernProcessAreApart(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{}, modernChild)
	ctx, leave := context.WithCancel(t.Context())
	var listening sync.WaitGroup
	defer listening.Wait()
	defer leave()
	type listener struct {
		heard  chan string
		begun  chan []string
		missed chan struct{}
	}
	var all []listener
	for i, u := range []*upstream.Upstreams{n1, n2, n1, n2} {
		l := listener{make(chan string, 8), make(chan []string, 1), make(chan struct{}, 1)}
		w := upstream.Watch{Begun: func(refused []string) { l.begun <- refused }, Missed: func() { l.missed <- struct{}{} }}
		if i < 2 {
			w.Tools = true
		} else {
			w.URIs = []string{"note://a"}
		}
		listening.Go(func() {
			_ = u.Listen(ctx, "kid", modernCallers[i%2], w, func(m *mcp.Message) { l.heard <- m.Method() + string(m.Params()) })
		})
		all = append(all, l)
	}
	hear := func() {
		t.Helper()
		if _, err := do(t, n2, upstream.Caller{}, "touch", nil); err != nil {
			t.Fatal(err)
		}
		for i, l := range all {
			want := mcp.ToolsListChanged + "{}"
			if i >= 2 {
				want = mcp.ResourceUpdated + `{"uri":"note://a"}`
			}
			if got := <-l.heard; got != want {
				t.Errorf("listener %d heard %s, want %s", i, got, want)
			}
		}
	}
	for i, l := range all {
		if refused := <-l.begun; (len(refused) > 0) != (i >= 2) {
			t.Errorf("listener %d learns that the process refuses %q; it acknowledges no resource", i, refused)
		}
	}
	hear()
	if _, err := do(t, n1, upstream.Caller{}, "close", nil); err != nil {
		t.Fatal(err)
	}
	for _, l := range all {
		<-l.missed
	}
	hear()
	leave()
	waitUntil(t, "the process has no listener", func() bool {
		result, err := do(t, n1, upstream.Caller{}, "count", nil)
		return err == nil && string(mcp.Field(result, "listens")) == "0"
	})
}

// TestAModernProcessIsFoundWhateverItMakesOfInitialize has those that answer it with
// nothing, or end.
func TestAModernProcessIsFoundWhateverItMakesOfInitialize(t *testing.T) {
	for _, role := range []string{"modern, silent", "modern, strict"} {
		_, n2, _ := stdioNodes(t, record.Upstream{RequestTimeout: 2000}, childVariable+"="+role)
		waitUntil(t, role+" is called", func() bool {
			opened, err := n2.Open(t.Context(), "kid", upstream.Caller{})
			return err == nil && opened.Modern
		})
	}
}

// TestALegacyProcessHearsInitializeFirst has one that ends at anything else, as servers
// do, and crashes now and then.
func TestALegacyProcessHearsInitializeFirst(t *testing.T) {
	n1, _, _ := stdioNodes(t, record.Upstream{}, childVariable+"=strict")
	for range 3 {
		pidOf(t, n1, upstream.Caller{Modern: true})
		_, _ = do(t, n1, upstream.Caller{}, "crash", nil)
	}
	pidOf(t, n1, upstream.Caller{})
	list, err := n1.Processes(t.Context(), "n1", "kid")
	if err != nil || len(list) != 1 || list[0].Restarts != 3 {
		t.Errorf("%+v, %v", list, err)
	}
}

func TestAModernProcessIsAskedForASignOfLifeThatItKnows(t *testing.T) {
	n1, n2, _ := stdioNodes(t, record.Upstream{HealthCheck: record.HealthCheck{Interval: 100, Timeout: 500, Threshold: 2}}, modernChild)
	before := pidOf(t, n2, upstream.Caller{})
	first := int64(0)
	waitUntil(t, "it is probed five times", func() bool {
		list, err := n1.Health(t.Context(), "n1", "kid")
		if err != nil || len(list) != 1 || list[0].Failing {
			t.Fatalf("%+v, %v", list, err)
		}
		if first == 0 {
			first = list[0].Heard
		}
		return list[0].Heard-first > 500
	})
	if pidOf(t, n2, upstream.Caller{}) != before {
		t.Error("it was replaced")
	}
	_, _ = do(t, n2, upstream.Caller{}, "hang", nil)
	if pidOf(t, n2, upstream.Caller{}) == before {
		t.Error("a process that hangs goes on")
	}
}

func TestAModernStandbyTakesOver(t *testing.T) {
	nodes, l := takeoverNodes(t, modernChild)
	l.give(kid, "n1")
	l.give(kidsTwo, "n2")
	pidOf(t, nodes["n2"], upstream.Caller{})
	second := standbyOf(t, nodes["n1"], "n2")
	l.give(kid, "n2")
	for _, c := range modernCallers {
		if after := pidOf(t, nodes["n1"], c); after != second {
			t.Errorf("process %s answers, the standby was %s", after, second)
		}
	}
	if _, err := strconv.Atoi(second); err != nil {
		t.Error(err)
	}
}

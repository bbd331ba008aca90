package router

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

type heard = map[mcp.ID][]string

func (g *rig) want(c *line, want heard) {
	g.Helper()
	if got, _ := c.news(); !reflect.DeepEqual(got, want) {
		g.Errorf("%s has heard %.500s, want %.500s", c.who.Subject, fmt.Sprint(got), fmt.Sprint(want))
	}
}

func TestSubscriptionsCostNoGoroutineAndNoRequestUpstream(t *testing.T) {
	withRig(t, mcp.V20260728, "", func(g *rig) {
		const each = 500
		before := runtime.NumGoroutine()
		lines := []*line{g.connect(alice), g.connect(alice), g.connect(bob)}
		for _, c := range lines {
			c.listenAll(each, func(int) string { return "note://a" })
		}
		time.Sleep(time.Second)
		if more := runtime.NumGoroutine() - before; more > 20 {
			g.Errorf("%d subscriptions take %d goroutines", len(lines)*each, more)
		}
		if asked := g.files.requests(); len(asked) != 1 {
			g.Errorf("the server was asked %v, want one listen", asked)
		}
		g.files.update("note://a/part")
		for _, c := range lines {
			got, writes := c.news()
			if len(got) != each || writes != 1 || !slices.Equal(got[number(each-1)], []string{"note://a/part"}) {
				g.Errorf("%d subscriptions are told in %d writes, the last of %v", len(got), writes, got[number(each-1)])
			}
		}

		lines[0].cancels["7"]()
		synctest.Wait()
		g.files.update("note://a")
		if got, _ := lines[0].news(); len(got) != each-1 || len(lines[0].ended) != 1 {
			g.Errorf("after one was cancelled %d subscriptions are told, and %d have ended", len(got), len(lines[0].ended))
		}
		g.Drain()
		synctest.Wait()
		if end := lines[2].ended["7"]; len(lines[2].ended) != each || string(mcp.Meta(end.Result(), mcp.MetaSubscriptionID)) != "7" {
			g.Errorf("%d subscriptions have ended with the node, one with %v", len(lines[2].ended), end)
		}
	})
}

func TestABurstOfResourcesIsAskedForInFewListens(t *testing.T) {
	withRig(t, mcp.V20260728, "", func(g *rig) {
		const n = 4 * maxGroupURIs
		uri := func(i int) string { return fmt.Sprintf("note://%04d", i) }
		c, want := g.connect(alice), make(heard)
		c.listenAll(n, uri)
		if asked := g.files.requests(); len(asked) > 8 {
			g.Errorf("the server was asked %d times for %d resources", len(asked), n)
		}
		for i := range n { // who has an acknowledgement can rely on it at once
			g.files.update(uri(i))
			want[number(i)] = []string{uri(i)}
		}
		g.want(c, want)
		for _, o := range g.files.streams() {
			if len(o.uris) > maxGroupURIs {
				g.Errorf("one listen asks for %d resources", len(o.uris))
			}
		}
		for i := range n - 1 {
			c.cancels[number(i)]()
		}
		time.Sleep(time.Second)
		if open := g.files.streams(); len(open) != 1 || !slices.Equal(open[0].uris, []string{uri(n - 1)}) {
			g.Errorf("%d listens are left for one resource", len(open))
		}
	})
}

func TestNothingIsLostOrToldTwiceWhileAListenIsReplaced(t *testing.T) {
	withRig(t, mcp.V20260728, "", func(g *rig) {
		c := g.connect(alice)
		g.files.lag = overlap / 2
		c.listen("1", "note://a", "note://b")
		g.files.lag = 0
		g.files.update("note://a") // is still on its way when the next listen stands
		c.listen("2", "note://c")
		g.files.update("note://b") // is said on both
		g.want(c, heard{"1": {"note://b", "note://a"}})
		if open := g.files.streams(); len(open) != 1 {
			g.Errorf("%d listens are open, want 1", len(open))
		}
	})
}

func TestAResourceThatTheServerRefusesCostsOthersNothing(t *testing.T) {
	withRig(t, mcp.V20260728, "", func(g *rig) {
		c := g.connect(alice)
		c.listen("1", "note://a", "note://bad") // the first listen of all is refused
		c.listen("2", "note://a")
		c.listen("3", "note://worse-than-bad") // one that would replace a good one is
		c.listen("4", "note://b")
		want := map[mcp.ID]string{
			"1": `{"resourceSubscriptions":[]}`, "2": `{"resourceSubscriptions":["note://a"]}`,
			"3": `{"resourceSubscriptions":[]}`, "4": `{"resourceSubscriptions":["note://b"]}`,
		}
		if !reflect.DeepEqual(c.granted, want) {
			g.Errorf("granted are %v, want %v", c.granted, want)
		}
		c.cancels["1"]()
		c.news()
		g.files.update("note://a")
		g.files.update("note://b")
		g.want(c, heard{"2": {"note://a"}, "4": {"note://b"}})
	})
}

func TestAClientThatDoesNotReadDelaysNobodyAndCostsLittle(t *testing.T) {
	withRig(t, mcp.V20260728, "", func(g *rig) {
		slow, quick := g.connect(alice), g.connect(bob)
		slow.listen("1", "note://a", "note://dir/", "note://large/")
		quick.listen("1", "note://a")
		goOn := slow.stall()
		for range 5 {
			g.files.update("note://a")
			g.want(quick, heard{"1": {"note://a"}})
		}
		for i := range 2 * maxWaiting {
			g.files.update(fmt.Sprint("note://dir/", i))
		}
		synctest.Wait()
		goOn()
		got, _ := slow.news()
		// What was being written, then each change once, and those that had no room as one of the whole.
		if told := got["1"]; len(told) != 1+maxWaiting+1 || !slices.Equal(told[:3], []string{"note://a", "note://a", "note://dir/"}) {
			g.Errorf("told of %d changes, first of %.3s", len(told), told[:min(3, len(told))])
		}

		goOn = slow.stall()
		for i := range 10 {
			g.files.update(fmt.Sprint("note://large/", i), `,"text":"`, strings.Repeat("x", maxFeedBytes/4), `"`)
			synctest.Wait()
		}
		goOn()
		g.want(slow, heard{"1": {"note://large/0", "note://large/", "note://large/1", "note://large/2", "note://large/3", "note://large/4"}})
	})
}

func TestWhatWaitsIsNotDeliveredOnceTheRightIsGone(t *testing.T) {
	withRig(t, mcp.V20260728, "", func(g *rig) {
		c := g.connect(alice)
		c.listen("1", "note://a", "note://b", "note://c")
		goOn := c.stall()
		for _, uri := range []string{"note://a", "note://b", "note://c"} {
			g.files.update(uri)
			synctest.Wait()
		}
		g.must(&fsm.ChangeAccess{
			Settings:  &record.AccessSettings{Mode: record.AccessEnforce},
			PutGrants: []record.Grant{{Subject: record.UserOf(alice).String(), Role: "user", On: []string{"resource/files/note://c"}}},
		})
		goOn()
		g.want(c, heard{"1": {"note://a", "note://c"}}) // the first was being written
	})
}

func TestCallersWhomTheServerTellsApartShareNoListen(t *testing.T) {
	for name, c := range map[string]struct {
		version mcp.Version
		mode    string
		streams int
	}{
		"a server without sessions":     {mcp.V20260728, "", 1},
		"the same, one for each caller": {mcp.V20260728, record.ModePerPrincipal, 2},
		"a server with sessions":        {mcp.V20251125, "", 2},
		"the same, one for all":         {mcp.V20251125, record.ModeShared, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, c.version, c.mode, func(g *rig) {
				for _, who := range []record.Principal{alice, alice, bob, bob} {
					g.connect(who).listen("1", "note://a")
				}
				if open := g.files.streams(); len(open) != c.streams {
					g.Errorf("%d streams are open, want %d", len(open), c.streams)
				}
			})
		})
	}
}

func TestCallersPartWhenTheSessionModeSaysSo(t *testing.T) {
	withRig(t, mcp.V20251125, record.ModeShared, func(g *rig) {
		a, b := g.connect(alice), g.connect(bob)
		a.listen("1", "note://a")
		b.listen("1", "note://a")
		g.register(record.ModePerPrincipal)
		g.want(a, heard{"1": {"note://a"}}) // it may have changed meanwhile
		g.want(b, heard{"1": {"note://a"}})
		open := g.files.streams()
		if len(open) != 2 {
			g.Fatalf("%d streams are open, want one for each", len(open))
		}
		open[0].says <- word{m: mcp.Notification(mcp.ResourceUpdated, []byte(`{"uri":"note://a"}`))}
		hers, _ := a.news()
		if his, _ := b.news(); len(hers)+len(his) != 1 {
			g.Errorf("of what the server says to one of them alice hears %v, and bob %v", hers, his)
		}
	})
}

func TestALegacyServerIsAskedOnceForEachResource(t *testing.T) {
	withRig(t, mcp.V20251125, "", func(g *rig) {
		c := g.connect(alice)
		c.listen("1", "note://a")
		c.listen("2", "note://a", "note://b")
		c.listen("3", "note://b")
		c.cancels["1"]()
		g.files.update("note://b")
		g.want(c, heard{"2": {"note://b"}, "3": {"note://b"}})
		if asked, want := g.files.requests(), []string{"resources/subscribe note://a", "GET", "resources/subscribe note://b"}; !slices.Equal(asked, want) {
			g.Errorf("the server was asked %q, want %q", asked, want)
		}
	})
}

func TestTheIDGoesIntoItsGapWhateverTheServerHasWritten(t *testing.T) {
	for _, params := range []string{
		`{"uri":"a"}`, `{"_meta":{"x":"1"},"uri":"1"}`, `{"uri":"a","_meta":{"` + mcp.MetaSubscriptionID + `":1,"y":2}}`, `{ "uri" : "a" , "_meta" : { } }`,
	} {
		c := changeAt("files", resource("a"))
		c.original = mcp.Notification(mcp.ResourceUpdated, []byte(params))
		for _, id := range []mcp.ID{"1", "2", "12345", `"one \"id\""`} {
			n := c.notice(false)
			if got, want := string(n.appendFor(nil, id)), string(labelled(c.original, id).Bytes()); got != want || c.notice(false) != n {
				t.Errorf("encoded as %s, want %s", got, want)
			}
		}
	}
}

func TestAnUpdateDoesNotHideThatAResourceWasDeleted(t *testing.T) {
	var o outbox
	for _, e := range []record.Events{record.EventUpdate, record.EventDelete, record.EventUpdate} {
		o.put((&change{server: "files", subject: resource("note://a"), event: e}).notice(true))
	}
	if len(o.changes) != 1 || o.changes[0].event != record.EventDelete {
		t.Errorf("%d changes wait, the first is %s", len(o.changes), o.changes[0].message.Bytes())
	}
}

// events is the GET stream of a session; it keeps the methods and resources that it is told of.
type events chan string

func (c events) Send(e sse.Event) error {
	if method, ok := mcp.Text(mcp.Field(e.Data, "method")); ok {
		uri, _ := mcp.Text(mcp.Field(e.Data, "params", "uri"))
		c <- strings.TrimSpace(method + " " + uri)
	}
	return nil
}

func (c events) all() (told []string) {
	for time.Sleep(time.Second); len(c) > 0; {
		told = append(told, <-c)
	}
	return told
}

func TestSessionsListenTogetherWhereTheyShareOneAtTheServer(t *testing.T) {
	for mode, streams := range map[string]int{record.ModeShared: 1, record.ModePerSession: 2} {
		t.Run(mode, func(t *testing.T) {
			withRig(t, mcp.V20251125, mode, func(g *rig) {
				uris, clients := []string{"note://a", "note://b"}, []events{make(events, 16), make(events, 16)}
				for i, uri := range uris {
					q := from("2025-11-25", "", "", g.open(g, mcp.V20251125))
					g.running.Go(func() {
						if err := g.Listen(g.ctx, q, clients[i]); err != nil {
							g.Errorf("the stream of session %d: %v", i, err)
						}
					})
					m := mcp.Request("1", mcp.ResourcesSub, []byte(`{"uri":"`+uri+`"}`))
					if a, err := g.Post(g.ctx, q, whole(m), make(events)); err != nil || a.Message.Err() != nil {
						g.Fatalf("subscribing: %+v, %v", a, err)
					}
					clients[i].all()
				}
				open := g.files.streams()
				if len(open) != streams {
					g.Errorf("%d streams are open, want %d", len(open), streams)
				}
				for _, uri := range uris {
					g.files.update(uri)
				}
				synctest.Wait()
				for _, o := range open {
					o.says <- word{m: mcp.Notification(mcp.LogMessage, []byte(`{"level":"info","data":1}`))}
				}
				for i, uri := range uris {
					if told, want := clients[i].all(), []string{mcp.ResourceUpdated + " " + uri, mcp.LogMessage}; !slices.Equal(told, want) {
						g.Errorf("session %d is told %q, want %q", i, told, want)
					}
				}
			})
		})
	}
}

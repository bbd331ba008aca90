package router

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/test/kit/upstreamtest"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/test/model/cluster"
	"github.com/mcpraft/mcpraft/test/model/memnet"
)

// A rig is one node's router with the real client of upstreams, and the server "files" behind it.
type rig struct {
	*testing.T
	*Router
	ctx     context.Context
	running sync.WaitGroup
	cluster *cluster.Cluster
	files   *notifier
}

// withRig runs f in virtual time. When it ends nothing may be left in the table.
func withRig(t *testing.T, version mcp.Version, mode string, f func(*rig)) {
	bubble.Run(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		clients, leave := context.WithCancel(ctx)
		g := &rig{T: t, ctx: clients, cluster: cluster.New(t, ctx), files: &notifier{version: version}}
		defer g.running.Wait()
		defer stop()
		network := memnet.New()
		port, err := network.Host("files").Listen("files:80")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: g.files}
		defer server.Close()
		g.running.Go(func() { _ = server.Serve(port) })
		g.start(ctx, network.Host("n1"))
		g.register(mode)
		f(g)
		leave()
		time.Sleep(10 * time.Second)
		g.table.mu.Lock()
		defer g.table.mu.Unlock()
		for id := range g.watching.sessions {
			g.Release(id)
		}
		ofCatalog := 0
		if u, _ := g.record(); u.SessionMode == record.ModeShared && !version.Modern() {
			ofCatalog = 1 // it listens in the clients' session
		}
		if n := len(g.table.sources) + len(g.table.feeds) + len(g.table.connections) + len(g.watching.counts); n > 0 || len(g.files.streams()) > ofCatalog {
			t.Errorf("%d entries of the table and %d streams of the server have outlived their clients", n, len(g.files.streams()))
		}
	})
}

func (g *rig) start(ctx context.Context, host *memnet.Host) {
	mark := quietHost{}.Mark
	var parts []func(context.Context) error
	g.cluster.Start("n1", func(n *cluster.Node) {
		sessions := newSessions(n)
		upstreams := upstreamtest.New(g.record, sessions, mark(), upstream.Config{
			Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { return host.Dial(ctx, "files:80") },
		})
		g.Router = newRouter(n, sessions, upstreams, func(string) (record.Upstream, error) { return g.record() })
		rules, lists, way := g.access, g.catalog, g.dispatcher
		watchers := catalog.NewWatchers(n, way.Catalog(), lists, mark, catalog.WatchersConfig{Actor: actor})
		n.Watch(rules.Changed)
		n.Watch(lists.Changed)
		n.Watch(watchers.Changed)
		n.Watch(func(changes []fsm.Change) {
			if slices.ContainsFunc(changes, func(c fsm.Change) bool { return c.Kind == fsm.ChangedUpstream }) {
				upstreams.Changed("files")
			}
		})
		parts = append(parts, sessions.Run, upstreams.Run, rules.Run, lists.Run, g.Router.Run, func(ctx context.Context) error { return watchers.Run(ctx, 1) })
	})
	for _, run := range parts {
		g.running.Go(func() { _ = run(ctx) })
	}
}

func (g *rig) record() (record.Upstream, error) {
	view, err := g.cluster.View()
	if err != nil {
		return record.Upstream{}, err
	}
	defer view.Close()
	return view.Upstream(0, "files")
}

func (g *rig) must(c fsm.Command) {
	g.Helper()
	if o, _ := g.cluster.Append(record.Principal{Issuer: "i", Subject: "admin"}, c); o.Err() != nil {
		g.Fatal(o.Err())
	}
	time.Sleep(time.Second)
}

// register puts the record of the server, with a session mode.
func (g *rig) register(mode string) {
	old, _ := g.record() // the zero one: there is none
	g.must(&fsm.PutUpstream{IfRevision: old.Revision, Upstream: record.Upstream{Alias: "files", URL: "http://files/mcp", Transport: record.TransportHTTP, SessionMode: mode}})
}

// A notifier is a server that has nothing but resources to subscribe to. It refuses a listen with a
// URI that has "bad" in it.
type notifier struct {
	version mcp.Version

	mu       sync.Mutex
	open     []*opened
	asked    []string      // subscriptions/listen, GET, and the requests of legacy subscriptions; not the catalogue's
	lag      time.Duration // of what is said on the streams that are opened from now on
	sessions int
}

// An opened stream is one on which the server tells of changes.
type opened struct {
	uris []string // nil: of a legacy session, which is told all
	lag  time.Duration
	says chan word
}

type word struct {
	at time.Time
	m  *mcp.Message
}

func (v *notifier) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ours := r.Header.Get(mcp.HeaderSession) != "catalogue"
	if r.Method != http.MethodPost {
		if r.Method == http.MethodGet && ours {
			v.stream(w, r, "GET", nil, nil)
		} else {
			w.WriteHeader(http.StatusMethodNotAllowed)
		}
		return
	}
	body, _ := io.ReadAll(r.Body)
	m, err := mcp.Parse(body, mcp.Inbound)
	if err != nil || m.Kind() != mcp.KindRequest {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	const capabilities = `"capabilities":{"resources":{"subscribe":true,"listChanged":true}}`
	answer := mcp.Answer(m.ID(), []byte(`{"resources":[],"resourceTemplates":[]}`))
	w.Header().Set("Content-Type", "application/json")
	switch method := m.Method(); {
	case method == mcp.Discover && v.version.Modern():
		answer = mcp.Answer(m.ID(), []byte(`{"supportedVersions":["2026-07-28"],`+capabilities+`}`))
	case method == mcp.Discover, method == mcp.Initialize && v.version.Modern(), method == mcp.SubscriptionsListen && bytes.Contains(body, []byte("bad")):
		answer = mcp.Failed(m.ID(), mcp.NoMethod(method))
	case method == mcp.Initialize:
		can := mcp.ParseClientCapabilities(mcp.Field(m.Params(), "capabilities"))
		w.Header().Set(mcp.HeaderSession, v.greet(can.ElicitationForm && !can.SamplingTools)) // a shared session has both
		answer = mcp.Answer(m.ID(), []byte(`{"protocolVersion":"2025-11-25","serverInfo":{"name":"files","version":"1"},`+capabilities+`}`))
	case method == mcp.SubscriptionsListen:
		uris := []string{}
		for element := range strictjson.Elements(mcp.Field(m.Params(), "notifications", "resourceSubscriptions")) {
			uri, _ := mcp.Text(element)
			uris = append(uris, uri)
		}
		if len(uris) > 0 { // else it is the catalogue
			v.stream(w, r, method, uris, mcp.Notification(mcp.Acknowledged, mcp.WithField(nil, mcp.Field(m.Params(), "notifications"), "notifications")))
			return
		}
		answer = mcp.Failed(m.ID(), mcp.NoMethod(method))
	case method == mcp.ResourcesSub, method == mcp.ResourcesUnsub:
		uri, _ := mcp.Text(mcp.Field(m.Params(), "uri"))
		v.mu.Lock()
		v.asked = append(v.asked, method+" "+uri)
		v.mu.Unlock()
	}
	_, _ = w.Write(answer.Bytes())
}

func (v *notifier) greet(catalogue bool) (session string) {
	if catalogue {
		return "catalogue"
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.sessions++
	return fmt.Sprint("s", v.sessions)
}

func (v *notifier) stream(w http.ResponseWriter, r *http.Request, by string, uris []string, first *mcp.Message) {
	v.mu.Lock()
	o := &opened{uris: uris, lag: v.lag, says: make(chan word, 1<<14)}
	v.open, v.asked = append(v.open, o), append(v.asked, by)
	v.mu.Unlock()
	defer func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		v.open = slices.DeleteFunc(v.open, func(other *opened) bool { return other == o })
	}()
	w.Header().Set("Content-Type", "text/event-stream")
	e := sse.Event{Comment: "open"}
	if first != nil {
		e = sse.Event{Data: first.Bytes()}
	}
	for {
		_, _ = w.Write(sse.Append(nil, e))
		_ = http.NewResponseController(w).Flush()
		select {
		case next := <-o.says:
			time.Sleep(time.Until(next.at.Add(o.lag)))
			e = sse.Event{Data: next.m.Bytes()}
		case <-r.Context().Done():
			return
		}
	}
}

func (v *notifier) streams() []*opened {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.open)
}

// requests are those since the last look.
func (v *notifier) requests() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	asked := v.asked
	v.asked = nil
	return asked
}

// update tells of a change of a resource on every stream that has asked for it, or for what it is a part of.
func (v *notifier) update(uri string, more ...string) {
	m := mcp.Notification(mcp.ResourceUpdated, []byte(`{"uri":"`+uri+`"`+strings.Join(more, "")+`}`))
	for _, o := range v.streams() {
		if o.uris == nil || slices.ContainsFunc(o.uris, func(of string) bool { return strings.HasPrefix(uri, of) }) {
			o.says <- word{time.Now(), m}
		}
	}
}

// A line is the exchange.Connection of a client.
type line struct {
	g   *rig
	who record.Principal

	mu      sync.Mutex
	stalled chan struct{} // closed when the client reads again; nil: it does read
	writes  int
	heard   map[mcp.ID][]string // by subscription: the URIs of updates
	granted map[mcp.ID]string
	ended   map[mcp.ID]*mcp.Message
	cancels map[mcp.ID]context.CancelFunc
}

func (g *rig) connect(who record.Principal) *line {
	return &line{
		g: g, who: who, heard: make(map[mcp.ID][]string), granted: make(map[mcp.ID]string),
		ended: make(map[mcp.ID]*mcp.Message), cancels: make(map[mcp.ID]context.CancelFunc),
	}
}

func (c *line) Go(f func(context.Context)) { c.g.running.Go(func() { f(c.g.ctx) }) }

func (c *line) Write(lines []byte) error {
	c.mu.Lock()
	stalled := c.stalled
	c.mu.Unlock()
	if stalled != nil {
		<-stalled
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writes++
	for text := range bytes.Lines(lines) {
		m, err := mcp.Parse(text, mcp.Inbound)
		if err != nil {
			c.g.Errorf("%q is written: %v", text, err)
			continue
		}
		id := mcp.ID(mcp.Meta(m.Params(), mcp.MetaSubscriptionID))
		if c.granted[id] == "" || c.ended[id] != nil {
			c.g.Errorf("%s is for no subscription that stands", text)
		}
		uri, _ := mcp.Text(mcp.Field(m.Params(), "uri"))
		c.heard[id] = append(c.heard[id], uri)
	}
	return nil
}

// stall has the client read nothing until goOn is called.
func (c *line) stall() (goOn func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stalled = make(chan struct{})
	return func() { close(c.stalled) }
}

// news waits for what is on its way, and gives what the client has heard since the last time, and in how many writes.
func (c *line) news() (heard map[mcp.ID][]string, writes int) {
	time.Sleep(time.Second)
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	heard, writes = c.heard, c.writes
	c.heard, c.writes = make(map[mcp.ID][]string), 0
	return heard, writes
}

// A detachable is the stream of one request on a line.
type detachable struct {
	*line
	id mcp.ID
}

func (d detachable) Send(e sse.Event) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.granted[d.id] = string(mcp.Field(e.Data, "params", "notifications"))
	return nil
}

func (d detachable) Detach() func(exchange.Answer, error) {
	return func(a exchange.Answer, err error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if err != nil || d.ended[d.id] != nil {
			d.g.Errorf("subscription %s ends with %v, after %v", d.id, err, d.ended[d.id])
		}
		d.ended[d.id] = a.Message
	}
}

// listen subscribes, and returns when Post has.
func (c *line) listen(id mcp.ID, uris ...string) {
	params := `{"notifications":` + string(marshal(filter{URIs: uris})) + `,"_meta":{"` + mcp.MetaProtocolVersion + `":"2026-07-28","` + mcp.MetaClientCapabilities + `":{}}}`
	q := from("2026-07-28", mcp.SubscriptionsListen, "", "")
	q.Caller, q.Connection = exchange.Caller{Principal: c.who, Method: "jwt"}.Identified(), c
	ctx, cancel := context.WithCancel(c.g.ctx)
	c.mu.Lock()
	c.cancels[id] = cancel
	c.mu.Unlock()
	m := &exchange.Message{Message: mcp.Request(id, mcp.SubscriptionsListen, []byte(params)), Request: q}
	if a, err := c.g.Post(ctx, q, m, detachable{c, id}); err != nil || a.Message != nil {
		c.g.Errorf("subscription %s has ended at once: %+v, %v", id, a, err)
	}
}

// listenAll makes n subscriptions at once, with the ids from 0.
func (c *line) listenAll(n int, uri func(i int) string) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { c.listen(number(i), uri(i)) })
	}
	all.Wait()
}

func number(i int) mcp.ID { return mcp.ID(fmt.Sprint(i)) }

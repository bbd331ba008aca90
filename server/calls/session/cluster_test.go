package session

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// A world is a cluster of nodes that have sessions. It is made inside a bubble.
type world struct {
	*cluster.Cluster
	t     *testing.T
	ctx   context.Context
	nodes map[string]*testNode

	backend record.Backend    // of the sessions that begin in it
	home    string            // the node that opens them, if they are to be guests on all others
	disks   map[string]vfs.FS // of the nodes, by name
}

// A testNode is one of its nodes.
type testNode struct {
	*Sessions
	*cluster.Node
	w     *world
	ctx   context.Context // ends when it is killed
	ended chan struct{}   // Run has returned
}

type testKeys = cluster.Keys

var timeline = cluster.Timeline

func newWorld(t *testing.T, ctx context.Context, backend record.Backend, nodes ...string) *world {
	w := &world{Cluster: cluster.New(t, ctx), t: t, ctx: ctx, nodes: make(map[string]*testNode), backend: backend, disks: make(map[string]vfs.FS)}
	for _, name := range nodes {
		w.start(name)
	}
	if backend != record.BackendReplicated {
		w.Announce()
	}
	synctest.Wait()
	return w
}

// A setup holds the arguments of New that a test can change.
type setup struct {
	Config
	Keys  KeyRing
	LetGo func(context.Context, *Live)
	Ended func(*record.Session)
}

func ignore(context.Context, *Live) {}

func newSessions(node Node, name string, config Config, options ...func(*setup)) *Sessions {
	c := setup{config, testKeys{}, ignore, func(*record.Session) {}}
	for _, o := range options {
		o(&c)
	}
	actor := record.Principal{Issuer: "node", Subject: name}
	return New(node, actor, c.Keys, NewActivity(node, actor, nil), c.LetGo, c.Ended, c.Config)
}

// start starts a node, or a new process of one that was killed.
func (w *world) start(name string, options ...func(*setup)) *testNode {
	n := &testNode{w: w, ended: make(chan struct{})}
	if old := w.nodes[name]; old != nil {
		w.die(old)
	}
	w.nodes[name] = n
	if w.disks[name] == nil {
		w.disks[name] = vfs.NewCrashableMem()
	}
	n.Node = w.Start(name, func(node *cluster.Node) {
		store := fsm.Options{FS: w.disks[name], Fatal: func(err error) { w.t.Error(err) }}
		n.Sessions = newSessions(node, name, Config{Dir: "sessions", Store: store}, options...)
	})
	n.ctx = n.Context()
	go func() {
		defer close(n.ended)
		if err := errors.Join(n.Run(n.ctx), n.Close()); err != nil {
			w.t.Error(err)
		}
	}()
	return n
}

func (w *world) node(name string) *testNode {
	n := w.nodes[name]
	if n == nil {
		w.t.Fatalf("no node %s", name)
	}
	return n
}

// die kills a node as kill -9 does: whatever it was doing ends without a word.
// Its disk keeps what was synced.
func (w *world) die(n *testNode) {
	if disk, ok := w.disks[n.Name].(*vfs.MemFS); ok && n.ctx.Err() == nil {
		w.disks[n.Name] = disk.CrashClone(vfs.CrashCloneCfg{})
	}
	n.Kill()
	<-n.ended
}

// A wire is a client's end of one HTTP exchange.
type wire struct {
	mu     sync.Mutex
	events []sse.Event
	broken bool
}

func (w *wire) Send(e sse.Event) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.broken {
		return errors.New("client is gone")
	}
	e.Data = slices.Clone(e.Data)
	w.events = append(w.events, e)
	return nil
}

func (w *wire) hangUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.broken = true
}

// got is what came when there is nothing more to come at once.
func (w *wire) got() []sse.Event {
	synctest.Wait()
	return w.seen()
}

func (w *wire) seen() []sse.Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.events)
}

// lastID is the newest event id that the client has.
func (w *wire) lastID() (id string) {
	for _, e := range w.seen() {
		if e.HasID {
			id = e.ID
		}
	}
	return id
}

// firstID is the oldest event id that the client has.
func (w *wire) firstID() string {
	for _, e := range w.seen() {
		if e.HasID {
			return e.ID
		}
	}
	return ""
}

// messages are the JSON-RPC messages that came, but for pings that are there for their
// event ids alone.
func (w *wire) messages() []*mcp.Message {
	return slices.DeleteFunc(w.allMessages(), func(m *mcp.Message) bool {
		number, err := strconv.ParseUint(string(m.ID()), 10, 31)
		return err == nil && m.Method() == mcp.Ping && byte(number) == 0
	})
}

func (w *wire) allMessages() (list []*mcp.Message) {
	for _, e := range w.got() {
		if len(e.Data) == 0 {
			continue
		}
		if m, err := mcp.Parse(e.Data, mcp.FromUpstream); err == nil {
			list = append(list, m)
		}
	}
	return list
}

var (
	alice = record.Principal{Issuer: "idp", Subject: "alice"}
	bob   = record.Principal{Issuer: "idp", Subject: "bob"}
)

func draft(p record.Principal, v mcp.Version) *Draft {
	return &Draft{Caller: exchange.Caller{Principal: p, Method: "jwt"}, Protocol: v, Transport: "streamable-http"}
}

// begin opens a session at n.
func (n *testNode) begin(p record.Principal, v mcp.Version) string {
	n.w.t.Helper()
	d := draft(p, v)
	id, err := n.open(n.ctx, d)
	if err != nil {
		n.w.t.Fatal(err)
	}
	for _, node := range n.w.nodes { // a session without a call could not be evicted
		node.RecordCall(&Live{Record: record.Session{ID: d.ID, Created: record.LogTimeAt(time.Now())}})
	}
	return id
}

// open is Create for a session of the world's backend.
func (n *testNode) open(ctx context.Context, d *Draft) (id string, err error) {
	if n.w.home != "" {
		n = n.w.node(n.w.home)
	}
	if d.ID, err = n.NewID(ctx, Choice{Token: n.w.backend}); err != nil {
		return "", err
	}
	if got := BackendOf(d.ID); got != n.w.backend {
		n.w.t.Errorf("the session's backend is %v, want %v", got, n.w.backend)
	}
	return n.Create(ctx, d)
}

// append has a command about a session carried out wherever its record is.
func (w *world) append(recordID string, command fsm.Command) {
	w.t.Helper()
	if homeOf(recordID) == homeReplicated {
		w.Append(alice, command)
	} else if _, err := w.node("c").Change(w.ctx, recordID, raftnode.Request{Actor: alice, Command: command}); err != nil {
		w.t.Error(err)
	}
}

// settle gives the cluster these rules for sessions.
func (w *world) settle(change func(*record.SessionSettings)) {
	w.t.Helper()
	settings := record.DefaultSessionSettings()
	change(&settings)
	if o, _ := w.Append(alice, &fsm.PutSessionSettings{Settings: settings}); o.Err() != nil {
		w.t.Fatal(o.Err())
	}
}

func (n *testNode) get(id string, p record.Principal) *Live {
	n.w.t.Helper()
	l, err := n.Get(n.ctx, id, p)
	if err != nil {
		n.w.t.Fatal(err)
	}
	return l
}

// call opens a call of the session.
func (n *testNode) call(id string, request string, w *wire) *Call {
	n.w.t.Helper()
	c, err := n.OpenCall(n.ctx, n.get(id, alice), mcp.ID(request), w, CallOptions{})
	if err != nil {
		n.w.t.Fatal(err)
	}
	return c
}

// listen opens a GET stream; the returned function ends it and gives its error.
func (n *testNode) listen(id string, w *wire, o ListenOptions) (end func() error) {
	n.w.t.Helper()
	live := n.get(id, alice)
	ctx, cancel := context.WithCancel(n.ctx)
	done := make(chan error, 1)
	go func() { done <- n.Listen(ctx, live, w, o) }()
	synctest.Wait()
	return func() error {
		cancel()
		return <-done
	}
}

// deliver hands a message of the client in at n.
func (n *testNode) deliver(id string, m *mcp.Message) {
	n.w.t.Helper()
	handled, err := n.Deliver(n.ctx, n.get(id, alice), m)
	if err != nil || !handled {
		n.w.t.Errorf("Deliver(%s) = %v, %v", m.Bytes(), handled, err)
	}
	synctest.Wait()
}

func wantKind(t *testing.T, err error, kind fault.Kind, what string) {
	t.Helper()
	if fault.Of(err) != kind {
		t.Errorf("%s: error %v (%v), want %v", what, err, fault.Of(err), kind)
	}
}

func answerTo(id mcp.ID) *mcp.Message { return mcp.Answer(id, []byte(`{"ok":true}`)) }

// recordOf is the id of the record of a session.
func recordOf(id string) string {
	own, _ := RecordID(id)
	return own
}

package server_test

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/test/model/cluster"
	"github.com/mcpraft/mcpraft/test/model/memnet"
)

// A plan describes a cluster, its upstreams and its clients.
type plan struct {
	users, upstreams           int    // of the load
	transport, wire            string // of clients and of upstreams
	modernClient, modernServer bool
	combined                   bool // clients use /mcp
	forwarded                  bool // clients use n2; n1 holds all processes and connections
	ending                     string

	requests, streams int
	descriptors       int64
	sessionMode       string
	poolSize          uint32
	root              seal.Ring // empty means a new key
}

// A world is the production data plane with its clients and upstreams, on a network in memory.
type world struct {
	plan
	*tools
	t         *testing.T
	ctx       context.Context
	net       *memnet.Network
	cluster   *cluster.Cluster
	nodes     map[string]*server.Simulation
	clients   []*client
	slowDials atomic.Bool
	workers   sync.WaitGroup

	adapt func(*server.Config, *cluster.Node) server.Node // if not nil, changes the nodes that start later
}

const (
	issuer  = "https://idp.example"
	healthy = 0 // the index of the upstream without load
)

var aliases = []string{"healthy", "crm", "wiki", "files"}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func principal(user string) record.Principal { return record.Principal{Issuer: issuer, Subject: user} }

// inBubble runs f in virtual time, which advances fastest on one thread. f can start subtests of t.
func inBubble(t *testing.T, f func()) {
	bubble.Run(t, func(*testing.T) {
		runtime.GOMAXPROCS(1)
		debug.SetGCPercent(200)
		f()
	})
}

func newWorld(t *testing.T, p plan) *world {
	ctx, stop := context.WithCancel(context.Background())
	w := &world{plan: p, t: t, ctx: ctx, net: memnet.New(), cluster: cluster.New(t, ctx), nodes: make(map[string]*server.Simulation)}
	defer t.Cleanup(func() { // registered last, so that it runs before the stores are closed
		stop()
		w.release()
		for _, host := range []string{"n1", "n2", "clients", "127.0.0.1"} {
			w.net.Host(host).Kill()
		}
		w.workers.Wait()
		time.Sleep(time.Hour) // ends the remaining handlers
	})
	w.serveTools()
	root := p.root
	if root.Empty() {
		root = seal.NewRing(must(seal.NewKey()))
	}
	w.startNode("n1", root, "tools").Lead(ctx, 1, &w.workers)
	for _, alias := range aliases[:1+p.upstreams] {
		u := record.Upstream{Alias: alias, Transport: p.wire, SessionMode: p.sessionMode, Pool: record.Pool{Size: p.poolSize}}
		if u.URL = map[string]string{"http": "http://" + httpAddr + "/mcp", "tcp": "tcp://" + linesAddr}[p.wire]; u.URL == "" {
			u.Command = "tools"
		}
		w.commit(&fsm.PutUpstream{Upstream: u})
	}
	if time.Sleep(3 * time.Second); p.forwarded {
		w.startNode("n2", root)
		time.Sleep(3 * time.Second)
	}
	return w
}

func (w *world) startNode(name string, root seal.Ring, commands ...string) *cluster.Node {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(384 << 20)) // selects the smallest limits on memory
	host := w.net.Host(name)
	n := w.cluster.Start(name, func(n *cluster.Node) {
		c := server.Config{
			Node: raftnode.Config{Node: name, Dir: bubble.TempDir(w.t), FS: n.Files(), Binary: "1.0", Fatal: func(err error) { w.t.Error(err) }},
			MCP:  must(host.Listen(":80")), TCP: must(host.Listen(":81")),
			Auth: auth.Options{
				Root: root, PublicURL: "https://gateway.example",
				Issuers: []auth.Issuer{{Name: "idp", Issuer: issuer, Audiences: []string{"gateway"}, Secret: make([]byte, auth.MinSecret)}},
			},
			Gateway: server.Gateway{
				Requests: w.requests, StreamsPerPrincipal: w.streams, SSE: true, AllowPrivate: true, ConsoleURL: "https://gateway.example/console/",
				Commands: func() map[string]process.Command {
					return map[string]process.Command{"tools": {Path: "tools", Simulator: w, Sandbox: confine.Policy{Level: confine.Off}}}
				},
				Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
					if w.slowDials.Load() {
						time.Sleep(7 * time.Second)
					}
					return host.Dial(ctx, addr)
				},
			},
		}
		c.SetDescriptors(cmp.Or(w.descriptors, 1<<16))
		var replica server.Node = n
		if w.adapt != nil {
			replica = w.adapt(&c, n)
		}
		w.nodes[name] = must(server.Simulate(w.ctx, c, replica, func(token string) exchange.Caller {
			return exchange.Caller{Principal: principal(token), Method: "jwt"}
		}))
	})
	w.commit(&fsm.PutMember{Member: record.Member{Node: name, Disk: n.Disk, Process: n.Status().Process, PeerAddr: name + ":1", Supports: fsm.MaxVersion, Commands: commands}})
	node := w.nodes[name]
	w.workers.Go(func() {
		if err := node.Run(w.ctx); err != nil {
			w.t.Error(err)
		}
	})
	return n
}

// Start implements process.Simulator.
func (w *world) Start(*process.Command) (net.Conn, int, error) {
	conn, err := w.net.Host("n1").Dial(w.ctx, linesAddr)
	return conn, 1, err
}

func (w *world) serveHTTP(addr string, h http.Handler) {
	l, s := must(w.net.Host("127.0.0.1").Listen(addr)), &http.Server{Handler: h}
	s.SetKeepAlivesEnabled(false) // a repeated load must need as many dials
	w.workers.Go(func() { _ = s.Serve(l) })
}

func (w *world) commit(c fsm.Command) {
	w.t.Helper()
	outcome, _ := w.cluster.Append(principal("admin"), c)
	w.expect(outcome.Err() == nil, "%T: %v", c, outcome.Err())
}

func (w *world) addGuardrail(g record.Guardrail) {
	g.On = []string{"*"}
	w.commit(&fsm.PutObject{Object: record.Object{Kind: record.GuardrailKind.ID, Name: "check", Spec: must(record.Encode(&g))}})
	time.Sleep(time.Second)
}

func (w *world) expect(ok bool, format string, args ...any) {
	if w.t.Helper(); !ok {
		w.t.Fatalf(format, args...)
	}
}

// alarm returns the overload alarms of all nodes.
func (w *world) alarm() (text string) {
	for name := range w.nodes {
		for _, a := range w.cluster.Node(name).Status().Alarms {
			if a.Name == capacity.Alarm {
				text += a.Message
			}
		}
	}
	return text
}

// expectIdle ends all calls and sessions, and checks that the nodes hold nothing.
func (w *world) expectIdle() {
	w.t.Helper()
	w.slowDials.Store(false)
	w.release()
	time.Sleep(time.Second)
	for _, c := range w.clients {
		c.close()
	}
	w.clients = nil
	time.Sleep(40 * time.Second) // the calls of a closed connection have 30 s to finish
	w.expect(w.alarm() == "", "the alarm remains: %s", w.alarm())
	for name, node := range w.nodes {
		n := node.Capacity()
		for i, l := range []*capacity.Limiter{n.Requests, n.ControlMessages, n.Continuations, n.UpstreamConnections, n.RequestMemory, n.MediumResults, n.LargeResults, n.InputMemory} {
			used, waiting := l.Counts()
			w.expect(used == 0 && waiting == 0, "%s: limiter %d has %d units in use and %d waiters", name, i, used, waiting)
		}
		if gauge(node, "mcpraft_session_ring_bytes") > 0 && w.modernClient {
			time.Sleep(6 * time.Minute) // the client has no session to end, so its events must expire
		}
		for _, metric := range []string{"mcpraft_message_bytes", "mcpraft_session_ring_bytes"} {
			bytes := gauge(node, metric)
			w.expect(bytes == 0, "%s: %s is %v", name, metric, bytes)
		}
	}
	w.hangAgain()
}

func gauge(node *server.Simulation, name string) float64 {
	for _, family := range must(node.Metrics().Gather()) {
		if family.GetName() == name {
			return family.GetMetric()[0].GetGauge().GetValue()
		}
	}
	panic("no metric " + name)
}

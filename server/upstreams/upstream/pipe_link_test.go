package upstream_test

import (
	"bufio"
	"context"
	"crypto/fips140"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A lineServer speaks MCP on connections. It answers a call with the number of its connection.
type lineServer struct {
	mu      sync.Mutex
	scripts map[string]func(*lineConn, *mcp.Message) // by method, in the place of the usual answer
	lines   []*lineConn
	heard   []string // methods
}

// A lineConn is one connection of a lineServer.
type lineConn struct {
	number int
	conn   net.Conn
	ws     *websocket.Conn // nil: TCP
	open   bool            // guarded by the server's mu
}

func (l *lineConn) say(text string) {
	if l.ws != nil {
		_ = l.ws.Write(context.Background(), websocket.MessageText, []byte(text))
		return
	}
	fmt.Fprintln(l.conn, text)
}

func (l *lineConn) answer(m *mcp.Message, result string) {
	l.say(string(mcp.Answer(m.ID(), []byte(result)).Bytes()))
}

func (l *lineConn) refuse(m *mcp.Message, code int, why string) {
	l.say(string(mcp.Failed(m.ID(), &mcp.Error{Code: code, Message: why}).Bytes()))
}

func (s *lineServer) script(method string, do func(*lineConn, *mcp.Message)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scripts[method] = do
}

func (s *lineServer) count(method string) (n int) {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, heard := range s.heard {
		if heard == method {
			n++
		}
	}
	return n
}

func (s *lineServer) standing() []*lineConn {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.lines), func(l *lineConn) bool { return !l.open })
}

func (s *lineServer) serve(l *lineConn, next func() ([]byte, error)) {
	s.mu.Lock()
	l.number, l.open = len(s.lines), true
	s.lines = append(s.lines, l)
	s.mu.Unlock()
	for data, err := next(); err == nil; data, err = next() {
		if m, err := mcp.Parse(data, mcp.FromUpstream); err == nil {
			s.take(l, m)
		}
	}
	l.conn.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	l.open = false
}

func (s *lineServer) take(l *lineConn, m *mcp.Message) {
	s.mu.Lock()
	s.heard = append(s.heard, m.Method())
	script := s.scripts[m.Method()]
	s.mu.Unlock()
	switch {
	case script != nil:
		script(l, m)
	case m.Method() == mcp.Discover:
		l.refuse(m, mcp.CodeMethodNotFound, "no such method")
	case m.Method() == mcp.Initialize:
		l.answer(m, `{"protocolVersion":"2025-11-25","capabilities":{},"serverInfo":{"name":"lines","version":"1"}}`)
	case m.Kind() == mcp.KindRequest:
		l.answer(m, fmt.Sprintf(`{"line":%d}`, l.number))
	}
}

// ServeHTTP takes a WebSocket.
func (s *lineServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var ws *websocket.Conn
	var err error
	fips140.WithoutEnforcement(func() { ws, err = websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"mcp"}}) }) // the handshake has SHA-1
	if err != nil {
		return
	}
	conn := websocket.NetConn(context.Background(), ws, websocket.MessageText)
	s.serve(&lineConn{conn: conn, ws: ws}, func() ([]byte, error) {
		_, data, err := ws.Read(context.Background())
		return data, err
	})
}

// lines runs a lineServer at a URL until the function it gives is called.
func (b *fixture) lines(url string) (s *lineServer, stop func()) {
	s = &lineServer{scripts: make(map[string]func(*lineConn, *mcp.Message))}
	scheme, at, _ := strings.Cut(url, "://")
	host, _, _ := net.SplitHostPort(at)
	if scheme == "ws" {
		stop := b.serve(at, s)
		return s, func() { b.net.Host(host).Kill(); stop() }
	}
	ln, err := b.net.Host(host).Listen(at)
	if err != nil {
		b.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for nc, err := ln.Accept(); err == nil; nc, err = ln.Accept() {
			r := bufio.NewReader(nc)
			running.Go(func() { s.serve(&lineConn{conn: nc}, func() ([]byte, error) { return r.ReadBytes('\n') }) })
		}
	})
	return s, func() { b.net.Host(host).Kill(); running.Wait() }
}

func overPipe(t *testing.T, scheme string, test func(b *fixture, s *lineServer), change ...func(*upstream.TestConfig)) {
	t.Helper()
	inBubble(t, legacy(), func(b *fixture) {
		url := scheme + "://lines.example:7"
		s, stop := b.lines(url)
		defer stop()
		b.change(func(r *record.Upstream) { r.URL, r.Transport = url, record.TransportOf(url) })
		test(b, s)
	}, change...)
}

// lineOf is the connection that a call of c arrives on.
func (b *fixture) lineOf(c upstream.Caller) string {
	b.Helper()
	return string(mcp.Field(b.ok(c, nil).Result(), "line"))
}

func TestEachSessionHasAConnectionThatEndsWithIt(t *testing.T) {
	for _, scheme := range []string{"tcp", "ws"} {
		overPipe(t, scheme, func(b *fixture, s *lineServer) {
			if a := b.lineOf(user("a")); a != b.lineOf(user("a")) || a == b.lineOf(user("b")) {
				b.Error("sessions share a connection, or one has two")
			}
			b.ups.Close(b.Context(), "up", user("a"))
			if open := len(s.standing()); open != 1 || b.ups.Stats()[0].Connections != 1 {
				b.Errorf("%s: %d connections are open, and the node says %+v", scheme, open, b.ups.Stats())
			}
		})
	}
}

func TestAPipeIsSpokenToInTheCallersEra(t *testing.T) {
	for versions, want := range map[string][2]bool{
		`["2026-07-28","2025-11-25"]`: {false, true},
		`["2026-07-28"]`:              {false, true}, // it accepts initialize without listing a version for it
		`["2025-11-25"]`:              {false, false},
	} {
		overPipe(t, "tcp", func(b *fixture, s *lineServer) {
			b.change(func(r *record.Upstream) { r.SessionMode = record.ModeShared })
			s.script(mcp.Discover, func(l *lineConn, m *mcp.Message) { l.answer(m, `{"supportedVersions":`+versions+`}`) })
			s.script(mcp.ToolsCall, func(l *lineConn, m *mcp.Message) {
				l.answer(m, fmt.Sprintf(`{"line":%t}`, mcp.Meta(m.Params(), mcp.MetaProtocolVersion) != nil))
			})
			for i, c := range []upstream.Caller{user("a"), modernUser("alice")} {
				if got := b.lineOf(c); got != fmt.Sprint(want[i]) {
					b.Errorf("a server of %s, caller %d: spoken to in the modern era: %s", versions, i, got)
				}
			}
		})
	}
}

func TestEachSubscriptionOverAPipeHasAConnectionOfItsOwn(t *testing.T) {
	overPipe(t, "tcp", func(b *fixture, s *lineServer) {
		s.script(mcp.Discover, func(l *lineConn, m *mcp.Message) { l.answer(m, `{"supportedVersions":["2026-07-28"]}`) })
		s.script(mcp.SubscriptionsListen, func(*lineConn, *mcp.Message) {})
		b.ok(modernUser("alice"), nil)
		var stops []func() error
		for range 2 {
			_, stop := b.hearing(modernUser("alice"), upstream.Watch{Tools: true})
			stops = append(stops, stop)
		}
		if open := len(s.standing()); open != 3 || s.count(mcp.SubscriptionsListen) != 2 {
			b.Errorf("%d connections for calls and two subscriptions", open)
		}
		for _, stop := range stops {
			stop()
		}
		if open := len(s.standing()); open != 1 || b.ups.Stats()[0].Sessions != 1 {
			b.Errorf("%d connections are left, and the node says %+v", open, b.ups.Stats())
		}
	})
}

func TestAServerThatEndsOrIgnoresDiscoverIsGreetedByInitialize(t *testing.T) {
	for _, react := range []func(*lineConn, *mcp.Message){
		func(l *lineConn, _ *mcp.Message) { l.conn.Close() },
		func(*lineConn, *mcp.Message) {},
	} {
		overPipe(t, "tcp", func(b *fixture, s *lineServer) {
			s.script(mcp.Discover, react)
			b.ok(user("a"), nil)
			b.ok(modernUser("alice"), nil)
			if n := s.count(mcp.Discover); n != 1 {
				b.Errorf("it was asked for server/discover %d times", n)
			}
		})
	}
}

func TestWhatEndsAConnectionLosesItsCallsAndTheNextConnectsAgain(t *testing.T) {
	for _, c := range []struct {
		name, scheme, says string
		do                 func(*lineConn)
	}{
		{"half a line and the end", "tcp", "was lost before it responded", func(l *lineConn) { fmt.Fprint(l.conn, `{"jsonrpc":"2.0","id":`); l.conn.Close() }},
		{"half a line and silence", "tcp", "timed out waiting for the rest of a message", func(l *lineConn) { fmt.Fprint(l.conn, `{"jsonrpc":"2.0","id":`) }},
		{"a line too long", "tcp", "larger than the limit", func(l *lineConn) { l.say(strings.Repeat("x", upstream.MaxMessage+1)) }},
		{"a frame too long", "ws", "larger than the limit", func(l *lineConn) { l.say(strings.Repeat("x", upstream.MaxMessage+1)) }},
		{"garbage without end", "tcp", "were not MCP messages", func(l *lineConn) { l.say(strings.Repeat("loading\n", 5000)) }},
		{"a binary frame", "ws", "binary frame", func(l *lineConn) { _ = l.ws.Write(context.Background(), websocket.MessageBinary, []byte("{}")) }},
		{"a close frame", "ws", "was lost before it responded", func(l *lineConn) { _ = l.ws.Close(websocket.StatusInternalError, "bye") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			const all = 64 << 20
			budget := semaphore.NewWeighted(all)
			overPipe(t, c.scheme, func(b *fixture, s *lineServer) {
				before, other := b.lineOf(user("a")), b.lineOf(user("b"))
				s.script(mcp.ToolsCall, func(*lineConn, *mcp.Message) {})
				waiting := make(chan error)
				go func() { _, err := b.call(user("a"), nil); waiting <- err }()
				synctest.Wait()
				s.script(mcp.ToolsCall, func(l *lineConn, _ *mcp.Message) { c.do(l) })
				_, err := b.call(user("a"), nil)
				b.wantFault(err, fault.OutcomeUnknown, c.says)
				b.wantFault(<-waiting, fault.OutcomeUnknown, c.says)
				s.script(mcp.ToolsCall, nil)
				if b.lineOf(user("a")) == before || b.lineOf(user("b")) != other {
					b.Error("the connection was used again, or that of another session was ended")
				}
				if n := s.count(mcp.ToolsCall); n != 6 || !budget.TryAcquire(all) {
					b.Errorf("%d calls arrived for 6, or memory was not given back", n)
				}
			}, func(c *upstream.TestConfig) { c.Budget = budget })
		})
	}
}

func TestSomeGarbageOnAConnectionIsSkipped(t *testing.T) {
	overPipe(t, "tcp", func(b *fixture, s *lineServer) {
		before := b.lineOf(user("a"))
		s.script(mcp.ToolsCall, func(l *lineConn, m *mcp.Message) {
			l.say(strings.Repeat("\xff\x00{\n"+`{"jsonrpc":"2.0","id":"nobody","result":{}}`+"\n", 400))
			l.answer(m, fmt.Sprintf(`{"line":%d}`, l.number))
		})
		for range 3 {
			if b.lineOf(user("a")) != before {
				b.Fatal("the connection was ended")
			}
		}
	})
}

func TestALongMessageWithoutRoomInTheBudgetLosesItsCall(t *testing.T) {
	overPipe(t, "tcp", func(b *fixture, s *lineServer) {
		s.script(mcp.ToolsCall, func(l *lineConn, m *mcp.Message) { l.answer(m, `{"x":"`+strings.Repeat("y", 2<<20)+`"}`) })
		_, err := b.call(user("a"), nil)
		b.wantFault(err, fault.OutcomeUnknown, "not enough memory")
	}, func(c *upstream.TestConfig) { c.Budget = semaphore.NewWeighted(1 << 20) })
}

func TestAServerThatNeverReadsLosesItsConnection(t *testing.T) {
	overPipe(t, "tcp", func(b *fixture, s *lineServer) {
		deaf := make(chan struct{})
		defer close(deaf)
		s.script("stop", func(l *lineConn, m *mcp.Message) { l.answer(m, "{}"); <-deaf })
		if _, err := b.request(user("a"), "stop", "{}", nil); err != nil {
			b.Fatal(err)
		}
		begun := time.Now()
		_, err := b.request(user("a"), mcp.ToolsCall, `{"name":"`+strings.Repeat("x", 1<<20)+`"}`, nil)
		b.wantFault(err, fault.OutcomeUnknown, "is not reading")
		if took := time.Since(begun); took > time.Minute {
			b.Errorf("after %v", took)
		}
		b.ok(user("a"), nil)
	})
}

func TestACallOverAPipeHearsProgressIsAskedAndIsCancelled(t *testing.T) {
	overPipe(t, "tcp", func(b *fixture, s *lineServer) {
		b.ok(user("a"), nil)
		const steps = 1000
		s.script(mcp.ToolsCall, func(l *lineConn, m *mcp.Message) {
			step := `{"jsonrpc":"2.0","method":"notifications/progress","params":{"progress":1,"progressToken":` + string(mcp.Meta(m.Params(), mcp.MetaProgressToken)) + "}}\n"
			l.say(strings.Repeat(step, steps) + elicitation(1))
		})
		ctx, cancel := context.WithCancel(b.Context())
		s.script("", func(*lineConn, *mcp.Message) { cancel() }) // at the answer to the question
		got := &sink{ask: func(context.Context, *mcp.Message) (*mcp.Message, error) { return mcp.Answer("1", nil), nil }}
		m := mcp.Request("1", mcp.ToolsCall, []byte(`{"name":"t","_meta":{"progressToken":"p"}}`))
		if _, err := b.ups.Call(ctx, "up", user("a"), m, upstream.Awaiting(ctx, got)); !errors.Is(err, context.Canceled) {
			b.Errorf("the call ended with %v", err)
		}
		if len(got.messages) != steps || s.count(mcp.Cancelled) != 1 {
			b.Errorf("%d of %d steps were heard, and the server heard of %d cancellations", len(got.messages), steps, s.count(mcp.Cancelled))
		}
		_, err := b.ups.Call(b.Context(), "up", user("a"), m, func() (context.Context, upstream.Sink, error) { return nil, nil, errors.New("no room") })
		b.wantFault(err, fault.OutcomeUnknown, "the gateway cannot wait")
		if s.count(mcp.Cancelled) != 2 || b.ups.Stats()[0].InUse != 0 {
			b.Errorf("a call that nobody can wait for goes on: %+v", b.ups.Stats())
		}
	})
}

func TestACallThatIsNotAnsweredAtOnceGetsWhatWaitingNeeds(t *testing.T) {
	overPipe(t, "tcp", func(b *fixture, s *lineServer) {
		b.ok(user("a"), nil)
		s.script(mcp.ToolsCall, func(*lineConn, *mcp.Message) {})
		var calls sync.WaitGroup
		for range 5 {
			calls.Go(func() {
				begun := time.Now()
				_, _ = b.ups.Call(b.Context(), "up", user("a"), mcp.Request("1", mcp.ToolsCall, nil), func() (context.Context, upstream.Sink, error) {
					if waited := time.Since(begun); waited < 25*time.Millisecond || waited > 50*time.Millisecond {
						b.Errorf("after %v of simulated time", waited)
					}
					return nil, nil, errors.New("enough")
				})
			})
			time.Sleep(35 * time.Millisecond)
		}
		calls.Wait()
	})
}

// A renewableCredential has a new value after each rejection.
type renewableCredential struct {
	header, prefix string
	refused        int
}

func (w *renewableCredential) Get(context.Context, string) (header, value string, err error) {
	return w.header, fmt.Sprint(w.prefix, "long-secret-", w.refused), nil
}

func (w *renewableCredential) Refused(_, _, _ string) bool { w.refused++; return w.refused < 2 }

func TestOverTCPATokenGoesInTheFirstLine(t *testing.T) {
	shown := &renewableCredential{header: "Authorization", prefix: "Bearer "}
	overPipe(t, "tcp", func(b *fixture, s *lineServer) {
		b.change(func(r *record.Upstream) { r.Credential, r.URL = "c", r.URL+"/servers/x/mcp" })
		wanted := `{"token":"long-secret-1","endpoint":"/servers/x/mcp"}`
		s.script(pipe.MethodOpen, func(l *lineConn, m *mcp.Message) {
			if string(m.Params()) == wanted {
				l.answer(m, "{}")
			} else {
				l.refuse(m, mcp.CodeInvalidRequest, "who is "+string(m.Params()))
			}
		})
		b.ok(user("a"), nil) // with the second token
		wanted = ""
		_, err := b.call(user("b"), nil)
		if b.wantFault(err, fault.Unreachable, "rejected the connection: who is"); strings.Contains(fault.As(err).Message, "long-secret") {
			b.Errorf("the error repeats the token: %v", err)
		}
		shown.header = "X-Key"
		_, err = b.call(user("c"), nil)
		b.wantFault(err, fault.Unreachable, "not a bearer token")
	}, func(c *upstream.TestConfig) { c.Credentials = shown })
}

func TestWhyAWebSocketIsNotOpenedIsTold(t *testing.T) {
	for status, says := range map[int]string{
		http.StatusUnauthorized:      "rejected this gateway's credentials",
		http.StatusNotFound:          "HTTP 404 instead of opening a WebSocket",
		http.StatusTemporaryRedirect: "HTTP 307 instead of opening a WebSocket",
	} {
		inBubble(t, legacy(), func(b *fixture) {
			defer b.serve("ws.example:80", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if !strings.HasPrefix(r.Header.Get("X-Key"), "long-secret") {
					b.Errorf("the upgrade has the headers %v", r.Header)
				}
				w.Header().Set("Location", "http://"+address+"/mcp")
				w.WriteHeader(status)
			}))()
			b.change(func(r *record.Upstream) {
				r.URL, r.Transport, r.Credential = "ws://ws.example/mcp", record.TransportWebSocket, "c"
			})
			_, err := b.call(user("a"), nil)
			b.wantFault(err, fault.Unreachable, says)
			b.wantSeen("GET", 0)
		}, func(c *upstream.TestConfig) { c.Credentials = &renewableCredential{header: "X-Key"} })
	}
}

func TestWhatIsNoMCPServerHasHadNoCall(t *testing.T) {
	inBubble(t, legacy(), func(b *fixture) {
		for url, says := range map[string]string{"tcp://" + address: "does not respond as an MCP server", "tls://" + address: "does not support TLS"} {
			b.change(func(r *record.Upstream) { r.URL, r.Transport = url, record.TransportTCP })
			_, err := b.call(user("a"), nil)
			b.wantFault(err, fault.Unreachable, says)
		}
	})
}

func TestEveryPipeIsDialledThroughTheGuard(t *testing.T) {
	for _, scheme := range []string{"tcp", "tls", "ws", "wss"} {
		inBubble(t, legacy(), func(b *fixture) {
			url := scheme + "://inside.example:7"
			b.change(func(r *record.Upstream) { r.URL, r.Transport = url, record.TransportOf(url) })
			if _, err := b.call(user("a"), nil); fault.Of(err) != fault.Unreachable || !strings.Contains(fault.As(err).Hint, "upstreams.allow_private") {
				b.Errorf("%s: %v", url, err)
			}
		}, func(c *upstream.TestConfig) {
			c.Dial = func(context.Context, string, string) (net.Conn, error) {
				return nil, &outbound.RefusedAddressError{Private: true}
			}
		})
	}
}

func TestAPipeThatHangsIsLeftForTheNextURL(t *testing.T) {
	overPipe(t, "tcp", func(b *fixture, first *lineServer) {
		second, stop := b.lines("tcp://second.example:7")
		defer stop()
		b.change(func(r *record.Upstream) { r.FallbackURLs = []string{"tcp://second.example:7"} })
		b.ok(user("a"), nil)
		for _, method := range []string{mcp.Initialize, mcp.Ping, mcp.ToolsCall} {
			first.script(method, func(*lineConn, *mcp.Message) {})
		}
		time.Sleep(2 * time.Minute)
		b.ok(user("a"), nil)
		if n := second.count(mcp.ToolsCall); n != 1 {
			b.Errorf("%d calls at the second URL", n)
		}
		if open := len(first.standing()); open > 1 {
			b.Errorf("%d connections beside that of a probe are left at the first", open-1)
		}
	})
}

// A nodePair is two nodes that support held connections. n1 initially holds all claims.
type nodePair struct {
	nodes   [2]*upstream.Upstreams
	offices [2]*singleNodeClaims
	configs [2]upstream.TestConfig
}

// first makes the node of a bed n1.
func (p *nodePair) first(c *upstream.TestConfig) {
	posts := make(map[string]*fakePeers)
	for i, name := range []string{"n1", "n2"} {
		posts[name] = &fakePeers{self: name, nodes: posts, ops: make(map[uint16]peer.Handler)}
		p.offices[i], p.configs[i] = &singleNodeClaims{self: name, owner: "n1", token: 1}, *c
		p.configs[i].Children = upstream.TestChildren{Self: name, Claims: p.offices[i], Peers: posts[name]}
	}
	*c = p.configs[0]
}

// start runs n2 until the function it gives is called.
func (p *nodePair) start(b *fixture) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	p.nodes = [2]*upstream.Upstreams{b.ups, upstream.NewTest(p.configs[1])}
	var running sync.WaitGroup
	running.Go(func() { _ = p.nodes[1].Run(ctx) })
	return func() { cancel(); running.Wait() }
}

func TestOneNodeHoldsTheConnectionsForBoth(t *testing.T) {
	var p nodePair
	overPipe(t, "tcp", func(b *fixture, s *lineServer) {
		defer p.start(b)()
		held := func(by int) (line string) {
			b.ups = p.nodes[1]
			line = b.lineOf(user("a"))
			if b.ups = p.nodes[0]; b.lineOf(user("a")) != line {
				b.Error("a session has two connections")
			}
			if len(s.standing()) != 1 || p.nodes[by].Stats()[0].Connections != 1 {
				b.Errorf("%d connections, and n%d says %+v", len(s.standing()), by+1, p.nodes[by].Stats())
			}
			return line
		}
		before := held(0)
		var heard []func() []string
		for _, b.ups = range p.nodes {
			hears, stop := b.hearing(user("a"), upstream.Watch{})
			defer stop()
			heard = append(heard, hears)
			synctest.Wait()
		}
		s.standing()[0].say(toolsChanged)
		synctest.Wait()

		p.offices[0].give("n2")
		p.offices[1].give("n2")
		time.Sleep(10 * time.Second)
		if held(1) == before {
			b.Error("the connection has stayed where it was")
		}
		s.standing()[0].say(toolsChanged)
		synctest.Wait()
		for _, hears := range heard {
			b.wantHeard(hears(), "tools/list_changed", "tools/list_changed")
		}
	}, p.first)
}

func TestASessionEndsAtItsHolderThroughAnyNode(t *testing.T) {
	var p nodePair
	overPipe(t, "ws", func(b *fixture, s *lineServer) {
		defer p.start(b)()
		b.ok(user("a"), nil)
		p.nodes[1].Close(b.Context(), "up", user("a"))
		if open := len(s.standing()); open != 0 {
			b.Errorf("%d connections are left", open)
		}
	}, p.first)
}

func TestAServerOfHTTPAndSSEIsHeldByOneNodeAlsoIfItWasFoundOut(t *testing.T) {
	for _, transport := range []string{"sse", "http"} {
		var p nodePair
		overSSE(t, transport, nil, func(b *fixture, s *sseServer) {
			defer p.start(b)()
			for _, b.ups = range []*upstream.Upstreams{p.nodes[1], p.nodes[0], p.nodes[1]} {
				b.ok(user("a"), nil)
			}
			if here := p.nodes[0].Stats()[0]; here.Sessions != 1 {
				b.Errorf("%s: the holder says %+v", transport, here)
			}
			b.wantSeen("GET", map[string]int{"sse": 1, "http": 2}[transport]) // one of them to find out
		}, p.first)
	}
}

package frontend

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/stdiobridge"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// A script is a handler that does what the messages of a test say, whatever they came by.
type script struct {
	fakeHandler
	counted  atomic.Int64 // notifications, which came in their order
	flooded  atomic.Int64 // bytes that were sent
	waiting  atomic.Int64 // requests
	sessions atomic.Int64 // that are open
	release  chan struct{}
}

const modernMeta = `"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28"}`

func newScript(t *testing.T) *script {
	s := &script{release: make(chan struct{})}
	s.listen = func(ctx context.Context, _ *exchange.Request, to exchange.Stream) error {
		_ = to.Send(sse.Event{Comment: "open"})
		<-ctx.Done()
		return nil
	}
	s.end = func(context.Context, *exchange.Request) error {
		s.sessions.Add(-1)
		return nil
	}
	s.post = func(ctx context.Context, _ *exchange.Request, m *exchange.Message, to exchange.Stream) (exchange.Answer, error) {
		n, _ := strconv.Atoi(string(mcp.Field(m.Params(), "n")))
		a := exchange.Answer{Message: mcp.Answer(m.ID(), nil)}
		switch m.Method() {
		case mcp.Initialize:
			s.sessions.Add(1)
			a.Session = "session"
		case "count":
			if was := s.counted.Add(1) - 1; was != int64(n) {
				t.Errorf("notification %d came in place %d", n, was)
			}
		case "flood":
			for i := range n {
				text := mcp.Notification("count", mcp.WithField(m.Params(), []byte(strconv.Itoa(i)), "n")).Bytes()
				if err := to.Send(sse.Event{Data: text}); err != nil {
					return a, nil
				}
				s.flooded.Add(int64(len(text)))
			}
		case "wait", mcp.SubscriptionsListen:
			s.waiting.Add(1)
			defer s.waiting.Add(-1)
			select {
			case <-s.release:
			case <-ctx.Done():
			}
		case "panic":
			panic("as asked")
		}
		if m.Kind() != mcp.KindRequest {
			return exchange.Answer{}, nil
		}
		return a, nil
	}
	return s
}

// A station is a Frontend with all its ports.
type station struct {
	*site
	tcp, tls string
	roots    *tls.Config
}

func serveAll(t *testing.T, h *fakeHandler, change ...func(*setup)) *station {
	t.Helper()
	s := &station{site: serve(t, h, append(change, func(c *setup) { c.SSE, c.Node = true, "n1" })...)}
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	s.roots = &tls.Config{RootCAs: x509.NewCertPool()}
	s.roots.RootCAs.AddCert(certified.Certificate())
	listen := func(config *tls.Config) string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		if config != nil {
			l = tls.NewListener(l, config)
		}
		serveTCP(t, s.Frontend, l, 100)
		return l.Addr().String()
	}
	s.tcp, s.tls = listen(nil), listen(&tls.Config{Certificates: certified.TLS.Certificates})
	return s
}

func serveTCP(t *testing.T, f *Frontend, l net.Listener, strangers int) {
	server := f.TCPServer(strangers)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(l) })
	running.Go(func() { _ = f.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		server.Close()
		f.CutConnections()
		running.Wait()
	})
}

// A remote is the client's end of a Pipe.
type remote struct {
	*pipe.Pipe
	t         *testing.T
	heard     chan *mcp.Message // nothing is read while it is full
	halfClose func()            // nil: the transport has no such thing
}

// open connects over a transport and opens a session.
func (s *station) open(t *testing.T, transport string) *remote {
	t.Helper()
	r := &remote{t: t, heard: make(chan *mcp.Message, 16)}
	ctx, cancel := context.WithCancel(context.Background())
	o := pipe.Options{Header: pipe.Bearer(goodToken), TLS: s.roots, Endpoint: "tcp://" + s.tcp}
	o.Deliver = func(block [][]byte) {
		for _, line := range block {
			m, err := mcp.Parse(bytes.Clone(line), mcp.FromUpstream)
			if err != nil {
				t.Errorf("%q: %v", line, err)
			}
			select {
			case r.heard <- m:
			case <-ctx.Done():
			}
		}
	}
	var by pipe.Transport = pipe.TCP{}
	var program sync.WaitGroup
	switch transport {
	case "tcp":
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			nc, err := new(net.Dialer).DialContext(ctx, network, addr)
			r.halfClose = func() { _ = nc.(*net.TCPConn).CloseWrite() }
			return nc, err
		}
	case "tls":
		o.Endpoint = "tls://" + s.tls
	case "websocket":
		by, o.Endpoint = pipe.WebSocket{}, "ws://"+s.addr+"/mcp"
	case "sse":
		by, o.Endpoint = pipe.SSE{}, s.url+"/sse"
	case "http":
		by, o.Endpoint = stdiobridge.HTTP{}, s.url+"/mcp"
	case "stdio": // of a bridge
		stdin, in := io.Pipe()
		out, stdout := io.Pipe()
		node := o
		program.Go(func() { stdout.CloseWithError(stdiobridge.Run(ctx, stdin, stdout, pipe.TCP{}, node)) })
		by, r.halfClose = pipe.Stdio{In: out, Out: in}, func() { in.Close() }
	}
	var err error
	if r.Pipe, err = by.Open(ctx, o); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = r.Close(nil)
		program.Wait()
	})
	r.ask("first", mcp.Initialize, `{}`)
	r.answered("first")
	return r
}

func (r *remote) ask(id, method, params string) {
	r.t.Helper()
	m := mcp.Notification(method, []byte(params))
	if id != "" {
		m = mcp.Request(mcp.TextID(id), method, []byte(params))
	}
	if err := r.Send(r.t.Context(), m); err != nil {
		r.t.Fatal(err)
	}
}

func (r *remote) next() *mcp.Message {
	r.t.Helper()
	select {
	case m := <-r.heard:
		return m
	default:
	}
	select {
	case m := <-r.heard:
		return m
	case <-time.After(time.Minute):
		r.t.Fatalf("nothing comes: %v", r.Err())
		return nil
	}
}

func (r *remote) answered(id string) {
	r.t.Helper()
	if m := r.next(); m.ID() != mcp.TextID(id) || m.Kind() != mcp.KindResult {
		r.t.Fatalf("%s comes, want the result of %s", m.Bytes(), id)
	}
}

// flooded reads the answer to a flood of n.
func (r *remote) flooded(n int) {
	r.t.Helper()
	for i := range n {
		if m := r.next(); string(mcp.Field(m.Params(), "n")) != strconv.Itoa(i) {
			r.t.Fatalf("%.200s comes in place %d", m.Bytes(), i)
		}
	}
	r.answered("flood")
}

func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	tick, late := time.NewTicker(5*time.Millisecond), time.After(2*time.Minute)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-late:
			t.Fatalf("never: %s", what)
		}
	}
}

// many is how many messages go each way. The race detector finds nothing in the rest that it has not in these.
func many() int {
	if info, _ := debug.ReadBuildInfo(); testing.Short() || info != nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		return 2_000
	}
	return 100_000
}

// closingPromise runs alone. Close waits only 2 s for queued messages, and a parallel flood can occupy the
// only thread for that long.
const closingPromise = "an end that sends no more"

// promises are what holds for every transport.
var promises = map[string]func(*testing.T, *script, *station, func() *remote){
	"order": func(t *testing.T, s *script, _ *station, open func() *remote) {
		r, n := open(), many()
		for i := range n {
			r.ask("", "count", fmt.Sprintf(`{"n":%d}`, i))
		}
		until(t, "all have come", func() bool { return s.counted.Load() == int64(n) })
		r.ask("flood", "flood", fmt.Sprintf(`{"n":%d}`, n))
		r.flooded(n)
	},
	"cancellation": func(t *testing.T, s *script, _ *station, open func() *remote) {
		r := open()
		r.ask("slow", "wait", `{`+modernMeta+`}`)
		until(t, "it runs", func() bool { return s.waiting.Load() == 1 })
		r.ask("", mcp.Cancelled, `{"requestId":"slow"}`)
		until(t, "it has ended", func() bool { return s.waiting.Load() == 0 })
		r.ask("next", "other", `{}`)
		r.answered("next")
	},
	"back-pressure": func(t *testing.T, s *script, _ *station, open func() *remote) {
		const n, size = 1500, 32 << 10 // more than the system holds for a connection
		r := open()
		r.ask("flood", "flood", fmt.Sprintf(`{"n":%d,"text":"%s"}`, n, strings.Repeat("x", size)))
		last, same := int64(0), 0
		until(t, "the sender is held up", func() bool {
			if now := s.flooded.Load(); now != last || now == 0 {
				last, same = now, 0
			}
			same++
			return same > 20
		})
		if last >= n*size {
			t.Errorf("all of %d bytes were taken, and nobody reads", last)
		}
		open() // others are served
		r.flooded(n)
	},
	closingPromise: func(t *testing.T, s *script, _ *station, open func() *remote) {
		r := open()
		if r.halfClose != nil {
			r.ask("slow", "wait", `{}`)
			until(t, "it runs", func() bool { return s.waiting.Load() == 1 })
			r.halfClose()
			open() // which takes long enough for the end to be noticed
			close(s.release)
			r.answered("slow")
			<-r.Done()
			return
		}
		for i := range 10 {
			r.ask("", "count", fmt.Sprintf(`{"n":%d}`, i))
		}
		if err := r.Close(nil); err != nil {
			t.Fatal(err)
		}
		until(t, "what was sent before Close has come", func() bool { return s.counted.Load() == 10 })
		if err := r.Send(t.Context(), mcp.Notification("count", nil)); err != pipe.ErrClosed {
			t.Errorf("Send after Close gives %v", err)
		}
	},
}

func TestEveryTransportKeepsTheContract(t *testing.T) {
	before := runtime.NumGoroutine()
	t.Run("by", func(t *testing.T) {
		for _, transport := range []string{"tcp", "tls", "websocket", "sse", "http", "stdio"} {
			for name, test := range promises {
				t.Run(transport+"/"+name, func(t *testing.T) {
					if name != closingPromise {
						t.Parallel()
					}
					s := newScript(t)
					at := serveAll(t, &s.fakeHandler)
					t.Cleanup(func() { until(t, "the sessions have ended", func() bool { return s.sessions.Load() == 0 }) })
					test(t, s, at, func() *remote { return at.open(t, transport) })
				})
			}
		}
	})
	until(t, "no goroutine is left", func() bool { return runtime.NumGoroutine() <= before })
}

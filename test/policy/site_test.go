package policy

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// These constants are indexes of scenario.sites. The initial sites come first.
const (
	heldSite  = 2
	addedSite = 3
	movedSite = 4 // and the following
	siteCount = 7
)

// A site is one URL or command of the upstream. Over HTTP it is one instance. With other transports, each
// connection is a separate instance.
type site struct {
	*scenario
	index, port int
	instance    *upstream
	streams     sync.Map // the instances of HTTP+SSE, by name
	shutDown    atomic.Pointer[context.CancelFunc]
	backend     atomic.Pointer[backend] // behind a proxy
	differs     atomic.Bool             // its definitions have changed
}

func (s *scenario) addSites(firstPort int) {
	for i := range siteCount {
		at := &site{scenario: s, index: i, port: firstPort + i}
		at.instance = &upstream{site: at, name: fmt.Sprint("URL ", i)}
		s.sites = append(s.sites, at)
	}
}

func (s *site) addr() string { return fmt.Sprint("127.0.0.1:", s.port) }

func (s *site) command() string { return fmt.Sprint("port-", s.port) }

func (s *site) url() string {
	switch s.wire {
	case overTCP:
		return "tcp://" + s.addr()
	case overWebSocket:
		return "ws://" + s.addr() + "/mcp"
	default:
		return "http://" + s.addr() + "/mcp"
	}
}

// listen accepts connections until shutDown, which also closes them.
func (s *site) listen() {
	l, err := clustertest.Listen(s.addr())
	if s.check(err); err != nil {
		return
	}
	ctx, cancel := context.WithCancel(s.serving)
	s.shutDown.Store(&cancel)
	s.startBackend()
	server := &http.Server{Handler: s, BaseContext: func(net.Listener) context.Context { return ctx }}
	s.background.Go(func() {
		<-ctx.Done()
		_, _ = server.Close(), l.Close()
	})
	s.background.Go(func() {
		if s.wire != overTCP && s.wire != overStdio {
			_ = server.Serve(l)
			return
		}
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			s.background.Go(func() { s.connect(ctx, pipe.Accept(conn)).serve() })
		}
	})
}

// fail breaks all connections. A URL also rejects new connections for a while.
func (s *site) fail() {
	outage := 4 * time.Second
	if s.proxy.status != 0 {
		s.stopBackend(outage)
		return
	}
	(*s.shutDown.Load())()
	if s.wire == overStdio {
		outage = time.Millisecond
	}
	s.background.Go(func() {
		if sleep(s.ctx, outage) {
			s.listen()
		}
	})
}

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case s.wire == overWebSocket:
		if socket, err := pipe.Upgrade(w, r, pipe.Limits{}); err == nil {
			s.connect(r.Context(), socket).serve()
		}
	case s.wire == overSSE && r.Method == http.MethodGet:
		events := pipe.NewEvents(w, r)
		u := s.connect(r.Context(), events)
		s.streams.Store(u.name, u)
		_ = events.Begin("/messages?session=" + u.name)
		u.serve()
	case s.wire == overSSE:
		s.post(w, r)
	case s.proxy.status != 0:
		s.serveProxy(w, r)
	default:
		s.instance.ServeHTTP(w, r)
	}
}

// post receives a message of HTTP+SSE. A tool that ends in an HTTP error runs during the request.
func (s *site) post(w http.ResponseWriter, r *http.Request) {
	value, _ := s.streams.Load(r.URL.Query().Get("session"))
	u, _ := value.(*upstream)
	if u == nil || u.alive.Err() != nil {
		http.NotFound(w, r)
		return
	}
	body, _ := io.ReadAll(r.Body)
	x := u.exchangeOf(body)
	if x.Params.Name == "work" && s.ending == httpError {
		x.w = w
		x.dispatch()
		return
	}
	s.background.Go(x.dispatch)
	w.WriteHeader(http.StatusAccepted)
}

// connect returns the instance for a new connection or process.
func (s *site) connect(ctx context.Context, w pipe.Wire) *upstream {
	u := &upstream{site: s, name: fmt.Sprintf("connection-%d.%d", s.index, s.connections.Add(1)), link: pipe.New(w, pipe.Limits{}), handshakes: make(map[string]bool)}
	u.alive, u.exit = context.WithCancel(ctx)
	return u
}

// serve handles the messages of a connection. Its tools end with it.
func (u *upstream) serve() {
	u.background.Go(func() {
		defer u.exit()
		_ = u.link.Receive(func(batch [][]byte) {
			for _, data := range batch {
				x := u.exchangeOf(data)
				if u.owner != nil {
					u.inspect(x.message)
				}
				u.background.Go(x.dispatch)
			}
		})
	})
	<-u.alive.Done()
	for _, value := range u.runs.Range {
		if r := value.(*run); r.instance == u && !r.delivered.Load() {
			r.record(instanceEnded, u.name)
			u.cancelRun(r)
		}
	}
	_ = u.link.Close(nil)
}

func (u *upstream) exchangeOf(data []byte) *exchange {
	return &exchange{upstream: u, message: parse(data), open: u.alive, session: u.name}
}

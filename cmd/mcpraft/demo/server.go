package demo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

const (
	maxBody      = 1 << 20          // bytes per request
	maxRequests  = 2 * maxSessions  // concurrent requests, including streams
	clockStep    = 5 * time.Second  // between clock updates sent to subscribers
	writeTimeout = 10 * time.Second // for a client that does not read
	modern       = "2026-07-28"     // the first protocol version without sessions
)

// A Server is the demo upstream. Create it with New and stop it with Close.
type Server struct {
	mcp       *mcp.Server
	stateful  http.Handler // for the legacy era
	stateless http.Handler // for the modern era

	ctx    context.Context // canceled by Close
	end    context.CancelCauseFunc
	closed sync.Once
	slots  chan struct{} // semaphore with one slot per request; Close takes all slots
	clock  sync.WaitGroup

	sessions sessions
	notes    notes
	counter  counter
	secret   []byte // HMAC key that authenticates requestState
}

// New starts a server. Call Close to stop it.
func New() *Server {
	s := &Server{secret: []byte(rand.Text()), slots: make(chan struct{}, maxRequests)}
	s.ctx, s.end = context.WithCancelCause(context.Background())
	s.sessions.ctx = s.ctx
	s.mcp = mcp.NewServer(&mcp.Implementation{Name: "mcpraft-demo", Title: "mcpraft demo", Version: "1.0.0"}, &mcp.ServerOptions{
		Instructions:       "A server to try things with. Start with the tool add.",
		CompletionHandler:  s.complete,
		SubscribeHandler:   s.subscribe,
		UnsubscribeHandler: func(context.Context, *mcp.UnsubscribeRequest) error { return nil },
	})
	s.mcp.AddReceivingMiddleware(s.endWithSession, s.grant, logCalls)
	s.addTools()
	s.addResources()
	s.addPrompts()
	// The SDK supports the modern era only in stateless mode, and the legacy era fully only with
	// sessions. Both handlers share one server, so that changes reach the clients of both eras.
	get := func(*http.Request) *mcp.Server { return s.mcp }
	s.stateful = mcp.NewStreamableHTTPHandler(get, &mcp.StreamableHTTPOptions{MaxRequestBodyBytes: maxBody, EventStore: &s.sessions})
	s.stateless = mcp.NewStreamableHTTPHandler(get, &mcp.StreamableHTTPOptions{MaxRequestBodyBytes: maxBody, Stateless: true, PropagateRequestCancellation: true})
	s.clock.Go(s.tick)
	return s
}

// Close cancels all calls and streams and waits for them to end. Later requests are rejected.
func (s *Server) Close() {
	s.closed.Do(func() {
		s.end(errors.New("the server is stopping"))
		s.clock.Wait()
		for range maxRequests {
			s.slots <- struct{}{}
		}
		for session := range s.mcp.Sessions() {
			session.Close()
		}
	})
}

func (s *Server) tick() {
	ticker := time.NewTicker(clockStep)
	defer ticker.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case now := <-ticker.C:
			s.step(now)
		}
	}
}

// step closes idle sessions and notifies the clock's subscribers.
func (s *Server) step(now time.Time) {
	for session := range s.mcp.Sessions() {
		if s.sessions.endIdle(session.ID(), now.Add(-idleAfter)) {
			session.Close()
		}
	}
	s.updated(clockURI)
}

// ServeHTTP serves the MCP endpoint on any path.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !isLocal(r.Host) || !isLocalOrigin(r.Header.Get("Origin")) {
		http.Error(w, "the demo server accepts only local requests", http.StatusForbidden)
		return
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		http.Error(w, fmt.Sprintf("the server is stopping, or answers %d requests, its limit", maxRequests), http.StatusServiceUnavailable)
		return
	}
	out := timeoutWriter{w}
	defer out.setDeadline() // covers the data that is flushed after the handler returns
	if r.Header.Get("Mcp-Protocol-Version") >= modern {
		s.stateless.ServeHTTP(out, r)
		return
	}
	r, leave := s.sessions.enter(r)
	defer leave()
	s.stateful.ServeHTTP(out, r)
}

// ServeLines serves one client with newline-delimited messages until the client disconnects or the
// server is closed.
func (s *Server) ServeLines(in io.ReadCloser, out io.WriteCloser) error {
	return s.mcp.Run(s.ctx, &mcp.IOTransport{Reader: in, Writer: out})
}

// endWithSession cancels a call when its session or the server ends. Nothing else would cancel it
// once its connection is gone.
func (s *Server) endWithSession(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, r mcp.Request) (mcp.Result, error) {
		life := s.sessions.contextOf(r.GetSession().ID())
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		defer context.AfterFunc(life, func() { cancel(context.Cause(life)) })()
		return next(ctx, method, r)
	}
}

// A timeoutWriter is a ResponseWriter that times out if the client does not read. It is needed
// because writing a note blocks until all subscribers have been notified.
type timeoutWriter struct{ http.ResponseWriter }

func (w timeoutWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w timeoutWriter) Write(data []byte) (int, error) {
	w.setDeadline()
	return w.ResponseWriter.Write(data)
}

func (w timeoutWriter) setDeadline() {
	http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(writeTimeout)) // not every ResponseWriter supports deadlines
}

// isLocalOrigin reports whether origin is empty or local. It blocks other sites' pages that are
// open in a local browser.
func isLocalOrigin(origin string) bool {
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && isLocal(u.Host)
}

// isLocal reports whether host, with an optional port, is localhost or a loopback address. Other
// names are not local, even if they resolve to this machine.
func isLocal(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if len(host) > 1 && host[0] == '[' {
		host = host[1 : len(host)-1]
	}
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

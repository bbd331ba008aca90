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
	maxBody      = 1 << 20          // bytes of one request
	maxRequests  = 2 * maxSessions  // at the same time: streams are among them
	clockStep    = 5 * time.Second  // between updates of the clock, for who is subscribed
	writeTimeout = 10 * time.Second // for a client that does not read
	modern       = "2026-07-28"     // the first revision without sessions
)

// A Server is the demo upstream. Make one with New, and Close it.
type Server struct {
	mcp       *mcp.Server
	stateful  http.Handler // for revisions before modern
	stateless http.Handler // for the others

	life   context.Context // ends with Close
	end    context.CancelCauseFunc
	closed sync.Once
	places chan struct{} // each request that is served has put one in; Close takes all places
	clock  sync.WaitGroup

	sessions sessions
	notes    notes
	counter  counter
	secret   []byte // proves that a requestState is ours
}

// New starts a server. Close ends it.
func New() *Server {
	s := &Server{secret: []byte(rand.Text()), places: make(chan struct{}, maxRequests)}
	s.life, s.end = context.WithCancelCause(context.Background())
	s.sessions.life = s.life
	s.mcp = mcp.NewServer(&mcp.Implementation{Name: "mcpraft-demo", Title: "mcpraft demo", Version: "1.0.0"}, &mcp.ServerOptions{
		Instructions:       "A server to try things with. Start with the tool add.",
		CompletionHandler:  s.complete,
		SubscribeHandler:   s.subscribe,
		UnsubscribeHandler: func(context.Context, *mcp.UnsubscribeRequest) error { return nil },
	})
	s.mcp.AddReceivingMiddleware(s.endWithSession, s.grant, tellOfCalls)
	s.addTools()
	s.addResources()
	s.addPrompts()
	// The SDK speaks the newest revision only without sessions, and the others in full only with
	// them. Both handlers lead to the same server, so that a change reaches the clients of either.
	get := func(*http.Request) *mcp.Server { return s.mcp }
	s.stateful = mcp.NewStreamableHTTPHandler(get, &mcp.StreamableHTTPOptions{MaxRequestBodyBytes: maxBody, EventStore: &s.sessions})
	s.stateless = mcp.NewStreamableHTTPHandler(get, &mcp.StreamableHTTPOptions{MaxRequestBodyBytes: maxBody, Stateless: true, PropagateRequestCancellation: true})
	s.clock.Go(s.tick)
	return s
}

// Close ends every call and stream, and waits until they have ended. Requests that
// come later are refused.
func (s *Server) Close() {
	s.closed.Do(func() {
		s.end(errors.New("the server is stopping"))
		s.clock.Wait()
		for range maxRequests {
			s.places <- struct{}{}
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
		case <-s.life.Done():
			return
		case now := <-ticker.C:
			s.step(now)
		}
	}
}

// step moves the clock and forgets idle sessions.
func (s *Server) step(now time.Time) {
	for session := range s.mcp.Sessions() {
		if s.sessions.endIdle(session.ID(), now.Add(-idleAfter)) {
			session.Close()
		}
	}
	s.updated(clockURI)
}

// ServeHTTP answers one request of the MCP endpoint, whatever its path.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !isLocal(r.Host) || !isLocalOrigin(r.Header.Get("Origin")) {
		http.Error(w, "the demo server answers this machine only", http.StatusForbidden)
		return
	}
	select {
	case s.places <- struct{}{}:
		defer func() { <-s.places }()
	default:
		http.Error(w, fmt.Sprintf("the server is stopping, or answers %d requests, its limit", maxRequests), http.StatusServiceUnavailable)
		return
	}
	out := impatient{w}
	defer out.hurry() // what is still buffered is sent after this
	if r.Header.Get("Mcp-Protocol-Version") >= modern {
		s.stateless.ServeHTTP(out, r)
		return
	}
	r, leave := s.sessions.enter(r)
	defer leave()
	s.stateful.ServeHTTP(out, r)
}

// ServeLines serves one client, a message on each line, until it ends the connection or the server is closed.
func (s *Server) ServeLines(in io.ReadCloser, out io.WriteCloser) error {
	return s.mcp.Run(s.life, &mcp.IOTransport{Reader: in, Writer: out})
}

// endWithSession ends a call when its session ends, or the server: nothing else does
// once the connection that brought it is gone.
func (s *Server) endWithSession(next mcp.MethodHandler) mcp.MethodHandler {
	return func(ctx context.Context, method string, r mcp.Request) (mcp.Result, error) {
		life := s.sessions.lifeOf(r.GetSession().ID())
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		defer context.AfterFunc(life, func() { cancel(context.Cause(life)) })()
		return next(ctx, method, r)
	}
}

// An impatient response gives up on a client that does not read: whoever changes a
// note waits until all have been told.
type impatient struct{ http.ResponseWriter }

func (w impatient) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w impatient) Write(data []byte) (int, error) {
	w.hurry()
	return w.ResponseWriter.Write(data)
}

func (w impatient) hurry() {
	http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(writeTimeout)) // not every carrier has one
}

// isLocalOrigin keeps out pages of other sites that a browser here has open.
func isLocalOrigin(origin string) bool {
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && isLocal(u.Host)
}

// isLocal reports whether host, perhaps with a port, is this machine by name: a
// foreign name that resolves to this machine is not.
func isLocal(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if len(host) > 1 && host[0] == '[' {
		host = host[1 : len(host)-1]
	}
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

package frontend

import (
	"container/list"
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// A TCPServer serves MCP over TCP, for plain connections and for *tls.Conn (docs/format/tcp.md). It behaves like an
// http.Server.
type TCPServer struct {
	f                  *Frontend
	maxUnauthenticated int // maximum length of unauthenticated
	work               sync.WaitGroup

	mu              sync.Mutex
	listener        net.Listener
	unauthenticated list.List // unauthenticated net.Conns, oldest first
	open            map[*connection]struct{}
	closed          bool
}

// TCPServer returns a new server for f. The argument limits the number of unauthenticated
// connections. At the limit, a new connection evicts the oldest, so that they cannot lock out
// clients that authenticate promptly.
func (f *Frontend) TCPServer(strangers int) *TCPServer {
	return &TCPServer{f: f, maxUnauthenticated: max(strangers, 1), open: make(map[*connection]struct{})}
}

// Serve accepts connections until Shutdown or Close is called, and then returns
// http.ErrServerClosed.
func (s *TCPServer) Serve(l net.Listener) error {
	s.mu.Lock()
	if s.listener = l; s.closed {
		_ = l.Close()
	}
	s.mu.Unlock()
	for {
		nc, err := l.Accept()
		if !s.serveConn(nc) {
			return http.ErrServerClosed
		}
		if err != nil {
			return err
		}
	}
}

// serveConn starts serving nc, which may be nil. It returns false if s is closed.
func (s *TCPServer) serveConn(nc net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if nc == nil {
		return !s.closed
	}
	if s.closed {
		pipe.Sever(nc)
		return false
	}
	if s.unauthenticated.Len() == s.maxUnauthenticated {
		pipe.Sever(s.unauthenticated.Remove(s.unauthenticated.Front()).(net.Conn))
	}
	stranger := s.unauthenticated.PushBack(nc)
	s.work.Go(func() {
		defer pipe.Sever(nc)
		if err := supervise.Contain(func() error { s.serve(nc, stranger); return nil }); err != nil {
			s.f.log.Error("panic", "remote", nc.RemoteAddr().String(), "error", err)
		}
	})
	return true
}

// serve admits one client and handles its messages.
func (s *TCPServer) serve(nc net.Conn, stranger *list.Element) {
	f, began := s.f, time.Now()
	_ = nc.SetDeadline(began.Add(headerTimeout))
	wire := pipe.Accept(nc)
	a := admission{epoch: f.epoch.Load(), request: exchange.Request{ID: f.ids.Next(), Remote: hostname(nc.RemoteAddr().String())}}
	a.request.Peer, a.request.Local = nc.RemoteAddr().String(), nc.LocalAddr()
	id, err := f.admitTCP(wire, &a)
	var c *connection
	conn := capacity.ConnOf(nc)
	if err == nil {
		err = conn.Begin()
	}
	if err == nil {
		c, err = f.connect(a, nil, conn, transportTCP)
	}
	if err != nil {
		defer s.remove(stranger, nil)
		f.rejectTCP(wire, nc, id, &exchange.Message{Request: &a.request, Began: began, Server: a.request.Alias}, a.path, err)
		return
	}
	defer c.release()
	s.markAuthenticated(stranger, c)
	defer s.remove(stranger, c)
	if wire.Write(append(mcp.Answer(id, f.opened()).Bytes(), '\n')) != nil {
		return
	}
	_ = nc.SetDeadline(time.Time{})
	wire.SetLimits(c.limits())
	c.serve(wire)
}

// markAuthenticated replaces an unauthenticated entry with the connection c.
func (s *TCPServer) markAuthenticated(stranger *list.Element, c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unauthenticated.Remove(stranger)
	s.open[c] = struct{}{}
}

// remove removes a client, whether or not it has authenticated.
func (s *TCPServer) remove(stranger *list.Element, c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unauthenticated.Remove(stranger)
	delete(s.open, c)
}

// admitTCP reads the first line, resolves the endpoint and authenticates the caller. It returns the
// ID for the response.
func (f *Frontend) admitTCP(wire *pipe.Conn, a *admission) (mcp.ID, error) {
	line, err := wire.First()
	switch {
	case errors.Is(err, pipe.ErrTooLarge):
		return "", fault.New(fault.TooLarge, "the first line has more than %d bytes", pipe.MaxOpening).WithHint("begin with %s", pipe.OpeningExample)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "", fault.New(fault.Invalid, "did not receive a complete first line within %v", headerTimeout).WithHint("begin with %s and a line feed", pipe.OpeningExample)
	case err != nil:
		return "", err
	}
	o, err := pipe.ParseOpening(line)
	if e, ok := errors.AsType[*mcp.Error](err); ok {
		return e.ID, e
	}
	a.path, a.request.Prefix = f.route(o.Endpoint), f.prefix
	a.request.Only, a.request.Stateless = optionsOf(a.path)
	if a.resource, a.request.Alias, a.request.Find = resourceKindOf(a.path); a.resource != endpoint {
		return o.ID, f.noSuchResource(o.Endpoint[:min(len(o.Endpoint), maxShownPath)])
	}
	if err := checkSelection(&a.request); err != nil {
		return o.ID, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), headerTimeout)
	defer cancel()
	return o.ID, f.identify(ctx, a, o.Token)
}

const maxShownPath = 256 // bytes

// rejectTCP sends a client the reason for its rejection, unless it has disconnected.
func (f *Frontend) rejectTCP(wire *pipe.Conn, nc net.Conn, id mcp.ID, m *exchange.Message, path string, err error) {
	_, ours := errors.AsType[*fault.Error](err)
	if _, wrong := errors.AsType[*mcp.Error](err); !ours && !wrong {
		return
	}
	m.Ended(nil, err)
	f.report(context.Background(), m, http.MethodPost, path, err)
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = nc.SetDeadline(time.Now().Add(time.Second))
	_ = wire.Write(append(mcp.Failed(id, mcp.FromFault(err, m.Request.ID)).Bytes(), '\n'))
	wire.Close(ctx, err)
}

// opened returns the result for a successful first line.
func (f *Frontend) opened() []byte {
	type limits struct {
		MessageBytes int `json:"messageBytes"`
		Requests     int `json:"requests"`
	}
	result, _ := mcp.Marshal(struct { // strings and numbers always encode
		Node   string `json:"node"`
		Limits limits `json:"limits"`
	}{f.c.Node, limits{f.c.MaxRequestSize, MaxInFlight}})
	return result
}

// Shutdown stops accepting connections and waits for the open ones, which Frontend.LetGo ends. It
// closes them when ctx is done.
func (s *TCPServer) Shutdown(ctx context.Context) error {
	s.stopAccepting()
	defer context.AfterFunc(ctx, s.closeAll)()
	s.work.Wait()
	return ctx.Err()
}

// Close immediately ends all connections and waits for their goroutines.
func (s *TCPServer) Close() error {
	s.stopAccepting()
	s.closeAll()
	s.work.Wait()
	return nil
}

func (s *TCPServer) stopAccepting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed = true; s.listener != nil {
		_ = s.listener.Close()
	}
	for s.unauthenticated.Len() > 0 {
		pipe.Sever(s.unauthenticated.Remove(s.unauthenticated.Front()).(net.Conn))
	}
}

func (s *TCPServer) closeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		c.end(errShutDown)
	}
}

package http1

import (
	"context"
	"errors"
	"log"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// A Server is the fast path in front of a net/http server. Its methods behave like the methods of
// http.Server. It serves one listener.
type Server struct {
	net      *http.Server
	fallback *fallbackListener // set by Serve
	date     date
	draining atomic.Bool

	mu       sync.Mutex // guards the fields below; never held while blocking
	listener net.Listener
	conns    map[*conn]struct{}
	drained  chan struct{} // closed when the last connection has ended; nil before Shutdown
}

// New returns a Server in front of s, which must not be used otherwise. The Handler,
// ReadHeaderTimeout, IdleTimeout, ConnContext and ErrorLog of s also apply to the fast path. Both
// timeouts must be set.
func New(s *http.Server) *Server {
	return &Server{net: s, conns: make(map[*conn]struct{})}
}

// Serve serves connections from l until Shutdown or Close is called. It then returns
// http.ErrServerClosed without waiting for them.
func (s *Server) Serve(l net.Listener) error {
	defer l.Close()
	if !s.open(l) {
		return http.ErrServerClosed
	}
	rest := make(chan struct{})
	go func() { // ends when its listener is closed; awaited below
		defer close(rest)
		_ = s.net.Serve(s.fallback)
	}()
	err := s.accept(l)
	_ = s.fallback.Close()
	<-rest
	if s.draining.Load() {
		return http.ErrServerClosed
	}
	return err
}

// open registers l and reports whether the server is still running.
func (s *Server) open(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listener, s.fallback = l, newFallbackListener(l.Addr())
	return !s.draining.Load()
}

func (s *Server) accept(l net.Listener) error {
	for {
		nc, err := l.Accept()
		if err != nil {
			return err
		}
		c := newConn(s, nc)
		if !s.add(c) {
			nc.Close()
			return net.ErrClosed
		}
		go func() { // Shutdown waits for it
			defer s.remove(c)
			c.serve()
		}()
	}
}

func (s *Server) add(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining.Load() {
		return false
	}
	s.conns[c] = struct{}{}
	return true
}

func (s *Server) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	if s.drained != nil && len(s.conns) == 0 {
		close(s.drained)
	}
}

// Shutdown stops accepting connections, closes idle ones, and waits until the remaining requests
// finish or ctx is done.
func (s *Server) Shutdown(ctx context.Context) error {
	var wg sync.WaitGroup
	var err error
	wg.Go(func() { err = s.net.Shutdown(ctx) })
	lane := s.drain(ctx)
	wg.Wait()
	return errors.Join(lane, err)
}

func (s *Server) drain(ctx context.Context) error {
	drained := s.stop(func(c *conn) {
		if c.state.CompareAndSwap(idle, closed) {
			c.abort()
		}
	})
	select {
	case <-drained:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close closes all connections without waiting.
func (s *Server) Close() error {
	s.stop(func(c *conn) {
		c.cancel(http.ErrServerClosed)
		c.abort()
	})
	return s.net.Close()
}

// stop stops accepting connections and calls end for each open connection. The returned channel is
// closed when all have ended.
func (s *Server) stop(end func(*conn)) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.draining.Store(true)
	if s.listener != nil {
		s.listener.Close()
	}
	for c := range s.conns {
		end(c)
	}
	if s.drained == nil {
		s.drained = make(chan struct{})
		if len(s.conns) == 0 {
			close(s.drained)
		}
	}
	return s.drained
}

func (s *Server) log(format string, args ...any) {
	if l := s.net.ErrorLog; l != nil {
		l.Printf(format, args...)
		return
	}
	log.Printf(format, args...)
}

package frontend

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"
)

// unauthenticatedConns tracks whether each HTTP/2 connection has been used only by unauthenticated
// clients. Such a connection can be idle no longer than a new HTTP/1.1 connection, so that they
// cannot fill the port. Unlike with HTTP/1.1, it is not closed after a response, because a proxy
// may send other clients' requests over it.
type unauthenticatedConns struct {
	mu    sync.Mutex
	conns map[net.Conn]bool
}

func newUnauthenticatedConns() *unauthenticatedConns {
	return &unauthenticatedConns{conns: make(map[net.Conn]bool)}
}

// onConnState is the http.Server.ConnState hook.
func (s *unauthenticatedConns) onConnState(nc net.Conn, state http.ConnState) {
	secure, ok := nc.(*tls.Conn)
	if !ok || secure.ConnectionState().NegotiatedProtocol != "h2" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch state {
	case http.StateActive: // first reported before any request
		if _, open := s.conns[nc]; !open {
			s.conns[nc] = true
		}
		_ = nc.SetReadDeadline(time.Time{}) // net/http does not reset the deadline
	case http.StateIdle:
		if s.conns[nc] {
			_ = nc.SetReadDeadline(time.Now().Add(headerTimeout))
		}
	case http.StateClosed:
		delete(s.conns, nc)
	}
}

// markAuthenticated records that an authenticated client uses the connection of r.
func (s *unauthenticatedConns) markAuthenticated(r *http.Request) {
	if r.ProtoMajor < 2 {
		return
	}
	nc, _ := r.Context().Value(connectionKey{}).(net.Conn)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns[nc] {
		s.conns[nc] = false
	}
}

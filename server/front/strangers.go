package front

import (
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"time"
)

// strangers are the connections of HTTP/2, by whether they are used by strangers only:
// those may be idle for no longer than a new one of HTTP/1.1, or they would fill the
// port. They are not closed behind their answers, as HTTP/1.1 is, because a proxy sends
// the requests of others over them, too.
type strangers struct {
	mu    sync.Mutex
	conns map[net.Conn]bool
}

func newStrangers() *strangers { return &strangers{conns: make(map[net.Conn]bool)} }

// turn is http.Server.ConnState.
func (s *strangers) turn(nc net.Conn, state http.ConnState) {
	secure, ok := nc.(*tls.Conn)
	if !ok || secure.ConnectionState().NegotiatedProtocol != "h2" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch state {
	case http.StateActive: // the first time before there is a request
		if _, open := s.conns[nc]; !open {
			s.conns[nc] = true
		}
		_ = nc.SetReadDeadline(time.Time{}) // net/http sets none itself
	case http.StateIdle:
		if s.conns[nc] {
			_ = nc.SetReadDeadline(time.Now().Add(headerTimeout))
		}
	case http.StateClosed:
		delete(s.conns, nc)
	}
}

// know notes that somebody who is known uses the connection of r.
func (s *strangers) know(r *http.Request) {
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

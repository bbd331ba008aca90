package server

import (
	"cmp"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/port"
	"github.com/mcpraft/mcpraft/server/calls/frontend"
)

// Connection timeouts of the admin port. Each route sets its own request deadline.
const (
	headerTimeout = 5 * time.Second
	readTimeout   = 30 * time.Second
	writeTimeout  = 30 * time.Second
)

func (s *Server) buildAdminPort() {
	limiter := s.capacity.NewLimiter(adminConnections(s.resources.Descriptors))
	s.admin = port.New("admin", s.bounded(s.c.Admin, limiter), s.c.AdminTLS, http1, s.newAdminServer, s.log)
}

// buildClientPorts creates the MCP ports, which have one common share of the file descriptors.
func (s *dataPlane) buildClientPorts() {
	clients := s.capacity.ClientConnections
	s.clients = []*port.Port{port.New("mcp", s.bounded(s.c.MCP, clients), s.c.MCPTLS, http2, func() port.Server { return s.front.Server() }, s.log)}
	if s.c.TCP != nil {
		strangers := int(min(s.resources.Descriptors*unauthenticatedShare/100, maxUnauthenticated))
		s.clients = append(s.clients, port.New("tcp", s.bounded(s.c.TCP, clients), s.c.TCPTLS, nil, func() port.Server { return s.front.TCPServer(strangers) }, s.log))
	}
}

// maxUnauthenticated limits the TCP connections that have not sent their first line.
const maxUnauthenticated = 4096

// The application protocols of the ports. Admin API streams use an HTTP upgrade, which HTTP/2 does
// not support.
var (
	http1 = []string{"http/1.1"}
	http2 = []string{"h2", "http/1.1"}
)

// newAdminServer returns a server for the admin port.
func (s *Server) newAdminServer() port.Server {
	return &http.Server{
		Handler:           s.api,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       cmp.Or(s.c.Gateway.IdleTimeout, frontend.DefaultIdleTimeout),
		MaxHeaderBytes:    adminapi.MaxHeaderBytes,
		ConnState:         port.TrackRequests,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
}

// secure reports whether the client of an admin request uses TLS to this node or to a trusted
// proxy. It is used only for cookies, so a forged header harms only the client that sent it.
func (s *Server) secure(r *http.Request) bool {
	return r.TLS != nil || s.proxied.Load() && r.Header.Get("X-Forwarded-Proto") == "https"
}

// bounded wraps l with a connection limit and the firewall.
func (s *dataPlane) bounded(l net.Listener, limiter *capacity.Limiter) *port.BoundedListener {
	b := port.NewBoundedListener(l, limiter, s.firewall.Admits, s.log)
	s.firewall.Watch(b.Recheck)
	return b
}

func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// portOf returns the TCP port of l, or 0 if l is nil or in memory.
func portOf(l net.Listener) uint16 {
	if l == nil {
		return 0
	}
	tcp, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return 0
	}
	return uint16(tcp.Port)
}

// publicURL returns the URL at which clients reach the MCP listener.
func (s *dataPlane) publicURL() string { return cmp.Or(s.c.Auth.PublicURL, s.listenerURL()) }

// listenerURL returns the advertised URL of this node's MCP listener.
func (s *dataPlane) listenerURL() string {
	scheme := "http://"
	if s.c.MCPTLS != nil {
		scheme = "https://"
	}
	return scheme + cmp.Or(s.c.Node.MCPAddr, s.c.MCP.Addr().String())
}

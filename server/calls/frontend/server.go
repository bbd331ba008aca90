package frontend

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/calls/frontend/http1"
)

// Connection limits. Requests have separate deadlines.
const (
	headerTimeout = 5 * time.Second // from the first byte of a request to the end of its headers
	maxH2Streams  = 250             // concurrent requests per HTTP/2 connection
)

// Server returns a new server for f that accepts plain connections and *tls.Conn, with HTTP/2 if
// negotiated. The HTTP/1.1 fast path serves common requests, and net/http serves the rest.
func (f *Frontend) Server() *http1.Server { return http1.New(f.netServer()) }

// netServer returns the net/http server. It has no ReadTimeout or WriteTimeout, which would end
// streams.
func (f *Frontend) netServer() *http.Server {
	return &http.Server{
		Handler:           f,
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       f.c.IdleTimeout,
		MaxHeaderBytes:    MaxHeader,
		ConnContext:       withConnection,
		ConnState:         f.unauthenticated.onConnState,
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: maxH2Streams},
		ErrorLog:          slog.NewLogLogger(f.log.Handler(), slog.LevelDebug),
	}
}

// connectionKey is the context key of a request's connection.
type connectionKey struct{}

func withConnection(ctx context.Context, nc net.Conn) context.Context {
	return context.WithValue(context.WithValue(ctx, connectionKey{}, nc), handlersKey{}, new(atomic.Int32))
}

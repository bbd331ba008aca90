package server

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/admin"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/port"
)

// statusDrainTimeout is how long startup waits for pending status requests once it can continue.
const statusDrainTimeout = time.Second

// A waitingStart reports on the admin port why the node's startup is delayed.
type waitingStart struct {
	c      *Config
	reason atomic.Pointer[error]
	stop   func() // releases the admin port; nil if the port is not in use
}

// setReason implements raftnode.Config.Waiting.
func (w *waitingStart) setReason(why error) {
	if w.c.Waiting != nil {
		w.c.Waiting(why)
	}
	if why == nil {
		if w.stop != nil {
			w.stop()
			w.stop = nil
		}
		return
	}
	w.reason.Store(&why)
	if tcp, ok := w.c.Admin.(*net.TCPListener); ok && w.stop == nil {
		w.stop = w.serve(tcp)
	}
}

// serve serves the status on tcp until stop is called, and leaves the port open. The firewall does
// not apply, because its rules are in the state, which is not open yet.
func (w *waitingStart) serve(tcp *net.TCPListener) (stop func()) {
	var l net.Listener = port.NewBoundedListener(borrowedListener{tcp}, capacity.NewLimiter(adminConnections(descriptors(os.ReadFile))), func(net.Conn) bool { return true }, w.c.Logger)
	if w.c.AdminTLS != nil {
		l = tls.NewListener(l, w.c.AdminTLS)
	}
	server := &http.Server{
		Handler:      admin.Waiting(func() error { return *w.reason.Load() }),
		ReadTimeout:  headerTimeout,
		WriteTimeout: writeTimeout,
		ErrorLog:     slog.NewLogLogger(w.c.Logger.Handler(), slog.LevelDebug),
	}
	server.SetKeepAlivesEnabled(false)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) }) // a listener error recurs when the node serves on the port
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), statusDrainTimeout)
		defer cancel()
		if server.Shutdown(ctx) != nil {
			_ = server.Close()
		}
		serving.Wait()
		_ = tcp.SetDeadline(time.Time{})
	}
}

// A borrowedListener wraps a listener that must stay open. Close only interrupts Accept.
type borrowedListener struct{ *net.TCPListener }

func (b borrowedListener) Close() error { return b.SetDeadline(time.Unix(1, 0)) }

// Package port runs the listeners of a node. A [Port] keeps its address while its server restarts, and
// a [BoundedListener] applies the firewall and a limit on connections.
package port

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/coalesce"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// acceptPause follows an Accept error, such as too many open files.
const acceptPause = 50 * time.Millisecond

// queueGrace is the time that a stopping port leaves for the requests of the last connections to arrive.
const queueGrace = 250 * time.Millisecond

// A Server serves a port. It is an *http.Server or behaves like one.
type Server interface {
	Serve(l net.Listener) error
	Shutdown(ctx context.Context) error
	Close() error
}

// A Port is a listener and its HTTP server. The supervisor can restart the server. The listener
// lives as long as the process, so that no other process can take the address during a restart.
type Port struct {
	Name      string
	Listener  net.Listener
	socket    net.Listener  // Listener without TLS and limits
	newServer func() Server // called on each start
	log       *slog.Logger
	conns     chan net.Conn // accepted but not yet taken by the HTTP server

	stopping sync.Once
	closeAt  time.Time // when Drain can close the listener; set by stopping

	mu     sync.Mutex // guards server
	server Server     // the most recently started server; nil before the first start
}

// New returns a port for b. If t is not nil, the port uses TLS and offers the given application
// protocols.
func New(name string, b *BoundedListener, t *tls.Config, protocols []string, newServer func() Server, log *slog.Logger) *Port {
	var l net.Listener = b
	if t != nil {
		t = t.Clone()
		t.NextProtos = protocols
		t.DynamicRecordSizingDisabled = true // clients need whole messages, and each record costs a write
		l = tls.NewListener(coalesce.Listener{Listener: l}, t)
	}
	return &Port{Name: name, Listener: l, socket: b.Listener, newServer: newServer, log: log, conns: make(chan net.Conn)}
}

// Accept passes connections to the running server until ctx is done or the port is drained. The
// listener is closed when it returns.
func (p *Port) Accept(ctx context.Context) {
	stop := context.AfterFunc(ctx, func() { p.Listener.Close() })
	defer stop()
	for {
		nc, err := p.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			p.log.Warn("accept", "port", p.Name, "err", err)
			if wait.Sleep(ctx, acceptPause) != nil {
				return
			}
			continue
		}
		select {
		case p.conns <- nc:
		case <-ctx.Done():
			nc.Close()
			return
		}
	}
}

// Serve runs one instance of the HTTP server. It closes all connections when ctx is done, so Drain
// must be called first.
func (p *Port) Serve(ctx context.Context) error {
	server := p.newServer()
	p.mu.Lock()
	p.server = server
	p.mu.Unlock()
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	err := server.Serve(&instanceListener{port: p, closed: make(chan struct{})})
	if errors.Is(err, http.ErrServerClosed) {
		<-ctx.Done() // drained; wait to be stopped
		return nil
	}
	return err
}

// StopAccepting refuses new connections, so that their clients can safely try another node. If possible,
// the listener stays open until Drain. Closing it resets the connections in the kernel's accept queue,
// whose clients have sent a request and cannot know that it did not run.
func (p *Port) StopAccepting() {
	p.stopping.Do(func() {
		if refuseNew(p.socket) {
			p.closeAt = time.Now().Add(queueGrace)
		} else {
			p.Listener.Close()
		}
	})
}

// Drain calls StopAccepting, closes the listener, and waits for running requests until ctx is done.
func (p *Port) Drain(ctx context.Context) {
	p.StopAccepting()
	_ = wait.Sleep(ctx, time.Until(p.closeAt))
	p.Listener.Close()
	p.mu.Lock()
	server := p.server
	p.mu.Unlock()
	if server == nil {
		return
	}
	if err := server.Shutdown(ctx); err != nil {
		p.log.Warn("closed connections that did not drain in time", "port", p.Name, "err", err)
	}
}

// instanceListener is the listener of one instance of the HTTP server.
type instanceListener struct {
	port   *Port
	once   sync.Once
	closed chan struct{}
}

func (l *instanceListener) Accept() (net.Conn, error) {
	select {
	case nc := <-l.port.conns:
		return nc, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *instanceListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *instanceListener) Addr() net.Addr { return l.port.Listener.Addr() }

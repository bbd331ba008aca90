package outbound

import (
	"context"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
)

// A PrivateAccess allows or denies private addresses for several guards, and can change while they are in
// use. The zero value denies them.
type PrivateAccess struct {
	allowed atomic.Bool

	// The pointers are weak because the Close of a connection cannot be observed.
	mu    sync.Mutex
	conns map[weak.Pointer[netdial.Conn]]struct{}
}

// Set changes the access. A denial closes the open connections to private addresses.
func (p *PrivateAccess) Set(allowed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.allowed.Store(allowed); allowed {
		return
	}
	for ref := range p.conns {
		if conn := ref.Value(); conn != nil {
			conn.Close()
		}
	}
	clear(p.conns)
}

// add registers a new connection. It fails if a private address was denied during the dial.
func (p *PrivateAccess) add(conn *netdial.Conn) error {
	denial := Guard{}.Permit(conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr())
	p.mu.Lock()
	defer p.mu.Unlock()
	if denial == nil || !p.allowed.Load() {
		return denial
	}
	if p.conns == nil {
		p.conns = make(map[weak.Pointer[netdial.Conn]]struct{})
	}
	ref := weak.Make(conn)
	p.conns[ref] = struct{}{}
	runtime.AddCleanup(conn, p.remove, ref)
	return nil
}

func (p *PrivateAccess) remove(ref weak.Pointer[netdial.Conn]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, ref)
}

// A DialFunc opens a connection, like [net.Dialer.DialContext].
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// DialFunc returns a function that connects only to addresses that g permits. g.Private can close its
// connections.
func (g Guard) DialFunc(timeout time.Duration) DialFunc {
	dial := netdial.Dialer{Timeout: timeout, Control: g.Control}.DialContext
	if g.Private == nil || g.AllowPrivate {
		return dial
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if tcp, ok := conn.(*netdial.Conn); ok {
			if err := g.Private.add(tcp); err != nil {
				conn.Close()
				return nil, err
			}
		}
		return conn, err
	}
}

package httpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"

	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// A DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

type countedConn struct {
	net.Conn
	open   *atomic.Int64
	closed atomic.Bool
}

func (c *countedConn) Close() error {
	if !c.closed.Swap(true) {
		c.open.Add(-1)
	}
	return c.Conn.Close()
}

// SyscallConn exposes the underlying socket.
func (c *countedConn) SyscallConn() (syscall.RawConn, error) {
	file, ok := c.Conn.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	return file.SyscallConn()
}

// CloneTLS returns a copy of base, or the default configuration if base is nil.
func CloneTLS(base *tls.Config) *tls.Config {
	if base != nil {
		return base.Clone()
	}
	return &tls.Config{MinVersion: tls.VersionTLS12}
}

// ErrDialQueue reports that a dial timed out before it started. The dials ahead of it can be slow
// because of this node, the network or the server.
var ErrDialQueue = fmt.Errorf("waiting to dial: %w", os.ErrDeadlineExceeded)

// limitDials makes dial wait while maxDials others are in progress, for at most DialTimeout.
func (c *netTransport) limitDials(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		var slot capacity.Hold
		defer slot.Release()
		if c.dials.Acquire(ctx, &slot, capacity.UsageOf(ctx).At(""), 1) != nil {
			return nil, &NotSentError{Err: cmp.Or(context.Cause(ctx), ErrDialQueue)}
		}
		return dial(ctx, network, addr)
	}
}

// countConns wraps dial to count open connections and to mark dial errors as not sent.
func (c *netTransport) countConns(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if c.beforeDial != nil {
			c.beforeDial()
		}
		ctx, cancel := context.WithTimeout(ctx, DialTimeout)
		defer cancel()
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, &NotSentError{Err: err}
		}
		c.open.Add(1)
		return &countedConn{Conn: nc, open: &c.open}, nil
	}
}

// withTLS wraps dial to perform a TLS handshake.
func (c *netTransport) withTLS(dial DialFunc, base *tls.Config) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(addr)
		config := CloneTLS(base)
		config.ServerName, config.NextProtos = cmp.Or(config.ServerName, host), []string{"http/1.1"}
		ctx, cancel := context.WithTimeout(ctx, HandshakeTimeout)
		defer cancel()
		secure := tls.Client(nc, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			nc.Close()
			return nil, &NotSentError{Err: err}
		}
		return secure, nil
	}
}

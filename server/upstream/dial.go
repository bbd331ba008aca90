package upstream

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// A dialFunc opens a connection, like net.Dialer.DialContext.
type dialFunc func(ctx context.Context, network, addr string) (net.Conn, error)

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

// secureConfig returns a copy of base, or the default configuration if base is nil.
func secureConfig(base *tls.Config) *tls.Config {
	if base != nil {
		return base.Clone()
	}
	return &tls.Config{MinVersion: tls.VersionTLS12}
}

// limited makes dial wait while maxDials others are in progress, for at most dialTimeout.
func (c *netTransport) limited(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		select {
		case c.dials <- struct{}{}:
			defer func() { <-c.dials }()
			return dial(ctx, network, addr)
		case <-time.After(dialTimeout):
			return nil, &notSentError{cause: os.ErrDeadlineExceeded}
		case <-ctx.Done():
			return nil, &notSentError{cause: context.Cause(ctx)}
		}
	}
}

// counted wraps dial to count open connections and to mark dial errors as not sent.
func (c *netTransport) counted(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if c.beforeDial != nil {
			c.beforeDial()
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, &notSentError{cause: err}
		}
		c.open.Add(1)
		return &countedConn{Conn: nc, open: &c.open}, nil
	}
}

// secured wraps dial to perform a TLS handshake.
func (c *netTransport) secured(dial dialFunc, base *tls.Config) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		host, _, _ := net.SplitHostPort(addr)
		config := secureConfig(base)
		config.ServerName, config.NextProtos = cmp.Or(config.ServerName, host), []string{"http/1.1"}
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		secure := tls.Client(nc, config)
		if err := secure.HandshakeContext(ctx); err != nil {
			nc.Close()
			return nil, &notSentError{cause: err}
		}
		return secure, nil
	}
}

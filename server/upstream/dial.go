package upstream

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
)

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

func secureConfig(roots *tls.Config) *tls.Config {
	if roots != nil {
		return roots.Clone()
	}
	return &tls.Config{MinVersion: tls.VersionTLS12}
}

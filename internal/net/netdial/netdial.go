// Package netdial opens every outbound connection, so that none hangs on a dead network path. By
// default, a kernel retransmits for about 15 minutes and sends no keep-alive probes meanwhile.
package netdial

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"
)

// ackTimeout is how long data or keep-alive probes can stay unacknowledged. Tests shorten it.
var ackTimeout = 20 * time.Second

// ErrDeadPath is wrapped by the error of a read or write. The peer may have received the data.
var ErrDeadPath = errors.New("the network stopped delivering packets")

// A Dialer opens connections that fail within 30 seconds on a dead path. The zero value is ready to use.
type Dialer struct {
	Timeout time.Duration                                          // for connecting; 0 means 20 seconds
	Control func(network, address string, c syscall.RawConn) error // see net.Dialer
	TLS     *tls.Config                                            // if not nil, connecting includes a handshake

	// MustRead also ends the connection, on Linux, if a reachable peer stops reading.
	MustRead bool
}

// DialContext is like [net.Dialer.DialContext]. It returns a plain TCP connection as a *Conn.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.Timeout, ackTimeout))
	defer cancel()
	probes := net.KeepAliveConfig{Enable: true, Idle: ackTimeout / 2, Interval: ackTimeout / 10, Count: 5}
	conn, err := (&net.Dialer{Control: d.Control, KeepAliveConfig: probes}).DialContext(ctx, network, address)
	if tcp, ok := conn.(*net.TCPConn); ok {
		c := &Conn{tcp}
		c.limitRetransmission(d.MustRead)
		conn = c
	}
	if err != nil || d.TLS == nil {
		return conn, err
	}
	config := d.TLS.Clone()
	host, _, _ := net.SplitHostPort(address)
	config.ServerName = cmp.Or(config.ServerName, host)
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secure, nil
}

// A Conn is a TCP connection whose errors identify a dead path.
type Conn struct{ *net.TCPConn }

func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	return n, c.explain(err)
}

func (c *Conn) Write(p []byte) (int, error) {
	n, err := c.TCPConn.Write(p)
	return n, c.explain(err)
}

func (c *Conn) explain(err error) error {
	if (err == io.EOF || errors.Is(err, syscall.EPIPE)) && c.timedOut() {
		err = syscall.ETIMEDOUT // the kernel reports the reason to only one system call
	}
	return Explain(err)
}

// Explain wraps ErrDeadPath around the error of a read or write if the path caused it.
func Explain(err error) error {
	switch errno, _ := errors.AsType[syscall.Errno](err); errno {
	case syscall.ETIMEDOUT, syscall.EHOSTUNREACH, syscall.EHOSTDOWN, syscall.ENETUNREACH, syscall.ENETDOWN, syscall.EADDRNOTAVAIL:
		return fmt.Errorf("%w: %w", ErrDeadPath, err)
	default:
		return err
	}
}

// control calls f with the socket, unless c is closed.
func (c *Conn) control(f func(fd int)) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) })
	}
}

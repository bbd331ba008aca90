package pipe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// linger is how long this end keeps reading after it starts to close a connection. Closing with
// unread data would reset the connection, and the peer could lose the last line, which gives the
// reason.
const linger = 500 * time.Millisecond

// TCP is the transport for tcp:// and tls:// URLs, with one message per line. If there is a bearer
// token or the URL has a path, they are sent first in an Opening.
type TCP struct{}

// Open connects to the server. If the server rejects the Opening, the error is a *Refusal.
func (TCP) Open(ctx context.Context, o Options) (*Pipe, error) {
	u, err := o.url("tcp", "tls")
	if err != nil {
		return nil, err
	}
	nc, err := o.dial(ctx, u.Host, u.Scheme == "tls")
	if err != nil {
		return nil, err
	}
	c := newConn(nc, o.Limits)
	token, _ := strings.CutPrefix(o.Header.Get("Authorization"), "Bearer ")
	if path := strings.TrimSuffix(u.Path, "/"); token != "" || path != "" {
		stop := context.AfterFunc(ctx, func() { Sever(nc) })
		err = c.open(Opening{ID: mcp.TextID("open"), Token: token, Endpoint: path})
		if !stop() {
			err = context.Cause(ctx)
		}
	}
	if err != nil {
		Sever(nc)
		return nil, err
	}
	return Start(c, o), nil
}

// A Conn is the Wire of a TCP connection.
type Conn struct {
	*lineReader
	nc      net.Conn
	lingers bool
}

// Accept returns the Wire for an accepted connection. Call SetLimits after reading the first line.
func Accept(nc net.Conn) *Conn {
	c := newConn(nc, Limits{})
	c.lingers = true
	return c
}

// SetLimits sets the connection's limits. It must be called before the first Read.
func (c *Conn) SetLimits(l Limits) { c.limits = l }

func newConn(nc net.Conn, l Limits) *Conn {
	c := &Conn{lineReader: newLineReader(nc, l), nc: nc}
	c.deadline = nc.SetReadDeadline
	return c
}

// First reads the opening line, which is not delivered to the Pipe. The caller must limit the wait
// with a deadline on the connection, and may retain the line.
func (c *Conn) First() ([]byte, error) {
	defer func(d time.Duration) { c.limits.ReadTimeout = d }(c.limits.ReadTimeout)
	c.limits.ReadTimeout = 0
	block, err := c.next(1, MaxOpening)
	if err != nil {
		return nil, err
	}
	return bytes.Clone(block[0]), nil
}

// open sends the opening line and waits for the response.
func (c *Conn) open(o Opening) error {
	if err := c.Write(append(bytes.Clone(o.Message().Bytes()), '\n')); err != nil {
		return err
	}
	line, err := c.First()
	if errors.Is(err, io.EOF) {
		return errors.New("the server closed the connection without a response; if it expects TLS, use tls://")
	}
	if err != nil {
		return err
	}
	m, err := mcp.Parse(line, mcp.FromUpstream)
	switch {
	case err == nil && m.Err() != nil:
		return &Refusal{Answer: m.Err()}
	case err != nil || m.Kind() != mcp.KindResult || m.ID() != o.ID:
		return fmt.Errorf("the server did not respond to %s, which carries the token; check that this is its port for MCP over TCP", MethodOpen)
	}
	return nil
}

// Write implements Wire.
func (c *Conn) Write(lines []byte) error {
	_, err := c.nc.Write(lines)
	return err
}

// Close implements Wire. TCP cannot carry the cause.
func (c *Conn) Close(ctx context.Context, _ error) {
	defer Sever(c.nc)
	half, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, linger)
	defer cancel()
	defer context.AfterFunc(ctx, func() { Sever(c.nc) })()
	if half.CloseWrite() == nil && c.lingers {
		_, _ = io.Copy(io.Discard, c.nc)
	}
}

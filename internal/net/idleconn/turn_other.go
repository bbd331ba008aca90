//go:build !unix

package idleconn

import "net"

// A Turn is not supported on this platform, which cannot check a connection without blocking. Each
// exchange therefore gets a new connection.
type Turn struct{}

// NewTurn returns nil.
func NewTurn(net.Conn) *Turn { return nil }

// Take is never called on this platform.
func (*Turn) Take(_, _ []byte, _ bool) (written, n int, err error) { return 0, 0, nil }

// Offer is never called on this platform.
func (*Turn) Offer([]byte) {}

// ReadReady is never called on this platform.
func (*Turn) ReadReady([]byte) int { return 0 }

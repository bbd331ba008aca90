package dev

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/netdial"
)

// A devLink is a private connection between mcpraft dev and one process of a node. The process
// echoes what it receives, but only while its MCP port is open, and it opens that port only once.
// An echo before and after a dial therefore proves that the dial reached this process. Asking the
// port for a cluster ID cannot prove that: the port can change hands between two connections.
type devLink struct {
	mu   sync.Mutex // held for one exchange
	conn net.Conn
	sent uint64 // number of the last ping; the echo of an earlier ping can still arrive
}

// newDevLink returns a link and the end to pass to the process. The caller closes both.
func newDevLink() (*devLink, *os.File, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, nil, fmt.Errorf("cannot create a socket pair: %w", err)
	}
	defer ours.Close()
	conn, err := net.FileConn(ours)
	if err != nil {
		theirs.Close()
		return nil, nil, err
	}
	return &devLink{conn: conn}, theirs, nil
}

// dial connects to addr, the MCP port of the process. It fails if another process may have accepted
// the connection, and sends nothing in that case.
func (l *devLink) dial(ctx context.Context, addr string) (net.Conn, error) {
	if err := l.ping(); err != nil {
		return nil, err
	}
	conn, err := netdial.Dialer{}.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if err := l.ping(); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// ping returns nil if the process had its MCP port open at some point during the call.
func (l *devLink) ping() error {
	deadline := time.Now().Add(frontProbeLimit) // includes the wait for the lock
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent++
	err := l.conn.SetDeadline(deadline)
	if err == nil {
		err = binary.Write(l.conn, binary.BigEndian, l.sent)
	}
	for echo := uint64(0); err == nil && echo != l.sent; {
		err = binary.Read(l.conn, binary.BigEndian, &echo)
	}
	return err
}

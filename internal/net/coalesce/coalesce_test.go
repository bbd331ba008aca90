package coalesce

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A countingConn counts the writes that reach the socket.
type countingConn struct {
	net.Conn
	writes atomic.Int32
}

func (c *countingConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

// newPair returns a Conn whose socket has no buffer, that socket, and the other end.
func newPair(t *testing.T) (*Conn, *countingConn, net.Conn) {
	near, far := net.Pipe()
	socket := &countingConn{Conn: near}
	c := &Conn{Conn: socket}
	t.Cleanup(func() { c.Close() })
	return c, socket, far
}

func readAll(nc net.Conn) <-chan []byte {
	read := make(chan []byte, 1)
	go func() {
		data, _ := io.ReadAll(nc)
		read <- data
	}()
	return read
}

func TestHeldWritesShareOneWrite(t *testing.T) {
	c, socket, far := newPair(t)
	read := readAll(far)
	c.Hold()
	for range 5 {
		c.Write(make([]byte, 16<<10))
	}
	if err := c.Release(); err != nil || socket.writes.Load() != 1 {
		t.Fatalf("got %d writes and error %v, want one write", socket.writes.Load(), err)
	}
	if c.Close(); len(<-read) != 80<<10 {
		t.Error("bytes are missing")
	}
}

func TestBytesArriveInOrderInEveryMode(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		c, _, far := newPair(t)
		read := readAll(far)
		var want []byte
		for i := range 40 {
			switch r.IntN(12) {
			case 0:
				c.Hold()
			case 1, 2:
				c.Release()
			case 3:
				c.WriteBehind()
			default:
				p := bytes.Repeat([]byte{byte(i)}, 1+r.IntN(1<<r.IntN(17)))
				if n, err := c.Write(p); n != len(p) || err != nil {
					t.Fatalf("seed %d: wrote %d of %d bytes: %v", seed, n, len(p), err)
				}
				want = append(want, p...)
			}
		}
		c.Release()
		if c.Close(); !bytes.Equal(<-read, want) {
			t.Fatalf("seed %d: the bytes differ", seed)
		}
	}
}

func TestAPeerThatDoesNotReadBlocksTheWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := newPair(t)
		c.Hold()
		var written atomic.Int64
		failed := make(chan error)
		go func() {
			for {
				n, err := c.Write(make([]byte, 1<<10))
				if written.Add(int64(n)); err != nil {
					failed <- err
					return
				}
			}
		}()
		if synctest.Wait(); written.Load() > maxQueued {
			t.Errorf("%d bytes are queued", written.Load())
		}
		c.SetWriteDeadline(time.Now())
		if err := <-failed; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
		c.SetWriteDeadline(time.Time{})
		if _, err := c.Write([]byte("x")); err == nil {
			t.Error("a write after a gap succeeded")
		}
	})
}

// These are the steps with which TLS closes a connection.
func TestAWriteWithADeadlineSendsTheQueue(t *testing.T) {
	c, _, far := newPair(t)
	c.WriteBehind()
	c.Write([]byte("response "))
	read := readAll(far)
	c.SetWriteDeadline(time.Now().Add(time.Minute))
	c.Write([]byte("alert"))
	c.SetWriteDeadline(time.Now())
	if c.Close(); string(<-read) != "response alert" {
		t.Error("bytes are missing")
	}
}

func TestAFailedBackgroundWriteEndsTheReader(t *testing.T) {
	near, _ := net.Pipe()
	near.SetWriteDeadline(time.Now())
	c := &Conn{Conn: near}
	c.WriteBehind()
	c.Write([]byte("x"))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want a closed connection", err)
	}
}

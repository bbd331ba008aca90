package netdial

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

func TestMain(m *testing.M) {
	ackTimeout = 4 * time.Second
	m.Run()
}

// large exceeds the socket buffers of both sides.
var large = make([]byte, 64<<20)

func connect(t *testing.T, d Dialer) (near net.Conn, far *Conn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if near, err = d.DialContext(t.Context(), "tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	accepted, err := l.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { near.Close(); accepted.Close() })
	accepted.SetKeepAlive(false)
	near.SetDeadline(time.Now().Add(time.Minute))
	return near, &Conn{accepted}
}

func dropPackets(t *testing.T, c *Conn) {
	c.control(func(fd int) {
		program := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
		if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, program); errors.Is(err, unix.EPERM) {
			prereq.Missing(t, "this kernel does not let the user filter a TCP socket; run the test as root")
		} else if err != nil {
			t.Fatal(err)
		}
	})
}

func TestDeadPathFailsReadsAndWrites(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup
	defer all.Wait()
	for _, size := range []int{0, 1, len(large)} {
		near, far := connect(t, Dialer{})
		dropPackets(t, far)
		all.Go(func() {
			if _, err := near.Write(large[:size]); size > 1 && !errors.Is(err, ErrDeadPath) {
				t.Errorf("a write of %d bytes returned %v", size, err)
			}
		})
		all.Go(func() {
			if _, err := near.Read(make([]byte, 1)); !errors.Is(err, ErrDeadPath) {
				t.Errorf("a read after %d bytes returned %v", size, err)
			}
		})
	}
}

// stall writes to a peer that does not read, for longer than ackTimeout.
func stall(t *testing.T, c net.Conn) {
	t.Helper()
	c.SetDeadline(time.Now().Add(3 * ackTimeout / 2))
	if _, err := c.Write(large); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("a write to a busy peer returned %v, want the caller's deadline", err)
	}
	c.SetDeadline(time.Now().Add(3 * time.Minute))
}

func TestBusyPeerStaysConnected(t *testing.T) {
	t.Parallel()
	near, far := connect(t, Dialer{})
	stall(t, near)
	near.(*Conn).CloseWrite()
	if _, err := io.Copy(io.Discard, far); err != nil {
		t.Fatal(err)
	}
	far.Close()
	if _, err := near.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("got %v, want EOF", err)
	}
}

func TestPathToBusyPeerCanFail(t *testing.T) {
	t.Parallel()
	near, far := connect(t, Dialer{})
	stall(t, near)
	dropPackets(t, far)
	if _, err := near.Write(large); !errors.Is(err, ErrDeadPath) {
		t.Errorf("got %v, want a dead path", err)
	}
}

func TestMustReadDisconnectsBusyPeer(t *testing.T) {
	t.Parallel()
	near, _ := connect(t, Dialer{MustRead: true})
	if _, err := near.Write(large); !errors.Is(err, unix.ETIMEDOUT) {
		t.Errorf("got %v, want the kernel's timeout", err)
	}
}

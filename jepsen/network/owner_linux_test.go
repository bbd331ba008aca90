package network

import (
	"net"
	"os"
	"syscall"
	"testing"
)

// Linux gives one local port to connections with different destinations. Whose they are must not be
// mixed up, or a cut hits a link that it was not meant for.
func TestConnectionsFromOnePortAreToldApart(t *testing.T) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
	}}
	var taken []net.Conn
	for range 2 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		dialled, err := dialer.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer dialled.Close()
		dialer.LocalAddr = dialled.LocalAddr()
		near, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer near.Close()
		taken = append(taken, near)
	}
	if first, second := socketOf(taken[0]), socketOf(taken[1]); first == second {
		t.Errorf("both connections are taken for those of socket %q", first)
	}
	if got := ownerOf(taken[1], map[string]int{"n1": os.Getpid()}); got != "n1" {
		t.Errorf("the owner is %q", got)
	}
}

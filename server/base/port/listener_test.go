package port

import (
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/capacity"
)

func TestAFullPortRefusesConnectionsUntilOneEnds(t *testing.T) {
	l := NewBoundedListener(listen(t), capacity.NewLimiter(capacity.Bounds{Common: 1}), func(net.Conn) bool { return true }, slog.New(slog.DiscardHandler))
	defer l.Close()
	accepted := make(chan net.Conn)
	go func() {
		defer close(accepted)
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- nc
		}
	}()
	dial := func() net.Conn {
		nc, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { nc.Close() })
		return nc
	}
	dial()
	first := <-accepted
	TrackRequests(first, http.StateActive)
	if _, err := dial().Read(make([]byte, 1)); err == nil {
		t.Error("a second connection is served")
	}
	first.Close()
	first.Close() // net/http does
	if n, _ := l.Limiter.Counts(); n != 0 {
		t.Errorf("%d are open when all are closed", n)
	}
	dial()
	if third := <-accepted; third != nil {
		third.Close()
	}
}

func TestAChangeOfTheFirewallClosesOpenConnections(t *testing.T) {
	var closed atomic.Bool
	l := NewBoundedListener(listen(t), capacity.NewLimiter(capacity.Bounds{Common: 10}), func(net.Conn) bool { return !closed.Load() }, slog.New(slog.DiscardHandler))
	defer l.Close()
	accepted := make(chan net.Conn, 1)
	go func() { // ends with l
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- nc
		}
	}()
	dial := func() net.Conn {
		nc, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { nc.Close() })
		return nc
	}
	open := dial()
	<-accepted
	closed.Store(true)
	l.Recheck()
	for _, nc := range []net.Conn{open, dial()} {
		if _, err := nc.Read(make([]byte, 1)); err == nil {
			t.Error("a connection that is denied is served")
		}
	}
	if n, _ := l.Limiter.Counts(); n != 0 {
		t.Errorf("%d are counted as open", n)
	}
}

func listen(t testing.TB) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

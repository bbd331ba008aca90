package server

import (
	"log/slog"
	"math"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/server/internal/capacity"
)

func TestAFullPortRefusesConnectionsUntilOneEnds(t *testing.T) {
	l := &boundedListener{Listener: listen(t), limiter: capacity.NewLimiter(capacity.Bounds{Common: 1}), log: slog.New(slog.DiscardHandler)}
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
	trackRequests(first, http.StateActive)
	if _, err := dial().Read(make([]byte, 1)); err == nil {
		t.Error("a second connection is served")
	}
	first.Close()
	first.Close() // net/http does
	if n, _ := l.limiter.Counts(); n != 0 {
		t.Errorf("%d are open when all are closed", n)
	}
	dial()
	if third := <-accepted; third != nil {
		third.Close()
	}
}

func TestAChangeOfTheFirewallClosesOpenConnections(t *testing.T) {
	var closed atomic.Bool
	l := &boundedListener{Listener: listen(t), limiter: capacity.NewLimiter(capacity.Bounds{Common: 10}), admits: func(net.Conn) bool { return !closed.Load() }, log: slog.New(slog.DiscardHandler)}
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
	l.recheck()
	for _, nc := range []net.Conn{open, dial()} {
		if _, err := nc.Read(make([]byte, 1)); err == nil {
			t.Error("a connection that is denied is served")
		}
	}
	if n, _ := l.limiter.Counts(); n != 0 {
		t.Errorf("%d are counted as open", n)
	}
}

func TestTheLimitOfDescriptorsIsRead(t *testing.T) {
	limits := "Limit                     Soft Limit           Hard Limit           Units     \n" +
		"Max processes             63704                63704                processes \n" +
		"Max open files            20000                524288               files     \n"
	for text, want := range map[string]int64{limits: 20000, "Max open files  unlimited  unlimited  files\n": unknownDescriptors, "": unknownDescriptors} {
		if got := descriptors(func(string) ([]byte, error) { return []byte(text), nil }); got != want {
			t.Errorf("%q: %d, want %d", text, got, want)
		}
	}
	if got := descriptors(func(string) ([]byte, error) { return nil, os.ErrNotExist }); got != unknownDescriptors {
		t.Errorf("without a file: %d", got)
	}
}

func TestDescriptorsAndMemoryLimitUpstreamConnections(t *testing.T) {
	for _, c := range []struct {
		descriptors, memory int64
		want                int
	}{
		{1024, 16 << 30, 256},
		{20_000, math.MaxInt64, 5000},
		{1 << 20, 384 << 20, 1228},
		{1 << 20, 1, 1}, // 0 would mean the default
	} {
		if got := extraConnections(c.descriptors, c.memory); got != c.want {
			t.Errorf("%d descriptors, %d bytes: %d, want %d", c.descriptors, c.memory, got, c.want)
		}
	}
}

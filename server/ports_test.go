package server

import (
	"bufio"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/base/port"
)

func TestAFullAdminPortClosesAnIdleConnection(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	c.descriptors = 100
	p := start(t, c)
	limiter := p.server.admin.Listener.(*port.BoundedListener).Limiter
	served := func(nc net.Conn) bool {
		_, _ = io.WriteString(nc, "HEAD /v1/status HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer "+secret+"\r\n\r\n") // the read fails too
		_, err := http.ReadResponse(bufio.NewReader(nc), &http.Request{Method: http.MethodHead})
		return err == nil
	}
	await := func(what string, done func() bool) {
		for deadline := time.Now().Add(20 * time.Second); !done(); <-time.After(20 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("timed out waiting for", what)
			}
		}
	}
	var conns []net.Conn
	for range adminShare + 1 {
		await("a connection", func() bool {
			nc, err := net.Dial("tcp", p.admin)
			if err != nil {
				t.Fatal(err)
			}
			conns = append(conns, nc)
			return served(nc)
		})
	}
	open := 0
	for _, nc := range conns {
		if served(nc) {
			open++
		}
		nc.Close()
	}
	if open != adminShare {
		t.Errorf("%d connections are open, want %d", open, adminShare)
	}
	await("all capacity", func() bool { used, _ := limiter.Counts(); return used == 0 })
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

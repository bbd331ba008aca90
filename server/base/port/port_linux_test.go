package port

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/capacity"
)

// A busy node can begin to stop while connections wait in the kernel's accept queue. Their clients have
// already sent requests, which they must not send again.
func TestAStoppingPortServesQueuedConnectionsAndRefusesNewOnes(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	l := NewBoundedListener(listen(t), capacity.NewLimiter(capacity.Bounds{Common: 10}), func(net.Conn) bool { return true }, log)
	p := New("mcp", l, nil, nil, func() Server { return &http.Server{Handler: http.NotFoundHandler()} }, log)
	addr := l.Addr().String()
	queued := make([]net.Conn, 3)
	for i := range queued {
		nc, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		if _, err := io.WriteString(nc, "POST / HTTP/1.1\r\nHost: node\r\nContent-Length: 0\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		queued[i] = nc
	}

	p.StopAccepting()
	if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection: got %v, want a refusal", err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	var accepting, serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	accepting.Go(func() { p.Accept(ctx) })
	serving.Go(func() { _ = p.Serve(ctx) })
	for i, nc := range queued {
		resp, err := http.ReadResponse(bufio.NewReader(nc), nil)
		if err != nil {
			t.Errorf("queued connection %d: %v", i, err)
			continue
		}
		resp.Body.Close()
	}
	p.Drain(ctx)
	accepting.Wait() // Drain has closed the listener
}

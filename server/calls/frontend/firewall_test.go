package frontend

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// gate is a firewall that keeps one address out.
type gate struct{ closed atomic.Pointer[string] }

func (g *gate) request(_ *http.Request, client string) error {
	if out := g.closed.Load(); out != nil && *out == client {
		return fault.New(fault.Forbidden, "nobody gets in from %s", client)
	}
	return nil
}

// Whoever was let in before with the same head, on the same connection, is refused after a change.
func TestTheFirewallCountsInBothLanes(t *testing.T) {
	g := new(gate)
	s := serve(t, &fakeHandler{post: func(_ context.Context, r *exchange.Request, m *exchange.Message, _ exchange.Stream) (exchange.Answer, error) {
		return exchange.Answer{Message: mcp.Answer(m.ID(), fmt.Appendf(nil, "{%q:1}", r.Remote))}, nil
	}}, func(c *setup) {
		c.firewall, c.Proxies = g.request, auth.Proxies{netip.MustParsePrefix("127.0.0.1/32")}
	})
	for lane, header := range map[string]string{"fast": "X: y", "net/http": "Transfer-Encoding: chunked"} {
		g.closed.Store(nil)
		s.Recheck()
		nc, err := net.Dial("tcp", s.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		in := bufio.NewReader(nc)
		send := func() int {
			text := wire("/mcp", ping, "Authorization: Bearer "+goodToken, "X-Forwarded-For: 10.0.0.1, 192.0.2.7", header)
			if lane != "fast" {
				text = strings.Replace(text, fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(ping), ping), fmt.Sprintf("A: b\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(ping), ping), 1)
			}
			if _, err := nc.Write([]byte(text)); err != nil {
				t.Fatal(err)
			}
			answer, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer answer.Body.Close()
			_, _ = io.Copy(io.Discard, answer.Body)
			return answer.StatusCode
		}
		if first, second := send(), send(); first != http.StatusOK || second != http.StatusOK {
			t.Fatalf("%s: %d and %d before the change", lane, first, second)
		}
		g.closed.Store(new("192.0.2.7"))
		s.Recheck()
		if got := send(); got != http.StatusForbidden {
			t.Errorf("%s: %d after the change", lane, got)
		}
	}
}

func TestStreamsEndWithinASecondWhenTheFirewallClosesTheirAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := new(gate)
		var mu sync.Mutex
		ended := make(map[string]time.Time)
		f := newFront(t, &fakeHandler{listen: func(ctx context.Context, r *exchange.Request, stream exchange.Stream) error {
			_ = stream.Send(sse.Event{Comment: "open"})
			<-ctx.Done()
			mu.Lock()
			defer mu.Unlock()
			ended[r.Remote] = time.Now()
			return nil
		}}, func(c *setup) {
			c.firewall, c.Loopback, c.Proxies = g.request, false, auth.Proxies{netip.MustParsePrefix("192.0.2.1/32")}
		})
		ctx, stop := context.WithCancel(t.Context())
		var all sync.WaitGroup
		all.Go(func() { _ = f.Run(ctx) })
		for _, client := range []string{"198.51.100.1", "198.51.100.2"} {
			r := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://gw/mcp", nil) // from 192.0.2.1
			dress(r, "Mcp-Session-Id", "s", "X-Forwarded-For", client)
			all.Go(func() { f.ServeHTTP(httptest.NewRecorder(), r) })
		}
		synctest.Wait()
		changed := time.Now()
		g.closed.Store(new("198.51.100.2"))
		f.Recheck()
		time.Sleep(10 * time.Second)
		mu.Lock()
		if at, ok := ended["198.51.100.2"]; len(ended) != 1 || !ok || at.Sub(changed) > time.Second {
			t.Errorf("ended: %v, changed at %v", ended, changed)
		}
		mu.Unlock()
		stop()
		all.Wait()
	})
}

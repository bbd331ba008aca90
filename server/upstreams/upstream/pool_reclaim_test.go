package upstream_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// Only a real socket counts the free slots before its dial. A large request is dialed by net/http.
func TestCallFromTheReserveOfAFullPoolCanDial(t *testing.T) {
	f, started := modern(), make(chan struct{})
	f.script(mcp.ToolsCall, func(h *fakeRequest) {
		if !strings.Contains(string(h.m.Params()), "hang") {
			h.behave()
			return
		}
		started <- struct{}{}
		<-h.in.Context().Done()
	})
	server := httptest.NewServer(f)
	t.Cleanup(server.Close)
	b := overSockets(t, f, record.Upstream{URL: server.URL + "/mcp"}, upstream.TestConfig{ExtraConnections: 1})
	ctx, cancel := context.WithCancel(t.Context())
	var hung sync.WaitGroup
	defer hung.Wait()
	defer cancel()
	looping, other := modernUser("a"), modernUser("b")
	for range upstream.DefaultPoolSize + upstream.DefaultPoolOverflow + 1 {
		hung.Go(func() {
			_, _ = b.ups.Call(ctx, "up", looping, mcp.Request("1", mcp.ToolsCall, []byte(`{"name":"hang"}`)), nil)
		})
		<-started
	}
	for _, size := range []int{1, 300 << 10} {
		if _, err := b.request(other, mcp.ToolsCall, `{"name":"t","arguments":{"a":"`+strings.Repeat("x", size)+`"}}`, nil); err != nil {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

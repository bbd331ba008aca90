package upstream_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// The dialler itself asks the guard. It is only tried on a server of the test's own: which other
// addresses are refused is tested in internal/net/outbound, without a connection.
func TestPrivateAddressIsNotDialledUnlessAllowed(t *testing.T) {
	var reached atomic.Int64
	own := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		reached.Add(1)
		w.WriteHeader(http.StatusNotFound)
	}))
	defer own.Close()
	for _, target := range []string{own.URL, strings.Replace(own.URL, "127.0.0.1", "localhost", 1), strings.Replace(own.URL, "http", "ws", 1)} {
		for _, allowed := range []bool{false, true} {
			reached.Store(0)
			ups := upstream.NewTest(upstream.TestConfig{AllowPrivate: allowed, Lookup: func(string) (record.Upstream, error) {
				return record.Upstream{Alias: "up", Transport: record.TransportOf(target), URL: target, Revision: 1}, nil
			}})
			_, err := ups.Call(t.Context(), "up", user("a"), mcp.Request("1", "tools/list", nil), nil)
			_, refused := errors.AsType[*outbound.RefusedAddressError](err)
			if refused == allowed || (reached.Load() > 0) != allowed {
				t.Errorf("%s, allowed %v: %d requests arrived, %v", target, allowed, reached.Load(), err)
			}
		}
	}
}

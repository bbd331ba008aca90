package admin

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// Whatever a client writes into X-Forwarded-For: what the last proxy added counts, for rows of the
// audit log as for the firewall.
func TestRowsAndTheFirewallSeeTheSameClient(t *testing.T) {
	f := newFixture(t, solo.New(t))
	var seen string
	f.api.gate.audit = func(o *audit.Operation) { seen = o.Address }
	admin := net.TCPAddrFromAddrPort(netip.MustParseAddrPort("10.0.0.1:7441"))
	list := `{"rules":[{"protocol":"tcp","source":"198.51.100.7","port":"admin","action":"deny"}]}`
	if w := f.do(t, http.MethodPut, "/v1/firewall", list); w.Code != http.StatusOK {
		t.Fatal(w.Code, w.Body)
	}
	for _, c := range []struct {
		name, header, want string
		trusted            bool
		status             int
	}{
		{"forged, no proxy is trusted", "198.51.100.7", "192.0.2.1", false, http.StatusOK},
		{"behind a proxy", "203.0.113.9", "203.0.113.9", true, http.StatusOK},
		{"denied", "198.51.100.7", "198.51.100.7", true, http.StatusForbidden},
		{"denied, and forged before", "127.0.0.1, 203.0.113.9,198.51.100.7", "198.51.100.7", true, http.StatusForbidden},
		{"forged only before", "198.51.100.7, 203.0.113.9", "203.0.113.9", true, http.StatusOK},
		{"mapped", "::ffff:198.51.100.7", "198.51.100.7", true, http.StatusForbidden},
		{"long", strings.Repeat("198.51.100.7, ", 2000) + "203.0.113.9", "203.0.113.9", true, http.StatusOK},
		{"broken", "198.51.100.7, ,;\"", "192.0.2.1", true, http.StatusOK},
	} {
		f.api.c.Proxies, seen = nil, ""
		if c.trusted {
			f.api.SetProxies(auth.Proxies{netip.MustParsePrefix("192.0.2.1/32")}) // where requests of tests come from
		}
		if err := f.api.gate.firewall.Load(t.Context()); err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequestWithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, admin), http.MethodGet, "/v1/status", nil)
		r.Header.Set("Authorization", "Bearer "+secret)
		r.Header.Set("X-Forwarded-For", c.header)
		w := httptest.NewRecorder()
		if f.api.ServeHTTP(w, r); w.Code != c.status || seen != c.want {
			t.Errorf("%s: %d for %q, want %d for %q", c.name, w.Code, seen, c.status, c.want)
		}
	}
}

package egress

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
)

func TestALoaderConnectsToAnAddressByItsAllowedName(t *testing.T) {
	hosts, _ := ParseHosts([]string{"*.corp.test:8443", "db.test:5432"})
	var looked []string
	p := New(Config{
		Hosts:  hosts,
		Report: func(Event) {},
		Direct: func(port uint16, loopback bool) bool { return loopback && port == 9222 },
		Lookup: func(_ context.Context, host string) ([]netip.Addr, error) {
			looked = append(looked, host)
			return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
		},
	})
	for _, step := range []struct {
		handler     http.HandlerFunc
		query, want string
	}{
		{p.route, "host=10.0.0.1&port=8443", "the mcpraft sandbox denied a connection to 10.0.0.1:8443"},
		{p.lookup, "host=other.test", "the mcpraft sandbox denied a connection to other.test"},
		{p.lookup, "host=API.corp.test.", "10.0.0.1\n"},
		{p.lookup, "host=db.test", "10.0.0.1\n"},
		{p.route, "host=10.0.0.1&port=8443", "CONNECT api.corp.test:8443 "},
		{p.route, "host=10.0.0.1&port=5432", "CONNECT db.test:5432 "},
		{p.route, "host=10.0.0.1&port=22", "the mcpraft sandbox denied"},
		{p.route, "host=a%0D%0AX:1.corp.test&port=8443", "the mcpraft sandbox denied a connection to (invalid)"},
		{p.route, "host=localhost&port=9222", ""},
		{p.route, "host=localhost&port=7441", "the mcpraft sandbox denied"},
	} {
		w := httptest.NewRecorder()
		step.handler(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?"+step.query, nil))
		if got := w.Body.String(); !strings.HasPrefix(got, step.want) || step.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", step.query, got, step.want)
		}
	}
	if got := strings.Join(looked, " "); got != "api.corp.test db.test" {
		t.Errorf("the proxy has looked up %s", got)
	}
}

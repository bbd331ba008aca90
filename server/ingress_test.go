package server

import (
	"net/http"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestMCPPortReportsHealthBelowThePrefix(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	c.Node.BootstrapExpect, c.Auth.PublicURL = 0, "https://tools.example/gateway"
	p := run(t, c)
	check := func(path string, want int) {
		t.Helper()
		res, err := http.Get("http://" + p.mcp + "/gateway" + path)
		if err != nil {
			t.Fatal(err)
		}
		if res.Body.Close(); res.StatusCode != want {
			t.Errorf("GET %s: %d, want %d", path, res.StatusCode, want)
		}
	}
	check("/readyz", http.StatusServiceUnavailable)
	check("/livez", http.StatusOK)
	if _, _, err := p.client(t, false).InitCluster(t.Context(), &adminapi.InitClusterRequest{}); err != nil {
		t.Fatal(err)
	}
	if err := p.server.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	check("/readyz", http.StatusOK)
	if got := p.server.Status().PublicURL; got != c.Auth.PublicURL {
		t.Errorf("the status has the public URL %q", got)
	}
}

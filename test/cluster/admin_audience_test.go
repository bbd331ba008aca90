package cluster

import (
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestPeopleAdministerWithATokenForThat: the JWT of a person reaches the admin API if it was
// made for that, and does there what the person's roles allow. It is no token for MCP, and one
// for MCP does nothing there, whatever the roles.
func TestPeopleAdministerWithATokenForThat(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		p, c := fakes.StartIDP(t, ""), clustertest.New(t, "e2e", 1)
		c.Settings = append(p.Settings(), "access.mode=enforce", "auth.issuers.corp.admin_audience=mcpraft-admin")
		c.StartAll()
		c.Must("auth", "grant", "viewer", "group:corp#support")
		as := func(audience string, args ...string) (said string, code int) {
			t.Helper()
			token := p.Sign(t, audience, "ann", []string{fakes.DefaultScope}, "support")
			out, talk, code := clustertest.RunCLI(t, c.Dir, append([]string{"--addr", c.Nodes[0].Admin, "--token", token}, args...)...)
			return out + talk, code
		}
		for _, test := range []struct {
			audience string
			args     []string
			says     string
			ok       bool
		}{
			{"mcpraft-admin", []string{"auth", "whoami"}, "support", true},
			{"mcpraft-admin", []string{"cluster", "members"}, "n1", true},
			{"mcpraft-admin", []string{"token", "create", "x"}, "permission denied", false},
			{"mcp", []string{"cluster", "members"}, "mcpraft-admin", false},
		} {
			if said, code := as(test.audience, test.args...); code == 0 != test.ok || !strings.Contains(said, test.says) {
				t.Errorf("%v with a token for %s: %d\n%s", test.args, test.audience, code, said)
			}
		}
		ann := &goclient.Person{T: t, Alias: "any", Token: p.Sign(t, "mcpraft-admin", "ann", []string{fakes.DefaultScope}, "support")}
		if status := ann.Status(http.MethodPost, c.Nodes[0], "", "", goclient.Ping); status != http.StatusUnauthorized {
			t.Errorf("MCP takes a token for the admin API: %d", status)
		}
	})
}

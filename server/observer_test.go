package server

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestMeNamesTheMCPListener(t *testing.T) {
	t.Parallel()
	var want string
	p := startGateway(t, nil, func(c *Config) { c.Auth.PublicURL, want = "", "http://"+c.MCP.Addr().String()+"/mcp" })
	for _, stream := range []bool{false, true} {
		me, _, err := p.client(t, stream).Me(t.Context(), new(adminapi.MeRequest))
		if err != nil || me.MCPURL != want || me.SignIn {
			t.Errorf("mcp_url is %q, want %q; sign_in is %t; error: %v", me.MCPURL, want, me.SignIn, err)
		}
	}
}

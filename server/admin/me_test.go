package admin

import (
	"net/http"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestMeNamesTheURLForClients(t *testing.T) {
	f := newFixture(t, solo.New(t))
	for public, want := range map[string]string{
		"":                        "",
		"https://gw.example/base": "https://gw.example/base/mcp",
		"http://127.0.0.1:7440":   "http://127.0.0.1:7440/mcp",
		"http://0.0.0.0:7440":     "http://node.example:7440/mcp",
		"https://[::]:7440":       "https://node.example:7440/mcp",
		"http://:7440":            "http://node.example:7440/mcp",
	} {
		f.api.roles.PublicURL, f.api.roles.SignInURL = public, public
		me := decoded[adminapi.Me](t, f.do(t, http.MethodGet, "http://node.example:7441/v1/me", "").Body.String())
		if me.MCPURL != want || me.SignIn != (public != "") {
			t.Errorf("%q: mcp_url is %q, want %q; sign_in is %t", public, me.MCPURL, want, me.SignIn)
		}
	}
}

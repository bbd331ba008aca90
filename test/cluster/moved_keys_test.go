package cluster

import (
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func serveHeaderLog(t *testing.T) (*headerLog, string) {
	log, address := serveLogged(t, func(string) http.Handler { return fakes.Handler(t, oauthtest.UserServer("any", func() {}), nil) })
	return log, address + "/mcp"
}

func TestAStoredKeyGoesToANewOriginOnlyOnRequest(t *testing.T) {
	for _, step := range []struct{ name, add, confirm, sent string }{
		{"a header given again", "--header X-Api-Key:k1", "--header X-Api-Key:k1", "X-Api-Key:k1"},
		{"a header by name", "--header X-Api-Key:k1", "--credential header-crm", "X-Api-Key:k1"},
		{"a credential", "--credential token", "--credential token", "Authorization:stored"},
		{"a secret of the nodes", "--secret local", "--secret local", "Authorization:Bearer local"},
		{"fixed headers", "--credential token --header X-Mode:read", "--credential token --header-credential fixed-crm", "Authorization:stored X-Mode:read"},
	} {
		t.Run(step.name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T) {
				c := startHeaderCluster(t)
				_, first := serveHeaderLog(t)
				log, second := serveHeaderLog(t)
				c.Says(0, "upstreams add crm "+first+" "+step.add)
				c.Says(0, "upstreams set crm --url "+first+"?v=2")
				c.Says(2, "upstreams set crm --url "+second, "cannot send the stored key")
				c.Says(2, "upstreams set crm --fallback-url "+second, "cannot send the stored key")

				admin := c.Client()
				u, _, err := admin.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "crm"})
				if err != nil {
					t.Fatal(err)
				}
				u.URL = second
				_, _, put := admin.PutUpstream(t.Context(), &adminapi.PutUpstreamRequest{IfMatch: u.Revision, Alias: "crm", UpstreamSpec: u.UpstreamSpec})
				_, _, test := admin.TestUpstream(t.Context(), &adminapi.TestUpstreamRequest{Alias: "crm", UpstreamSpec: u.UpstreamSpec})
				if fault.Of(put) != fault.Invalid || fault.Of(test) != fault.Invalid {
					t.Errorf("the API accepts the new origin: %v, %v", put, test)
				}
				if got := log.at("/mcp"); got != "" {
					t.Fatalf("the new origin has received %s", got)
				}
				c.Says(0, "upstreams set crm --url "+second+" "+step.confirm)
				log.await(t, "/mcp", step.sent)
			})
		})
	}
}

func TestALoginDoesNotTakeFixedHeadersToANewOrigin(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		_, first := serveHeaderLog(t)
		log, second := serveHeaderLog(t)
		c.Says(0, "upstreams add crm "+first+" --credential token --header X-Mode:read")
		c.Says(2, "upstreams set crm --login shared --url "+second, "--header-credential fixed-crm")
		login := &adminapi.LoginSpec{Upstream: "crm", ServerURL: second, HeaderCredential: "fixed-crm", Origins: []string{strings.TrimSuffix(second, "/mcp")}}
		_, _, err := c.Client().PutCredential(t.Context(), &adminapi.PutCredentialRequest{
			Name: "login-crm", Kind: "login", Login: login,
		})
		if got := log.at("/mcp"); got != "" || err == nil || !strings.Contains(err.Error(), "cannot send the stored key") {
			t.Errorf("the new origin has received %q, and the error is %v", got, err)
		}
	})
}

func TestFilesMoveAKeyOnlyWithItsValueOrForce(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startHeaderCluster(t)
		_, first := serveHeaderLog(t)
		log, second := serveHeaderLog(t)
		declare := func(url, secret string) {
			c.WriteFile("crm.yaml", "{kind: credential, name: key, spec: {kind: header, "+secret+"}}\n---\n{kind: upstream, name: crm, spec: {url: '"+url+"', credential: key}}\n")
		}
		declare(first, "value_file: stored")
		c.Says(0, "apply -f crm.yaml")
		declare(second, "keep_secret: true")
		c.Says(2, "apply -f crm.yaml", "cannot send the stored key", "--force")
		c.Says(0, "apply -f crm.yaml --force")
		log.await(t, "/mcp", "Authorization:stored")

		declare(first, "keep_secret: true")
		c.Says(0, "upstreams set crm --url "+first+" --credential key --force")
		c.Says(0, "apply -f crm.yaml")
		declare(second, "value_file: stored")
		c.Says(0, "apply -f crm.yaml")
	})
}

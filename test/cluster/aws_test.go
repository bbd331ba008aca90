package cluster

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

func TestASigningSecretIsSavedOnlyForItsHosts(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		log, address := serveLogged(t, func(string) http.Handler { return fakes.Handler(t, oauthtest.UserServer("any", func() {}), nil) })
		c, host := clustertest.New(t, "e2e", 1), strings.TrimPrefix(address, "http://")
		c.WriteFile("id", "key-id")
		c.WriteFile("secret", "a-long-secret")
		const at = "upstreams.secrets.agent.aws."
		c.Settings = append(c.Settings, at+"region=us-west-2", at+"service=lambda", at+"hosts=a.example,"+host,
			at+"access_key_file="+filepath.Join(c.Dir, "id"), at+"secret_key_file="+filepath.Join(c.Dir, "secret"))
		c.StartAll()
		add := "upstreams add crm --secret agent "
		c.Says(2, add+address+" --host-header b.example", `"b.example"`, at+"hosts")
		c.Says(2, add+"ws://"+host, "transport websocket")
		c.Says(3, "upstreams show crm")
		c.Says(0, add+address+"/mcp --header X-Tenant:north")
		clustertest.Eventually(t, "a signed request", func() bool {
			return clustertest.ContainsAll(log.at("/mcp"), "Credential=key-id/", "/us-west-2/lambda/aws4_request", "X-Tenant:north")
		})
	})
}

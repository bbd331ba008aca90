package cluster

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

func TestEmptyClusterReportsTheRestoreToEveryCaller(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		const want = "waiting for a restore"
		c := clustertest.New(t, "test", 3)
		c.EnableArchive()
		c.StartAll()
		token := c.Must("token", "create", "operator", "--admin")
		c.AwaitBackup()
		c.LoseAll()
		for i := range c.Nodes {
			c.Start(i)
		}
		clustertest.Eventually(t, "all nodes have found the backups", func() bool {
			for _, n := range c.Nodes {
				if out, _, _ := c.Run("status", "--addr", n.Admin); !strings.Contains(out, "pitr restore --latest") {
					return false
				}
			}
			return true
		})

		for _, line := range []string{"status --token " + token, "doctor --token " + token, "upstreams ls", "backup ls", "token create other"} {
			if out, talk, code := c.Run(strings.Fields(line)...); code == 0 || !strings.Contains(out+talk, want) {
				t.Errorf("%s: exit %d\n%s%s", line, code, out, talk)
			}
		}
		c.Says(fault.Unavailable.Exit(), "tools ls", "to restore")
		n := c.Nodes[1]
		const ping = `{"jsonrpc":"2.0","id":1,"method":"ping"}`
		for _, r := range []struct{ method, url, token, body string }{
			{"POST", n.MCP + "/mcp", "", ping},
			{"POST", n.MCP + "/mcp", token, ping},
			{"POST", n.MCP + "/mcp", c.Token, ping},
			{"GET", n.MCP + "/connections", "", ""},
			{"GET", n.MCP + "/v0.1/servers", "", ""},
			{"GET", n.MCP + "/.well-known/oauth-protected-resource", "", ""},
			{"POST", n.MCP + "/register", "", "{}"},
			{"GET", n.Admin + "/v1/status", token, ""},
			{"POST", n.Admin + "/console/signin", "", `{"token":"` + token + `"}`},
			{"POST", n.Admin + "/console/signin", "", `{"token":"` + c.Token + `"}`},
		} {
			request, _ := http.NewRequestWithContext(t.Context(), r.method, "http://"+r.url, strings.NewReader(r.body))
			request.Header.Set("Content-Type", "application/json")
			request.Header.Set("Accept", "application/json, text/event-stream")
			if r.token != "" {
				request.Header.Set("Authorization", "Bearer "+r.token)
			}
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(response.Body)
			response.Body.Close()
			if response.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), want) || strings.Contains(string(body), c.Dir) {
				t.Errorf("%s %s: %s\n%.600s", r.method, r.url, response.Status, body)
			}
		}

		c.Must("cluster", "init", "--addr", c.Nodes[0].Admin)
		c.Ready(0)
		c.Must("tools", "ls", "--addr", c.Nodes[0].Admin)
	})
}

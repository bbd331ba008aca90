package browser

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
)

// TestRestoringInABrowser runs the commands of the Backups page on three encrypted nodes.
func TestRestoringInABrowser(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "pong") }))
	t.Cleanup(api.Close)
	c := clustertest.New(t, "e2e", 3)
	c.EnableArchive()
	c.Settings = append(c.Settings, "encryption.mode=encrypt")
	c.StartAll()
	c.AwaitBackup()
	c.WriteFile("shop.yaml", `{"kind":"upstream","name":"shop","spec":{"url":"`+api.URL+`","operations":[{"name":"ping","request":"GET /ping"}]}}`)
	c.MustAll("audit settings --calls", "apply -f shop.yaml --wait")
	said := nodejs.InBrowserAt(c, "restore.mjs")

	point := regexp.MustCompile(`(?m)^point: (.*)$`).FindStringSubmatch(said)[1]
	for _, step := range regexp.MustCompile(`(?m)^(all|one): (.*)$`).FindAllStringSubmatch(said, -1) {
		for i, n := range c.Nodes {
			if step[1] == "one" && i > 0 {
				break
			}
			for command := range strings.SplitSeq(step[2], " && ") {
				args := strings.Fields(strings.Replace(command, " --config /etc/mcpraft/mcpraft.yaml", c.ConfigFlags(i), 1))[1:]
				switch {
				case command == "systemctl stop mcpraft":
					n.Stop()
				case command == "systemctl start mcpraft":
					c.Start(i)
				case args[0] != "pitr":
					c.Offline(args...)
				case !strings.Contains(c.Offline(append(args, "--yes")...), point): // --yes replaces the typed name
					t.Errorf("%s does not reach %s", command, point)
				}
			}
		}
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
	clustertest.Eventually(t, "the earlier calls are listed, and the audit log is intact", func() bool {
		calls, _, _ := c.Run("calls", "ls")
		_, _, code := c.Run("audit", "verify")
		return strings.Count(calls, "shop__ping") == len(c.Nodes) && code == 0
	})
	for _, n := range c.Nodes[1:] {
		n.Says("imported the earlier audit log")
	}
	if roles, tokens := c.Must("auth", "roles", "ls"), c.Must("token", "ls"); strings.Contains(roles, "mistake") || strings.Contains(tokens, "agent") {
		t.Errorf("the restore kept the mistake, or lost the revocation:\n%s%s", roles, tokens)
	}
}

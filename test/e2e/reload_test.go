package e2e

import (
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// editConfig replaces text in the configuration file of node i.
func editConfig(c *clustertest.Cluster, i int, old, text string) {
	c.T.Helper()
	config, err := os.ReadFile(c.Nodes[i].ConfigFile())
	if err != nil || !strings.Contains(string(config), old) {
		c.T.Fatalf("the configuration lacks %q: %v", old, err)
	}
	clustertest.ReplaceFile(c.T, c.Nodes[i].ConfigFile(), strings.Replace(string(config), old, text, 1))
}

// awaitOutput repeats a command until it exits with code and prints all words.
func awaitOutput(c *clustertest.Cluster, command string, code int, words ...string) {
	c.T.Helper()
	var last string
	defer func() { c.T.Logf("$ mcpraft %s\n%s", command, last) }()
	clustertest.Eventually(c.T, command+" prints "+strings.Join(words, ", "), func() bool {
		stdout, stderr, got := c.Run(strings.Fields(command)...)
		last = stdout + stderr
		for _, word := range words {
			if !strings.Contains(last, word) {
				return false
			}
		}
		return got == code
	})
}

func TestReloadRepairsANodeThatDiffers(t *testing.T) {
	t.Parallel()
	c := fixture.StartFakeCluster(t)
	client := &goclient.Raw{UpstreamPath: goclient.PathsOf(fakeserver.Modern)[0], Token: c.Token, Era: goclient.ModernEra}
	works := func(node int, key string, seconds int) bool {
		r, err := client.Send(t.Context(), c.MCPAddrs()[node], "tools/call", client.ToolCall("slow_compute", goclient.Object{"key": key, "seconds": seconds}))
		return err == nil && r.Error == nil && !r.Result.IsError
	}
	awaitOutput(c.Cluster, "config diff", 0, "compared n1, n2, n3")
	clustertest.Eventually(t, "n3 has a connection to the upstream", func() bool { return works(2, "before", 0) })

	editConfig(c.Cluster, 2, "allow_private: true", "allow_private: false")
	c.Nodes[2].Signal(syscall.SIGHUP)
	c.Nodes[2].Says("configuration reloaded")
	for range 4 {
		if works(2, "denied", 0) {
			t.Fatal("n3 still reaches a private address")
		}
	}
	awaitOutput(c.Cluster, "config diff", 1, "upstreams.allow_private  true  true  false")
	awaitOutput(c.Cluster, "status --exit-code", 8, "upstreams.allow_private (n1, n2 vs. n3)", "upstream modern is failing", "(seen on n3)")

	editConfig(c.Cluster, 2, "allow_private: false}", "allow_private: true, typo: 1}")
	awaitOutput(c.Cluster, "config reload", 2, "n1: no changes", "n3: invalid configuration", "typo")
	awaitOutput(c.Cluster, "status", 0, "n3: its configuration was invalid", "upstreams.allow_private (")

	running := make(chan bool, 1)
	go func() { running <- works(0, "running", 2) }()
	clustertest.Eventually(t, "the call starts", func() bool { return c.Fakes[fakeserver.Modern].Record("running").Starts == 1 })
	editConfig(c.Cluster, 2, ", typo: 1", "")
	awaitOutput(c.Cluster, "config reload", 0)
	if !<-running || !works(2, "after", 0) {
		t.Error("a call failed during or after the reload")
	}
	awaitOutput(c.Cluster, "config diff", 0)

	editConfig(c.Cluster, 0, "shutdown: {drain: 2s}", "shutdown: {drain: 3s}\nmcp: {allowed_origins: [https://app.example]}")
	if stdout, stderr, code := clustertest.RunCLI(t, c.Dir, "config", "reload", "--config", c.Nodes[0].ConfigFile()); code != 8 || stdout != "n1: reloaded mcp.allowed_origins\nn1: restart needed for shutdown.drain\n" {
		t.Errorf("exit code %d: %s%s", code, stdout, stderr)
	}
	for node, want := range []int{http.StatusUnauthorized, http.StatusForbidden} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Nodes[node].MCP+"/mcp", strings.NewReader("{}"))
		request.Header = http.Header{"Origin": {"https://app.example"}, "Content-Type": {"application/json"}}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != want {
			t.Errorf("node %d responded to the new origin with %d, want %d", node, response.StatusCode, want)
		}
	}
	awaitOutput(c.Cluster, "status", 0, "n1: restart needed for shutdown.drain")
	awaitOutput(c.Cluster, "audit ls --text nodes.reload", 0, "nodes.reload")
	editConfig(c.Cluster, 0, "{drain: 3s}", "{drain: 3s}\nfirewall: {rules: [deny tcp from 192.0.2.1]}")
	awaitOutput(c.Cluster, "config reload", 8, "n1: only a new cluster uses firewall.rules")
	c.Nodes[1].Kill()
	awaitOutput(c.Cluster, "config diff", 1, "mcp.allowed_origins", "n2: not compared")
}

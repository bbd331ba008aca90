package e2e

import (
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

// editConfig replaces text in the configuration file of node i.
func (c *Cluster) editConfig(i int, old, text string) {
	c.t.Helper()
	config, err := os.ReadFile(c.nodes[i].config())
	if err != nil || !strings.Contains(string(config), old) {
		c.t.Fatalf("the configuration lacks %q: %v", old, err)
	}
	replaceFile(c.t, c.nodes[i].config(), strings.Replace(string(config), old, text, 1))
}

// awaitOutput repeats a command until it exits with code and prints all words.
func (c *Cluster) awaitOutput(command string, code int, words ...string) {
	c.t.Helper()
	var last string
	defer func() { c.t.Logf("$ mcpraft %s\n%s", command, last) }()
	eventually(c.t, command+" prints "+strings.Join(words, ", "), func() bool {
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
	c := startFakeCluster(t)
	client := &rawClient{upstreamPath: pathsOf(fakeserver.Modern)[0], token: c.token, era: modernEra}
	works := func(node int, key string, seconds int) bool {
		r, err := client.send(t.Context(), c.mcp()[node], "tools/call", client.toolCall("slow_compute", jsonObject{"key": key, "seconds": seconds}))
		return err == nil && r.Error == nil && !r.Result.IsError
	}
	c.awaitOutput("config diff", 0, "compared n1, n2, n3")
	eventually(t, "n3 has a connection to the upstream", func() bool { return works(2, "before", 0) })

	c.editConfig(2, "allow_private: true", "allow_private: false")
	if err := syscall.Kill(c.nodes[2].pid, syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	c.nodes[2].Says("configuration reloaded")
	for range 4 {
		if works(2, "denied", 0) {
			t.Fatal("n3 still reaches a private address")
		}
	}
	c.awaitOutput("config diff", 1, "upstreams.allow_private  true  true  false")
	c.awaitOutput("status --exit-code", 8, "upstreams.allow_private (n1, n2 vs. n3)", "upstream modern is failing", "(seen on n3)")

	c.editConfig(2, "allow_private: false}", "allow_private: true, typo: 1}")
	c.awaitOutput("config reload", 2, "n1: no changes", "n3: invalid configuration", "typo")
	c.awaitOutput("status", 0, "n3: its configuration was invalid", "upstreams.allow_private (")

	running := make(chan bool, 1)
	go func() { running <- works(0, "running", 2) }()
	eventually(t, "the call starts", func() bool { return c.fakes[fakeserver.Modern].Record("running").Starts == 1 })
	c.editConfig(2, ", typo: 1", "")
	c.awaitOutput("config reload", 0)
	if !<-running || !works(2, "after", 0) {
		t.Error("a call failed during or after the reload")
	}
	c.awaitOutput("config diff", 0)

	c.editConfig(0, "shutdown: {drain: 2s}", "shutdown: {drain: 3s}\nmcp: {allowed_origins: [https://app.example]}")
	if stdout, stderr, code := mcpraft(t, c.dir, "config", "reload", "--config", c.nodes[0].config()); code != 8 || stdout != "n1: reloaded mcp.allowed_origins\nn1: restart needed for shutdown.drain\n" {
		t.Errorf("exit code %d: %s%s", code, stdout, stderr)
	}
	for node, want := range []int{http.StatusUnauthorized, http.StatusForbidden} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.nodes[node].mcp+"/mcp", strings.NewReader("{}"))
		request.Header = http.Header{"Origin": {"https://app.example"}, "Content-Type": {"application/json"}}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != want {
			t.Errorf("node %d responded to the new origin with %d, want %d", node, response.StatusCode, want)
		}
	}
	c.awaitOutput("status", 0, "n1: restart needed for shutdown.drain")
	c.awaitOutput("audit ls --text nodes.reload", 0, "nodes.reload")
	c.editConfig(0, "{drain: 3s}", "{drain: 3s}\nfirewall: {rules: [deny tcp from 192.0.2.1]}")
	c.awaitOutput("config reload", 8, "n1: only a new cluster uses firewall.rules")
	c.nodes[1].Kill()
	c.awaitOutput("config diff", 1, "mcp.allowed_origins", "n2: not compared")
}

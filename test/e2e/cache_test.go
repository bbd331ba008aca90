package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

func TestCachedResultsEndOnAllNodes(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Settings = append(c.Settings, "cache.memory=0B", "cache.disk=16MiB")
	c.StartAll()
	l := fixture.AddLedger(c)
	if _, talk, code := c.Run("upstreams", "cache", "crm", "--tool", "update", "--ttl", "1h"); code == 0 || !strings.Contains(talk, "--allow-mutating") {
		t.Errorf("a rule for a tool that writes: exit %d, %s", code, talk)
	}
	for i := range c.Nodes {
		fixture.AwaitCached(c, l, i, "disk", "a")
	}
	files, _ := filepath.Glob(filepath.Join(c.Nodes[0].DataDir(), "cache", "*", "*"))
	if len(files) == 0 {
		t.Error("nothing is on the disk")
	}
	for _, file := range files {
		if data, _ := os.ReadFile(file); strings.Contains(string(data), "confidential") {
			t.Errorf("%s is not sealed", file)
		}
	}

	fixture.CallLedger(c, 0, "update", "")
	if text, _ := fixture.CallLedger(c, 0, "search", "a"); text != l.Result("a") {
		t.Errorf("after its own write a node says %q", text)
	}
	for i := range c.Nodes {
		fixture.AwaitCached(c, l, i, "disk", "a")
	}

	l.Version.Add(1) // behind the gateway's back
	c.Must("cache", "clear", "crm")
	for i := range c.Nodes {
		fixture.AwaitCached(c, l, i, "disk", "a")
	}

	away := (c.Leader() + 1) % len(c.Nodes)
	c.Nodes[away].Signal(syscall.SIGSTOP)
	fixture.CallLedger(c, (away+1)%len(c.Nodes), "update", "")
	c.Nodes[away].Signal(syscall.SIGCONT)
	fixture.AwaitCached(c, l, away, "disk", "a")

	var status adminapi.CacheStatus
	c.RunJSON(&status, "cache", "status")
	if i := slices.IndexFunc(status.Uses, func(u adminapi.CacheUse) bool { return u.Level == "disk" }); i < 0 || status.Uses[i].Hits == 0 || len(status.Nodes) != 3 {
		t.Errorf("status: %+v", status)
	}
}

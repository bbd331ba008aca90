package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

func TestStateDirectoryReportsErrorsAndDriftAndPausesAfterARestore(t *testing.T) {
	t.Parallel()
	c := fixture.StartStateCluster(t, 1)
	c.Must("snapshot", "save", "first.snapshot")

	export := c.Must("export")
	c.Deliver(0, "many")
	c.WriteFile("n1/state.d/valid.yaml", "{kind: limit, name: valid, spec: {limit: 1, window: 1m}}")
	c.AwaitAlarm(0, "state", "version.yaml, line 4")
	checkExport(c.Cluster, "after an invalid change", export)
	c.Deliver(0, 2)
	c.AwaitLimit("valid", 1)
	c.AwaitAlarm(0, "")

	if _, message, code := c.Run("limits", "put", "fixed", "--limit", "7", "--window", "1m"); code == 0 || !strings.Contains(message, "--force") {
		t.Errorf("a change without --force: exit %d\n%s", code, message)
	}
	c.ForceDrift(0)
	c.Says(1, "diff --resume", "fixed")
	c.AwaitLimit("fixed", 7)
	fixture.RunPlan(c.Cluster, "apply --resume")
	c.AwaitLimit("fixed", 100)
	c.AwaitAlarm(0, "")
	c.CheckVersions(1, 2)

	c.LoseAll()
	c.Offline("snapshot", "restore", "first.snapshot", "--config", c.Nodes[0].ConfigFile(), "--yes")
	c.StartAll()
	c.AwaitAlarm(0, "state", "restored", "apply --resume")
	c.Says(1, "diff --resume", "version")
	c.CheckVersions(1)
	fixture.RunPlan(c.Cluster, "apply --resume")
	c.CheckVersions(1, 2)
	c.Deliver(0, 3)
	c.AwaitLimit("version", 3)
	c.AwaitAlarm(0, "")
}

func TestDevServesItsFileAndFollowsAnEdit(t *testing.T) {
	t.Parallel()
	home, url := t.TempDir(), fakes.ServeTools(t, "read")
	declare := func(name string) {
		clustertest.ReplaceFile(t, filepath.Join(home, "cluster.yaml"), fmt.Sprintf("{kind: upstream, name: %s, spec: {url: %q}}", name, url))
	}
	declare("first")
	dev := procs.Start(t, "dev", home, "dev", "--ephemeral", "-f", "cluster.yaml", "--ready-file", "ready.json")
	dev.Says("Next:", "cluster.yaml (edits are applied automatically)")
	r, ok := procs.ReadReadyFile(t, filepath.Join(home, "ready.json"))
	if !ok {
		t.Fatal("the ready file does not exist when the banner appears")
	}
	g := goclient.Connect(t, "dev", r.Front+"/mcp", r.Token, goclient.LegacyEra)
	if _, err := g.Call(t.Context(), "first__read", nil); err != nil {
		t.Errorf("a call when the banner appears: %v", err)
	}

	declare("second")
	clustertest.Eventually(t, "the second upstream replaces the first", func() bool {
		_, first := g.Call(t.Context(), "first__read", nil)
		_, second := g.Call(t.Context(), "second__read", nil)
		return first != nil && second == nil
	})
	if _, err := g.Call(t.Context(), "demo__add", map[string]any{"a": 1, "b": 2}); err != nil {
		t.Errorf("the demo server after an edit: %v", err)
	}
	dev.Stop()
}

package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// replaceFile replaces a file atomically.
func replaceFile(t *testing.T, path, text string) {
	t.Helper()
	temporary := filepath.Join(t.TempDir(), "new")
	if err := os.WriteFile(temporary, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	move(t, temporary, path)
}

// A stateCluster has a state directory on each node. The directory declares two rate limits:
// "version", whose value identifies the files, and "fixed".
type stateCluster struct{ *Cluster }

func startStateCluster(t *testing.T, nodes int) stateCluster {
	t.Helper()
	c := stateCluster{NewCluster(t, "e2e", nodes)}
	for i, n := range c.nodes {
		config, err := os.ReadFile(n.config())
		if err != nil {
			t.Fatal(err)
		}
		c.write(n.id+"/node.yaml", fmt.Sprintf("%sstate: {dir: %s/state.d}\n", config, n.dir))
		c.write(n.id+"/state.d/fixed.yaml", "{kind: limit, name: fixed, spec: {limit: 100, window: 1m}}")
		c.deliver(i, 1)
	}
	c.StartAll()
	c.awaitLimit("version", 1)
	return c
}

// deliver writes a version to the directory of node i. The version is on line 4.
func (c stateCluster) deliver(i int, version any) {
	c.t.Helper()
	replaceFile(c.t, filepath.Join(c.nodes[i].dir, "state.d", "version.yaml"), fmt.Sprintf("kind: limit\nname: version\nspec:\n  limit: %v\n  window: 1m\n", version))
}

func (c stateCluster) awaitLimit(name string, want uint64) {
	c.t.Helper()
	client := c.Client()
	eventually(c.t, fmt.Sprint("the limit ", name, " is ", want), func() bool {
		l, _, err := client.Limit(c.t.Context(), &adminapi.LimitRequest{Name: name})
		return err == nil && l.Limit == want
	})
}

// awaitAlarm waits until node i raises only the named alarm, and checks its message. An empty name
// stands for no alarm.
func (c stateCluster) awaitAlarm(i int, name string, words ...string) {
	c.t.Helper()
	var alarms []string
	eventually(c.t, fmt.Sprintf("%s has the alarm %q", c.nodes[i].id, name), func() bool {
		alarms = slices.DeleteFunc(c.Status(i).Alarms, func(a string) bool { return !strings.HasPrefix(a, "state") })
		return name == "" && len(alarms) == 0 || len(alarms) == 1 && strings.HasPrefix(alarms[0], name+":")
	})
	for _, word := range words {
		if !strings.Contains(alarms[0], word) {
			c.t.Errorf("the alarm is %q, want %q in it", alarms[0], word)
		}
	}
}

// forceDrift changes the limit "fixed", and waits until the leader reports the drift.
func (c stateCluster) forceDrift(leader int) {
	c.t.Helper()
	c.says(0, "limits put fixed --limit 7 --window 1m --force")
	c.awaitAlarm(leader, "state_drift")
}

// versions returns the applied versions in the order of the audit log.
func (c stateCluster) versions() (versions []int) {
	c.t.Helper()
	for _, e := range c.configChanges() {
		if e.ResourceID == "version" {
			var after struct{ Limit int }
			if err := json.Unmarshal(e.Details.After, &after); err != nil || e.Details.Plan == "" {
				c.t.Errorf("audit event %+v: %v", e, err)
			}
			versions = append(versions, after.Limit)
		}
	}
	return versions
}

func (c stateCluster) checkVersions(want ...int) {
	c.t.Helper()
	if got := c.versions(); !slices.Equal(got, want) {
		c.t.Fatalf("the applied versions are %v, want %v", got, want)
	}
}

// lead makes node i the leader.
func (c *Cluster) lead(i int) {
	c.t.Helper()
	eventually(c.t, c.nodes[i].id+" leads", func() bool {
		c.Run("cluster", "leader", "transfer", "--to", c.nodes[i].id)
		return c.Leader() == i
	})
}

// TestStateDirectoryNeverGoesBack delivers each version to the nodes in random order. In each
// round, the node that does not have the applied version becomes the leader.
func TestStateDirectoryNeverGoesBack(t *testing.T) {
	t.Parallel()
	forEachSeed(t, 1, func(t *testing.T, rng *rand.Rand) {
		c, want := startStateCluster(t, 3), []int{1}
		const newest = 5
		killAt := 2 + rng.IntN(newest-1)
		for version := 2; version <= newest; version++ {
			order := rng.Perm(3)
			c.deliver(order[0], version)
			c.lead(rng.IntN(3))
			c.deliver(order[1], version)
			if version == killAt {
				leader := c.Leader()
				c.Restart(leader)
				c.Ready(leader)
			}
			c.lead(order[rng.IntN(2)])
			c.awaitLimit("version", uint64(version))
			c.awaitLimit("fixed", 100) // a new version reverts the drift of the previous round

			c.lead(order[2])
			c.forceDrift(order[2]) // the alarm shows that the outdated leader polls its directory
			want = append(want, version)
			c.checkVersions(want...)
			if rng.IntN(2) == 0 { // otherwise, the node skips this version
				c.deliver(order[2], version)
			}
		}
		c.SameDigest(0, 1, 2)
		c.checkVersions(want...)
		for _, e := range c.configChanges() {
			if e.Details.Plan != "" && e.User != "file:state" {
				t.Errorf("the user of audit event %s is %s, want file:state", e.ID, e.User)
			}
		}
	})
}

func TestStateDirectoryReportsErrorsAndDriftAndPausesAfterARestore(t *testing.T) {
	t.Parallel()
	c := startStateCluster(t, 1)
	c.must("snapshot", "save", "first.snapshot")

	export := c.must("export")
	c.deliver(0, "many")
	c.write("n1/state.d/valid.yaml", "{kind: limit, name: valid, spec: {limit: 1, window: 1m}}")
	c.awaitAlarm(0, "state", "version.yaml, line 4")
	c.checkExport("after an invalid change", export)
	c.deliver(0, 2)
	c.awaitLimit("valid", 1)
	c.awaitAlarm(0, "")

	if _, message, code := c.Run("limits", "put", "fixed", "--limit", "7", "--window", "1m"); code == 0 || !strings.Contains(message, "--force") {
		t.Errorf("a change without --force: exit %d\n%s", code, message)
	}
	c.forceDrift(0)
	c.says(1, "diff --resume", "fixed")
	c.awaitLimit("fixed", 7)
	c.plan("apply --resume")
	c.awaitLimit("fixed", 100)
	c.awaitAlarm(0, "")
	c.checkVersions(1, 2)

	c.loseAll()
	c.offline("snapshot", "restore", "first.snapshot", "--config", c.nodes[0].config(), "--yes")
	c.StartAll()
	c.awaitAlarm(0, "state", "restored", "apply --resume")
	c.says(1, "diff --resume", "version")
	c.checkVersions(1)
	c.plan("apply --resume")
	c.checkVersions(1, 2)
	c.deliver(0, 3)
	c.awaitLimit("version", 3)
	c.awaitAlarm(0, "")
}

func TestDevServesItsFileAndFollowsAnEdit(t *testing.T) {
	t.Parallel()
	home, url := t.TempDir(), serveTools(t, "read")
	declare := func(name string) {
		replaceFile(t, filepath.Join(home, "cluster.yaml"), fmt.Sprintf("{kind: upstream, name: %s, spec: {url: %q}}", name, url))
	}
	declare("first")
	dev := start(t, "dev", home, "dev", "--ephemeral", "-f", "cluster.yaml", "--ready-file", "ready.json")
	dev.Says("Next:", "cluster.yaml (edits are applied automatically)")
	r, ok := readReady(t, filepath.Join(home, "ready.json"))
	if !ok {
		t.Fatal("the ready file does not exist when the banner appears")
	}
	g := startGoClient(t, "dev", r.Front+"/mcp", r.Token, legacyEra)
	if _, err := g.tool(t.Context(), "first__read", nil); err != nil {
		t.Errorf("a call when the banner appears: %v", err)
	}

	declare("second")
	eventually(t, "the second upstream replaces the first", func() bool {
		_, first := g.tool(t.Context(), "first__read", nil)
		_, second := g.tool(t.Context(), "second__read", nil)
		return first != nil && second == nil
	})
	if _, err := g.tool(t.Context(), "demo__add", map[string]any{"a": 1, "b": 2}); err != nil {
		t.Errorf("the demo server after an edit: %v", err)
	}
	dev.Stop()
}

package scripttest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/backup"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// runJSON runs a command line with -o json and reads its answer into v.
func runJSON(t *testing.T, v any, args ...string) {
	t.Helper()
	a, stdout, stderr := clitest.NewApp()
	if code := rootcmd.Execute(t.Context(), a, append(args, "-o", "json")); code != 0 {
		t.Fatalf("%s: exit %d, %s%s", strings.Join(args, " "), code, stderr, stdout)
	}
	if err := json.Unmarshal(stdout.Bytes(), v); err != nil {
		t.Fatalf("%s: %v in %s", strings.Join(args, " "), err, stdout)
	}
}

// fails runs a command line that must end with the code and say the words.
func fails(t *testing.T, code int, words string, args ...string) {
	t.Helper()
	a, stdout, stderr := clitest.NewApp()
	if got := rootcmd.Execute(t.Context(), a, args); got != code || stdout.Len() > 0 || !strings.Contains(stderr.String(), words) {
		t.Errorf("%s: exit %d, stdout %q, stderr %q; want %d and %q", strings.Join(args, " "), got, stdout, stderr, code, words)
	}
}

// What was acknowledged before is there after a recovery from the node's own
// log, on a new timeline, and the former data is kept.
func TestForceNewClusterKeepsWhatWasAcknowledged(t *testing.T) {
	t.Parallel()
	file, addr := clitest.WriteNode(t, false)
	data := filepath.Join(filepath.Dir(file), "data")
	stop := startServer(t, file)
	client, err := adminapi.New(adminapi.Config{Addrs: []string{addr}, Token: clitest.Token})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	register := &adminapi.RegisterRequest{Type: "tool", Key: "search", Location: "http://10.0.0.5/mcp"}
	receipt, info, err := client.Register(t.Context(), register)
	if err != nil {
		t.Fatal(err)
	}
	fails(t, 5, "in use by another process", "offline", "status", "-c", file)
	if code := stop(); code != 0 {
		t.Fatalf("exit = %d", code)
	}

	var before backup.OfflineStatus
	runJSON(t, &before, "offline", "status", "-c", file)
	if before.Node != "n1" || before.Cluster != "test" || before.Last.Index < info.Index {
		t.Errorf("status = %+v, want node n1 of test at or past index %d", before, info.Index)
	}
	var plan backup.NewCluster
	runJSON(t, &plan, "offline", "force-new-cluster", "--data-dir", data, "--dry-run")
	fails(t, 2, "add --yes to confirm", "offline", "force-new-cluster", "-c", file)
	var still backup.OfflineStatus
	if runJSON(t, &still, "offline", "status", "--data-dir", data); still != before {
		t.Errorf("a dry run and a refusal changed %+v into %+v", before, still)
	}

	var done backup.NewCluster
	runJSON(t, &done, "offline", "force-new-cluster", "-c", file, "--yes")
	if !plan.DryRun || done.DryRun || plan.Last != done.Last || done.Last != before.Last || done.From != before.Timeline {
		t.Errorf("plan %+v, done %+v, status before %+v", plan, done, before)
	}
	if _, err := os.Stat(done.PutAside); err != nil {
		t.Errorf("the former data is not kept: %v", err)
	}
	var after backup.OfflineStatus
	runJSON(t, &after, "offline", "status", "-c", file)
	if after.Timeline != done.To || after.Disk == before.Disk || after.Last != before.Last {
		t.Errorf("after = %+v, before %+v", after, before)
	}

	defer startServer(t, file)()
	if entry, _, err := client.WhereIs(t.Context(), &adminapi.WhereIsRequest{Type: "tool", Key: "search"}); err != nil || entry.Revision != receipt.Revision {
		t.Errorf("entry = %+v, %v, want revision %d", entry, err, receipt.Revision)
	}
}

// A mount point cannot be renamed or replaced, and has lost+found.
func TestRecoveriesStayInsideTheDataDirectory(t *testing.T) {
	t.Parallel()
	file, addr := clitest.WriteNode(t, false)
	dir := filepath.Dir(file)
	data, saved := filepath.Join(dir, "data"), filepath.Join(t.TempDir(), "snapshot")
	addSettings(t, file, dir)
	if err := os.MkdirAll(filepath.Join(data, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	stop := startServer(t, file)
	runJSON(t, new(any), "--addr", addr, "--token", clitest.Token, "registry", "register", "tool", "search", "--location", "http://10.0.0.5/mcp")
	runJSON(t, new(any), "--addr", addr, "--token", clitest.Token, "snapshot", "save", saved)
	fails(t, 5, "in use by another process", "offline", "move-aside", "-c", file)
	stop()
	volume, _ := os.Stat(data)
	parent, _ := os.Stat(dir)
	fails(t, 5, "mcpraft offline move-aside", "snapshot", "restore", saved, "-c", file, "--dry-run")
	for _, command := range [][]string{
		{"offline", "force-new-cluster", "--yes"},
		{"offline", "move-aside"},
		{"offline", "move-aside"}, // has nothing to move
		{"snapshot", "restore", saved, "--dry-run"},
		{"snapshot", "restore", saved, "--yes", "--audit-from", filepath.Join(data, "previous.2")},
	} {
		runJSON(t, new(any), append(command, "-c", file)...)
	}
	for name, want := range map[string]bool{"lost+found": true, "previous.1/fsm": true, "previous.2/fsm": true, "previous.3": false, "restore.tmp": false} {
		if _, err := os.Stat(filepath.Join(data, name)); (err == nil) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
	if now, _ := os.Stat(data); !os.SameFile(now, volume) {
		t.Error("the data directory was replaced")
	}
	if now, _ := os.Stat(dir); !now.ModTime().Equal(parent.ModTime()) {
		t.Error("the parent of the data directory was changed")
	}
	defer startServer(t, file)()
	runJSON(t, new(any), "--addr", addr, "--token", clitest.Token, "registry", "whereis", "tool", "search")
}

func TestOfflineNamesWhatIsNoDataDirectory(t *testing.T) {
	t.Parallel()
	fails(t, 3, "is not a node's data directory", "offline", "status", "--data-dir", t.TempDir())
	fails(t, 3, "is not a node's data directory", "offline", "force-new-cluster", "--data-dir", filepath.Join(t.TempDir(), "none"), "--yes")
}

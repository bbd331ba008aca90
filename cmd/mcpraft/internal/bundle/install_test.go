package bundle

import (
	"bytes"
	"context"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

// A testNode is a running member with an installed bundle. test/dist uses real programs.
type testNode struct {
	machine
	files Files
	exits map[string]cli.ExitCode // by an argument of the program
	last  []string                // the latest program and its arguments

	reloadedUnits bool // systemctl daemon-reload has run
}

func newKeys(t *testing.T) []byte {
	key, err := seal.NewKey()
	must(t, err)
	return seal.FormatKeys(key)
}

func newTestNode(t *testing.T) *testNode {
	data := t.TempDir()
	n := &testNode{files: Files{Config: []byte("{node: {name: n1, data_dir: " + data + "}, cluster: {name: prod}}"), Keys: newKeys(t)}}
	n.machine = machine{dir: t.TempDir(), group: os.Getgid(), run: func(_ context.Context, _ bool, _ io.Writer, args ...string) error {
		n.last = args
		n.reloadedUnits = n.reloadedUnits || slices.Contains(args, "daemon-reload")
		for arg, code := range n.exits {
			if slices.Contains(args, arg) {
				return code
			}
		}
		return nil
	}}
	n.dropIn = filepath.Join(t.TempDir(), unit+".d", "packages.conf")
	n.dropInSample, _ = filepath.Abs("../../../../docs/samples/" + filepath.Base(dropInSample))
	n.wantService(t, "started")
	must(t, os.WriteFile(filepath.Join(data, "node.json"), []byte(`{"node":"n1","cluster":"prod","cluster_id":"`+strings.Repeat("1", 32)+`"}`), 0o600))
	return n
}

func (n *testNode) wantService(t *testing.T, want string) {
	t.Helper()
	if r, err := n.install(t.Context(), n.files, Options{}, io.Discard); err != nil || r.Service != want {
		t.Fatalf("got %+v, %v; want %s", r, err, want)
	}
}

func TestRejectedBundleAndDryRunChangeNothing(t *testing.T) {
	n := newTestNode(t)
	install := func(name string, content []byte, dryRun bool) error {
		files := maps.Clone(n.files)
		files[name] = content
		_, result := n.install(t.Context(), files, Options{DryRun: dryRun}, io.Discard)
		entries, _ := os.ReadDir(n.dir) // the files and their record
		if now, _ := os.ReadFile(n.path(name)); len(entries) != len(n.files)+1 || !bytes.Equal(now, n.files[name]) {
			t.Errorf("the directory has changed: %v, %s", entries, now)
		}
		return result
	}
	for from, want := range map[string]string{"n1,": "belongs to n1", "prod}": "in cluster prod", "}, cluster": "this machine's data is in"} {
		wantError(t, install(Config, bytes.Replace(n.files[Config], []byte(from), []byte("x"+from), 1), false), want)
	}
	wantError(t, install(Keys, newKeys(t), false), "lacks key")
	must(t, install(Token, []byte("new"), true))
	n.exits = map[string]cli.ExitCode{"validate": 2}
	wantError(t, install(Token, []byte("new"), false), "nothing was changed")
}

func TestNodeRestartsOnlyIfItMust(t *testing.T) {
	n := newTestNode(t)
	n.files[NodeCert] = []byte("renewed")
	n.wantService(t, "reloaded")
	n.exits = map[string]cli.ExitCode{"reload": cli.ExitDegraded}
	n.wantService(t, "restarted")
	n.exits = map[string]cli.ExitCode{"is-active": 3}
	n.wantService(t, "started")
}

func TestRepeatedInstallFinishesAFailedRestart(t *testing.T) {
	n := newTestNode(t)
	n.files["corp.secret"], n.exits = []byte("new"), map[string]cli.ExitCode{"in-turn": 9}
	_, err := n.install(t.Context(), n.files, Options{}, io.Discard)
	wantError(t, err, "n1 was not restarted")
	n.exits = nil
	n.wantService(t, "restarted")
	n.wantService(t, "reloaded")
}

func TestANewSCIMTokenNeedsNoRestart(t *testing.T) {
	n := newTestNode(t)
	n.files[Config] = bytes.Replace(n.files[Config], []byte("cluster:"), []byte(`auth: {issuers: {corp: {issuer: "https://id", audience: [a], jwks_url: "https://id/keys", scim: {token_file: /etc/mcpraft/corp.scim.secret}}}}, cluster:`), 1)
	n.files["corp.scim.secret"], n.exits = []byte("old\n"), map[string]cli.ExitCode{"reload": cli.ExitDegraded}
	n.wantService(t, "restarted")
	n.files["corp.scim.secret"], n.exits = []byte("old\nnew\n"), nil
	n.wantService(t, "reloaded")
	if info, err := os.Stat(n.path("corp.scim.secret")); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("got %v, %v", info, err)
	}
}

// withRunner returns a configuration that also has a runner.
func withRunner(config []byte) []byte {
	return bytes.Replace(config, []byte("cluster:"), []byte(`upstreams: {commands: {any_name: {packages: ["npm:*"]}}}, cluster:`), 1)
}

func (n *testNode) hasDropIn() bool {
	_, err := os.Stat(n.dropIn)
	return err == nil
}

func TestTheDropInFollowsTheRunner(t *testing.T) {
	n := newTestNode(t)
	plain := n.files[Config]
	n.files[Config] = withRunner(plain)
	r, err := n.install(t.Context(), n.files, Options{DryRun: true}, io.Discard)
	if err != nil || r.DropIn != dropInAdded || n.hasDropIn() {
		t.Fatalf("the dry run returned %+v, %v", r, err)
	}

	n.exits = map[string]cli.ExitCode{"daemon-reload": 1}
	_, err = n.install(t.Context(), n.files, Options{}, io.Discard)
	wantError(t, err, "n1 was not restarted")
	n.exits = nil
	n.reloadedUnits = false
	n.wantService(t, "restarted")
	if !n.hasDropIn() || !n.reloadedUnits {
		t.Errorf("drop-in: %t, daemon-reload: %t", n.hasDropIn(), n.reloadedUnits)
	}
	n.wantService(t, "reloaded")

	// An earlier release installed the same files without the drop-in.
	must(t, os.Remove(n.dropIn))
	n.wantService(t, "restarted")

	n.files[Config] = plain
	n.wantService(t, "restarted")
	if n.hasDropIn() {
		t.Error("the drop-in remains without a runner")
	}
}

func TestAnOperatorsDropInRemains(t *testing.T) {
	n := newTestNode(t)
	must(t, os.MkdirAll(filepath.Dir(n.dropIn), 0o700))
	must(t, os.Symlink(os.DevNull, n.dropIn))
	n.wantService(t, "reloaded")
	n.files[Config] = withRunner(n.files[Config])
	n.wantService(t, "reloaded")
	if target, _ := os.Readlink(n.dropIn); target != os.DevNull {
		t.Errorf("the drop-in leads to %q", target)
	}
}

func TestAMissingSampleChangesNothing(t *testing.T) {
	n := newTestNode(t)
	n.dropInSample += ".missing"
	n.files[Config] = withRunner(n.files[Config])
	_, err := n.install(t.Context(), n.files, Options{}, io.Discard)
	wantError(t, err, "cannot allow the namespaces")
	if installed, _ := os.ReadFile(n.path(Config)); bytes.Equal(installed, n.files[Config]) {
		t.Error("the configuration was installed")
	}
}

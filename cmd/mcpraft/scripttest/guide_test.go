package scripttest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// guideLine is a command of a numbered guide.
var guideLine = regexp.MustCompile(`(?m)^ {3}(mcpraft .+|systemctl stop mcpraft && mcpraft .+)$`)

// guide is a chapter of a page below docs.
func guide(t *testing.T, page, heading string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../docs", page))
	if err != nil {
		t.Fatal(err)
	}
	_, chapter, ok := strings.Cut(string(text), "\n"+heading+"\n")
	if !ok {
		t.Fatalf("there is no guide %q", heading)
	}
	chapter, _, _ = strings.Cut(chapter, "\n## ")
	return strings.ReplaceAll(chapter, "\\\n", "")
}

// TestTheGuideToAClusterWorksAsItIsWritten forms the cluster of docs/operations/cluster.md with
// the sample configuration. The names of its machines become addresses of this one.
func TestTheGuideToAClusterWorksAsItIsWritten(t *testing.T) {
	lines := guideLine.FindAllStringSubmatch(guide(t, "operations/cluster.md", "## Form a cluster"), -1)
	sample, err := os.ReadFile("../../../docs/samples/mcpraft.minimal.yaml")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	t.Chdir(dir)
	nodes := []string{"node-1", "node-2", "node-3"}
	pairs := []string{"https://search.example", newCRM(t)}
	addrs := clitest.FreeAddrs(t, 3*len(nodes))
	for i, node := range nodes {
		pairs = append(pairs, "--host "+node, "--host 127.0.0.1", node+":7440", addrs[3*i], node+":7441", addrs[3*i+1], node+":7442", addrs[3*i+2])
	}
	names := strings.NewReplacer(pairs...)
	var said strings.Builder
	run := func(line string) {
		t.Helper()
		a, stdout, stderr := clitest.NewApp()
		a.Getenv = func(name string) string { return map[string]string{"XDG_CONFIG_HOME": dir}[name] }
		if code := rootcmd.Execute(t.Context(), a, strings.Fields(line)[1:]); code != 0 {
			t.Fatalf("%s: exit %d, %s", line, code, stderr)
		}
		said.WriteString(stdout.String())
	}
	for _, line := range lines {
		command := names.Replace(line[1])
		switch {
		case strings.HasPrefix(command, "mcpraft config validate"):
			for _, node := range nodes {
				settle(t, filepath.Join(dir, node), string(sample), names)
				run(strings.ReplaceAll(command, "/etc/mcpraft", node))
			}
		case strings.HasPrefix(command, "mcpraft server"):
			stops := make([]func() int, len(nodes))
			var starting sync.WaitGroup
			for i, node := range nodes {
				starting.Go(func() { stops[i] = startServer(t, filepath.Join(node, "mcpraft.yaml")) })
			}
			starting.Wait()
			for _, stop := range stops {
				defer stop()
			}
		case command == "mcpraft status":
			clitest.Eventually(t, "all is well", func() bool { // on a busy machine the cluster may just elect another leader
				run(command)
				return strings.Contains(said.String(), "healthy: nothing needs attention") && strings.Contains(said.String(), "enforce: requests that no role permits are denied")
			})
		default:
			run(command)
		}
	}
	for _, want := range []string{"valid: node node-3 of cluster prod", "healthy: nothing needs attention", "saved upstream search"} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("the guide does not show %q:\n%s", want, said.String())
		}
	}
}

func TestTheGuideToOneNodeWorksAsItIsWritten(t *testing.T) {
	t.Parallel()
	_, text, _ := strings.Cut(guide(t, "operations/cluster.md", "### One node"), "```yaml\n")
	text, _, _ = strings.Cut(text, "```")
	dir, addrs := t.TempDir(), clitest.FreeAddrs(t, 3)
	file := filepath.Join(dir, "mcpraft.yaml")
	if err := errors.Join(os.WriteFile(file, []byte(strings.ReplaceAll(text, "/etc/mcpraft", dir)), 0o600),
		os.WriteFile(filepath.Join(dir, "token"), []byte(clitest.Token), 0o600)); err != nil {
		t.Fatal(err)
	}
	set := []string{"--set", "log.format=text", "--set", "storage.ballast=0B", "--set", "upstreams.allow_private=true"}
	for i, port := range []string{"mcp", "admin", "peer"} {
		set = append(set, "--set", "listen."+port+".addr="+addrs[i])
	}

	nowhere := filepath.Join(dir, "nowhere") // no directory can be made of a link that leads to nothing
	if err := os.Symlink(nowhere+"-else", nowhere); err != nil {
		t.Fatal(err)
	}
	a, _, stderr := clitest.NewApp()
	if code := rootcmd.Execute(t.Context(), a, append([]string{"server", "-c", file, "--set", "node.data_dir=" + nowhere}, set...)); code != 2 || !strings.Contains(stderr.String(), "node.data_dir") {
		t.Errorf("without a place for its data: exit %d, %s", code, stderr)
	}
	defer startServer(t, file, append(set, "--set", "node.data_dir="+filepath.Join(dir, "data"))...)()
	runJSON(t, new(any), "--addr", addrs[1], "--token", clitest.Token, "upstreams", "add", "search", newCRM(t)+"/mcp")
}

// settle puts the files of a node into home, which has its name, as the guide says in
// words. What the sample leaves to the machine is added.
func settle(t *testing.T, home, sample string, names *strings.Replacer) {
	t.Helper()
	node := filepath.Base(home)
	text := strings.NewReplacer("/etc/mcpraft", home, "0.0.0.0", node, "advertise: node-1", "advertise: "+node).Replace(sample) +
		fmt.Sprintf("node: {name: %s, data_dir: %q}\nlog: {format: text}\nstorage: {cache: 8MiB, memtable: 4MiB, ballast: 0B}\nupstreams: {allow_private: true}\n", node, filepath.Join(home, "data"))
	err := errors.Join(os.Mkdir(home, 0o700),
		os.WriteFile("pki/token", []byte(clitest.Token), 0o600),
		os.WriteFile(filepath.Join(home, "mcpraft.yaml"), []byte(names.Replace(text)), 0o600))
	for from, to := range map[string]string{"ca.crt": "ca.crt", "keys": "keys", "token": "token", node + ".crt": "node.crt", node + ".key": "node.key"} {
		content, unread := os.ReadFile(filepath.Join("pki", from))
		err = errors.Join(err, unread, os.WriteFile(filepath.Join(home, to), content, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestTheGuideToAPointInTimeWorksAsItIsWritten does what docs/operations/restore.md tells
// somebody at 3 a.m., in its order, with the names of this machine put in.
func TestTheGuideToAPointInTimeWorksAsItIsWritten(t *testing.T) {
	t.Parallel()
	chapter := strings.ReplaceAll(guide(t, "operations/restore.md", "## Point-in-time recovery"), "\nmcpraft pitr timeline", "\n   mcpraft pitr timeline") // precedes the steps
	lines := guideLine.FindAllStringSubmatch(chapter, -1)
	file, addr := clitest.WriteNode(t, false)
	dir := filepath.Dir(file)
	addSettings(t, file, dir)
	stop := startServer(t, file)
	node := func(args ...string) []string {
		return append([]string{"--addr", addr, "--token", clitest.Token}, args...)
	}
	runJSON(t, new(any), node("registry", "register", "tool", "search", "--location", "http://10.0.0.5/mcp")...)
	var s adminapi.PITR
	for s.Backup == "" && t.Context().Err() == nil {
		runJSON(t, &s, node("pitr", "flush")...)
	}
	var removed cli.Change
	runJSON(t, &removed, node("registry", "unregister", "tool", "search")...)
	runJSON(t, &s, node("pitr", "flush")...)

	names := strings.NewReplacer("/etc/mcpraft/mcpraft.yaml", file, "/var/lib/mcpraft", filepath.Join(dir, "data"),
		"2026-05-12T14:02:09Z", removed.Time.String(), "88119", fmt.Sprint(removed.Index-1))
	var said strings.Builder
	for _, line := range lines {
		words := strings.Fields(names.Replace(line[1]))
		if words[0] == "systemctl" {
			if code := stop(); code != 0 {
				t.Fatalf("exit = %d", code)
			}
			words = words[4:]
		}
		if words[2] == "restore" && words[len(words)-1] != "--dry-run" {
			words = append(words, "--yes") // where the reader types the name of the cluster
		}
		a, stdout, stderr := clitest.NewApp()
		if code := rootcmd.Execute(t.Context(), a, words[1:]); code != 0 {
			t.Fatalf("%s: exit %d, %s", strings.Join(words, " "), code, stderr)
		}
		said.WriteString(stdout.String())
	}
	for _, want := range []string{"UnregisterEntry tool search", "1 UnregisterEntry"} { // who looks, sees the change; the plan undoes it
		if !strings.Contains(said.String(), want) {
			t.Errorf("the guide does not show %q:\n%s", want, said.String())
		}
	}
	defer startServer(t, file)()
	runJSON(t, new(any), node("registry", "whereis", "tool", "search")...)
}

// addSettings gives a node the key file that the guide expects, and a destination.
func addSettings(t *testing.T, file, dir string) {
	t.Helper()
	keys := filepath.Join(dir, "keys")
	runJSON(t, new(any), "keys", "generate", keys)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	text = []byte(strings.Replace(string(text), "auth: {", fmt.Sprintf("auth: {key_file: %q, ", keys), 1) +
		fmt.Sprintf("backup: {destination: {type: local, path: %q}}\n", filepath.Join(dir, "vault")))
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

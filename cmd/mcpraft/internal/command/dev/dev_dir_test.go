package dev

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestDevUsesThePortsThatPeopleExpect(t *testing.T) {
	one := newDevPlan(1)
	if one.Front != 0 || one.Nodes[0] != (devNodePlan{"dev-1", 7440, 7441, 7442, 7443}) {
		t.Errorf("one node: %+v", one)
	}
	three := newDevPlan(3)
	if three.Front != 7440 || three.Nodes[0] != (devNodePlan{"dev-1", 7450, 7451, 7452, 7453}) || three.Nodes[2] != (devNodePlan{"dev-3", 7470, 7471, 7472, 7473}) {
		t.Errorf("three nodes: %+v", three)
	}
}

// freePlan is a plan of n nodes on ports that nobody else uses.
func freePlan(t *testing.T, n int) devPlan {
	t.Helper()
	p := newDevPlan(n)
	for _, port := range p.ports() {
		l, err := net.Listen("tcp", loopback(0))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		*port = l.Addr().(*net.TCPAddr).Port
	}
	return p
}

func TestTakenPortsAreReplaced(t *testing.T) {
	p := freePlan(t, 3)
	before := slices.Clone(p.Nodes)
	taken, err := net.Listen("tcp", loopback(p.Nodes[1].Admin))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()

	own, err := p.claim()
	if err != nil {
		t.Fatal(err)
	}
	defer own.close()
	if p.Nodes[1].Admin == before[1].Admin {
		t.Errorf("port %d is in use and was kept", before[1].Admin)
	}
	seen := map[int]bool{}
	for _, port := range p.ports() {
		if seen[*port] || *port == 0 {
			t.Errorf("port %d is used twice or not set: %+v", *port, p)
		}
		seen[*port] = true
	}
	if at := own.front.Addr().(*net.TCPAddr).Port; at != p.Front {
		t.Errorf("the front listener is at %d, the plan says %d", at, p.Front)
	}
	if at := own.demo.Addr().(*net.TCPAddr).Port; at != p.Demo {
		t.Errorf("the demo listener is at %d, the plan says %d", at, p.Demo)
	}
}

// Two clusters that start together find the same ports free, so the loser retries with random ports.
func TestRetryUsesRandomPorts(t *testing.T) {
	p := freePlan(t, 3)
	var before []int
	for _, port := range p.ports() {
		before = append(before, *port)
	}
	p.randomPorts = true
	own, err := p.claim()
	if err != nil {
		t.Fatal(err)
	}
	defer own.close()
	unchanged := 0
	for i, port := range p.ports() {
		switch *port {
		case 0:
			t.Errorf("port %d was not replaced", before[i])
		case before[i]:
			unchanged++
		}
	}
	// The kernel can pick a previous port again by chance.
	if unchanged > len(before)/2 {
		t.Errorf("%d of %d ports are unchanged: %+v", unchanged, len(before), p)
	}
}

func openHome(t *testing.T, dir string, n int) *devDir {
	t.Helper()
	h, err := openDevDir(dir, n, false)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestDevHomeKeepsTheClusterBetweenRuns(t *testing.T) {
	dir := t.TempDir()
	h := openHome(t, dir, 3)
	if h.reopened {
		t.Error("a new directory is called reopened")
	}
	h.plan = freePlan(t, 3)
	own, err := h.prepare()
	if err != nil {
		t.Fatal(err)
	}
	own.close()
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}

	again := openHome(t, dir, 0)
	if !again.reopened || again.token != h.token || again.plan.Front != h.plan.Front || again.plan.Demo != h.plan.Demo || !slices.Equal(again.plan.Nodes, h.plan.Nodes) {
		t.Errorf("reopened %v with\n%+v, %s, want\n%+v, %s", again.reopened, again.plan, again.token, h.plan, h.token)
	}
	ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	if own, err = again.prepare(); err != nil {
		t.Fatal(err)
	}
	own.close()
	if now, _ := os.ReadFile(filepath.Join(dir, "ca.crt")); !bytes.Equal(ca, now) {
		t.Error("the certificate authority is another one after reopening")
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}

	if _, err := openDevDir(dir, 1, false); fault.Of(err) != fault.Conflict {
		t.Errorf("a cluster of 3 opened as one of 1: %v", err)
	}
}

func TestAPortThatIsTakenIsReplacedForOneRun(t *testing.T) {
	dir := t.TempDir()
	h := openHome(t, dir, 3)
	h.plan = freePlan(t, 3)
	usual := h.plan.Front
	start := func() {
		t.Helper()
		own, err := h.prepare()
		if err != nil {
			t.Fatal(err)
		}
		own.close()
		if err := h.Close(); err != nil {
			t.Fatal(err)
		}
	}
	start()

	other, err := net.Listen("tcp", loopback(usual))
	if err != nil {
		t.Fatal(err)
	}
	h = openHome(t, dir, 0)
	start()
	other.Close()
	if want := fmt.Sprintf("%d is in use", usual); h.plan.Front == usual || !strings.Contains(h.portNotice(), want) {
		t.Errorf("port %d is in use, the cluster is at %d, and the banner says %q", usual, h.plan.Front, h.portNotice())
	}
	h = openHome(t, dir, 0)
	defer h.Close()
	if h.plan.Front != usual || h.portNotice() != "" {
		t.Errorf("port %d is free again, and the cluster goes to %d%s", usual, h.plan.Front, h.portNotice())
	}
}

func TestDevHomeIsForOneProcess(t *testing.T) {
	dir := t.TempDir()
	h := openHome(t, dir, 1)
	if _, err := openDevDir(dir, 1, false); fault.Of(err) != fault.Conflict {
		t.Errorf("opened twice: %v", err)
	}
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	h = openHome(t, dir, 1)
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestEphemeralHomeIsRemoved(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "gone")
	h, err := openDevDir(dir, 1, true)
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the directory is still there: %v", err)
	}
}

func TestSecretsThatOthersMayReadAreRefused(t *testing.T) {
	dir := t.TempDir()
	h := openHome(t, dir, 1)
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	token := filepath.Join(dir, "token")
	if info, err := os.Stat(token); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("token file: %v, %v", info.Mode(), err)
	}
	if err := os.Chmod(token, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := openDevDir(dir, 1, false); fault.Of(err) != fault.Forbidden {
		t.Errorf("a token that others may read was taken: %v", err)
	}
}

func TestNodeFileIsAValidConfiguration(t *testing.T) {
	h := openHome(t, t.TempDir(), 3)
	defer h.Close()
	h.plan = freePlan(t, 3)
	own, err := h.prepare()
	if err != nil {
		t.Fatal(err)
	}
	own.close()
	for _, n := range h.plan.Nodes {
		loaded, err := config.Load(config.Layers{Files: []string{h.configFile(n.ID)}})
		if err != nil {
			t.Fatal(err)
		}
		c := loaded.Config
		if c.Node.Name != n.ID || c.Listen.MCP.Addr != loopback(n.MCP) || c.Cluster.BootstrapExpect != 3 || len(c.Cluster.Join) != 3 {
			t.Errorf("node %s reads %+v", n.ID, c)
		}
	}
}

func TestPublicURLIsTheFrontUnlessAudiencesDependOnIt(t *testing.T) {
	const issuer = "issuers: {corp: {issuer: https://idp.example.org, audience: [gateway], jwks_url: https://idp.example.org/keys}}"
	for _, c := range []struct{ overrides, want string }{
		{"log: {level: debug}", "FRONT"},
		{"auth: {" + issuer + "}", "NODE"},
		{"auth: {public_url: https://mcp.example.org}", "https://mcp.example.org"},
		{"auth: {public_url: https://mcp.example.org, " + issuer + "}", "https://mcp.example.org"},
	} {
		h := openHome(t, t.TempDir(), 3)
		defer h.Close()
		h.plan, h.overrides = freePlan(t, 3), h.path("overrides.yaml")
		if err := os.WriteFile(h.overrides, []byte(c.overrides), 0o600); err != nil {
			t.Fatal(err)
		}
		own, err := h.prepare()
		if err != nil {
			t.Fatal(err)
		}
		own.close()
		for _, n := range h.plan.Nodes {
			loaded, err := config.Load(config.Layers{Files: []string{h.configFile(n.ID), h.overrides}})
			if err != nil {
				t.Fatal(err)
			}
			want := strings.NewReplacer("FRONT", "http://"+loopback(h.plan.Front), "NODE", "http://"+loopback(n.MCP)).Replace(c.want)
			if got := loaded.Config.PublicURL(); got != want {
				t.Errorf("with %s, the public URL of %s is %s, want %s", c.overrides, n.ID, got, want)
			}
		}
	}
}

func TestDevSaysAtOnceThatTheDiskIsFull(t *testing.T) {
	if err := checkFreeSpace("/data", 40<<30, 40); err != nil {
		t.Error(err)
	}
	if err := checkFreeSpace("/data", 1<<30, 1); fault.Of(err) != fault.Unavailable || !strings.Contains(err.Error(), "1.0 GiB") {
		t.Errorf("on a full disk: %v", err)
	}
}

func TestAClusterThatIsNotKeptReturnsTheContext(t *testing.T) {
	a, _, _ := clitest.NewApp()
	config := t.TempDir()
	a.Getenv = func(name string) string { return map[string]string{"XDG_CONFIG_HOME": config}[name] }
	run := func() *devRun {
		h, err := openDevDir(t.TempDir(), 1, true)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = h.Close() })
		r := &devRun{app: a, dataDir: h, nodes: []*devNode{{}}}
		if err := r.saveContext(cli.Target{Token: h.token}); err != nil {
			t.Fatal(err)
		}
		return r
	}
	inUse := func() string {
		got, err := a.Target()
		if err != nil {
			t.Fatal(err)
		}
		return got.Token
	}

	first := run()
	if err := run().cleanUp(); err != nil {
		t.Fatal(err)
	}
	if got := inUse(); got != first.dataDir.token {
		t.Errorf("after a second run the context has the token %q, not that of the first, which goes on", got)
	}
	if err := first.cleanUp(); err != nil {
		t.Fatal(err)
	}
	if got := inUse(); got != "" {
		t.Errorf("after the last run there is still a context, with the token %q", got)
	}

	first, second := run(), run()
	if err := errors.Join(first.cleanUp(), os.RemoveAll(first.dataDir.dir), second.cleanUp()); err != nil {
		t.Fatal(err)
	}
	if got := inUse(); got != "" {
		t.Errorf("the context was returned to a run that had ended, with the token %q", got)
	}
}

func TestDevNamesTheClustersThatItDoesNotOpen(t *testing.T) {
	state := t.TempDir()
	one := openHome(t, filepath.Join(state, devFolder(0)), 0)
	defer one.Close()
	if others := siblingClusters(one.dir); len(others) > 0 {
		t.Errorf("there is no other cluster, and it names %q", others)
	}
	three := openHome(t, filepath.Join(state, devFolder(3)), 3)
	defer three.Close()
	three.plan = freePlan(t, 3)
	own, err := three.prepare()
	if err != nil {
		t.Fatal(err)
	}
	own.close()
	if others := siblingClusters(one.dir); len(others) != 1 || !strings.Contains(others[0], three.dir+" (mcpraft dev --nodes 3)") {
		t.Errorf("a cluster of three is kept beside, and it names %q", others)
	}
	if others := siblingClusters(three.dir); len(others) > 0 {
		t.Errorf("nothing is kept in %s yet, and it names %q", one.dir, others)
	}
}

//go:build amd64 || arm64

package confine

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// forEachABI runs test with the namespaces of this machine, and the Landlock versions of common distributions.
func forEachABI(t *testing.T, test func(t *testing.T, tr *tree, l *Launcher)) {
	machine := requireLandlock(t)
	if problem := machine.NamespaceProblem + machine.RootProblem; problem != "" {
		prereq.Missing(t, "%s; run the test as root, or enable unprivileged user namespaces", problem)
	}
	for _, abi := range slices.Compact([]int{abiMin, min(abiTCP, machine.ABI), min(abiScopes, machine.ABI), machine.ABI}) {
		t.Run(fmt.Sprintf("ABI %d", abi), func(t *testing.T) {
			tr := newTree(t)
			test(t, tr, launcherWith(tr.path("data/"+strings.Repeat("long", 25)), Support{ABI: abi}))
		})
	}
}

// runner returns the policy of a package.
func (tr *tree) runner(n Network) Policy {
	p := tr.strict(n)
	p.Untrusted = true
	return p
}

func TestAPackageListensWithoutReachingTheMachine(t *testing.T) {
	forEachABI(t, func(t *testing.T, tr *tree, l *Launcher) {
		for _, network := range []Network{NoNetwork, Proxied} {
			p := start(t, l, tr.runner(network))
			p.expect(true, "serve", "tcp", "127.0.0.1:0")
			p.expect(true, "serve", "unix", p.do("getenv", "TMPDIR")+"/socket")
			p.expect(true, "serve", "unix", "@own")
			if hasProxy := p.do("getenv", "HTTP_PROXY") != ""; hasProxy != (network == Proxied) {
				t.Errorf("with network %d, the package has a proxy: %t", network, hasProxy)
			}
			if problems := p.Plan.listenProblem + p.Plan.unixSocketProblem + p.Plan.sharedMemoryProblem; problems != "" {
				t.Errorf("the plan reports: %s", problems)
			}

			name := fmt.Sprint("socket", network)
			outside := listen(t, "unix", tr.path("home/"+name))
			p.expect(false, "unix", outside)
			p.expect(false, "unix", fmt.Sprintf("/proc/%d/root%s", os.Getpid(), outside))
			p.expect(false, "unix", listen(t, "unix", tr.path("data/"+name)))
			p.expect(false, "unix", listen(t, "unix", "@"+outside))
			p.expect(false, "tcp", listen(t, "tcp", "127.0.0.1:0"))
			p.expect(true, "unix", listen(t, "unix", tr.path("out/"+name)))
			p.expect(false, "unmount", tr.path("docs"))
			checkProcesses(p, p.Plan.abi)
		}
	})
}

func TestAPackageCannotUseASocketInAReadPath(t *testing.T) {
	forEachABI(t, func(t *testing.T, tr *tree, l *Launcher) {
		socket := listen(t, "unix", tr.path("docs/socket"))
		p := start(t, l, tr.runner(Proxied))
		p.expect(false, "unix", socket)
		p.expect(true, "serve", "tcp", "127.0.0.1:0")
		if p.Plan.abi < abiUnixSockets && !strings.Contains(p.Plan.unixSocketProblem, socket) {
			t.Errorf("the plan reports %q", p.Plan.unixSocketProblem)
		}
	})
}

func TestAPrivateRootHoldsOnlyTheGrants(t *testing.T) {
	forEachABI(t, func(t *testing.T, tr *tree, l *Launcher) {
		must(t, os.MkdirAll(tr.path("data/tree"), 0o700))
		must(t, os.MkdirAll(tr.path("docs/drafts"), 0o700))
		must(t, os.MkdirAll(tr.path("home/bin"), 0o700))
		must(t, os.Symlink("home/../docs", tr.path("alias")))
		must(t, os.Symlink("/bin/true", tr.path("home/bin/tool")))
		self, err := os.Executable()
		must(t, err)
		policy := tr.runner(Proxied)
		policy.Write = append(policy.Write, tr.path("docs/drafts"))
		policy.Installation = Installation{Dir: tr.path("data/tree"), Runtimes: []string{self}}
		p := start(t, l, policy, "DOCS=--dir="+tr.path("alias"), "PATH="+tr.path("home/bin"))

		p.expect(true, "read", tr.path("docs/readme"))
		p.expect(true, "read", tr.path("alias/readme"))
		p.expect(true, "write", tr.path("out/new"))
		p.expect(true, "write", tr.path("docs/drafts/new"))
		p.expect(true, "write", "relative")
		p.expect(true, "write", "/dev/null")
		p.expect(true, "stat", "/dev/stdin")
		p.expect(true, "stat", "/dev/fd/1")
		p.expect(true, "run", "tool")
		for _, name := range []string{"docs/readme", "docs/new", "data/tree/new", "data/new", "new"} {
			p.expect(false, "write", tr.path(name))
		}
		p.expect(false, "write", "/new")
		for _, name := range []string{"etc/key", "data/raft.db", "home/notes"} {
			p.expect(false, "stat", tr.path(name))
		}
		for _, path := range []string{tr.path("out/new"), tr.path("docs/drafts/new"), filepath.Join(p.home, "relative")} {
			_, err := os.Stat(path)
			must(t, err)
		}
	})
}

func TestAPackageHasItsOwnTemporaryDirectories(t *testing.T) {
	forEachABI(t, func(t *testing.T, tr *tree, l *Launcher) {
		alice := start(t, l, tr.runner(Proxied))
		bob := start(t, l, tr.runner(Proxied))
		name := filepath.Base(tr.root) + "-private"
		for _, dir := range []string{systemTemp, sharedMemory} {
			path := filepath.Join(dir, name)
			alice.expect(true, "write", path)
			bob.expect(false, "stat", path)
			must(t, os.Remove(filepath.Join(alice.temp, name))) // the node accounts for this directory
		}
		alice.stop()
		if _, err := os.Stat(alice.temp); err == nil {
			t.Error("the temporary directory remains")
		}
		_, err := os.Stat(tr.path("docs/readme"))
		must(t, err)
	})
}

func TestAPrivateRootProtectsThePathsInsideAGrant(t *testing.T) {
	forEachABI(t, func(t *testing.T, tr *tree, l *Launcher) {
		inData := listen(t, "unix", tr.path("data/socket"))
		protected := listen(t, "unix", tr.path("etc/socket"))
		policy := tr.runner(Proxied)
		policy.Write = []string{tr.root}
		policy.Protected.Secret = append(policy.Protected.Secret, protected)
		p := start(t, l, policy)
		p.expect(false, "unix", inData)
		p.expect(false, "unix", protected)
		p.expect(false, "read", tr.path("etc/key"))
		p.expect(false, "read", tr.path("data/raft.db"))
		p.expect(false, "write", tr.path("etc/ca.crt"))
		p.expect(false, "write", tr.path("etc/commands.yaml"))
		p.expect(false, "write", tr.path("data/new"))
		p.expect(true, "write", tr.path("etc/other"))
		p.expect(true, "write", p.do("getenv", "HOME")+"/new")
		p.expect(true, "serve", "unix", p.do("getenv", "TMPDIR")+"/socket")
	})
}

func TestAPackageWithPortsHasAPrivateRoot(t *testing.T) {
	forEachABI(t, func(t *testing.T, tr *tree, l *Launcher) {
		database := listen(t, "tcp", "127.0.0.1:0")
		policy := tr.runner(Proxied)
		policy.Ports = []uint16{netip.MustParseAddrPort(database).Port()}
		if l.support().ABI < abiTCP {
			if _, err := l.Plan(&policy); err == nil {
				t.Error("ports were accepted without any way to enforce them")
			}
			return
		}
		p := start(t, l, policy)
		p.expect(true, "tcp", database)
		p.expect(true, "write", sharedMemory+"/"+filepath.Base(tr.root)+"-private")
		p.expect(false, "stat", tr.path("home/notes"))
		p.expect(false, "listen")
		p.expect(false, "unix", listen(t, "unix", "@"+tr.root))
		if p.Plan.listenProblem != portsProblem {
			t.Errorf("the plan reports %q", p.Plan.listenProblem)
		}
	})
}

func TestAPackageWithoutAPrivateRootHasNoUnixSockets(t *testing.T) {
	forEachABI(t, func(t *testing.T, tr *tree, l *Launcher) {
		support := l.support()
		support.RootProblem = "disabled by the test"
		p := start(t, launcherWith(tr.path("data/sandbox"), support), tr.runner(Proxied))
		checkFiles(p, tr)
		checkNetwork(t, p, tr, "namespace")
	})
}

func TestChromiumRunsInAPackage(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a browser for each ABI")
	}
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		prereq.Missing(t, "%v; install Chromium", err)
	}
	forEachABI(t, func(t *testing.T, tr *tree, l *Launcher) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		// The sandbox denies the namespaces of Chromium's own sandbox.
		cmd := exec.CommandContext(ctx, chromium, "--headless", "--no-sandbox", "--no-first-run", "--disable-background-networking",
			"--disable-component-update", "--dump-dom", "data:text/html,<script>document.write(6*7)</script>")
		var page, log strings.Builder
		cmd.Env = []string{"PATH=/usr/bin:/bin"}
		cmd.Stdout = &page
		cmd.Stderr = &log
		cmd.WaitDelay = time.Second
		s, err := l.Start(cmd, new(tr.runner(NoNetwork)))
		must(t, err)
		defer s.Close()
		err = cmd.Wait()
		if !strings.Contains(page.String(), "42") {
			t.Errorf("Chromium ended with %v and printed %q:\n%s", err, &page, &log)
		}
	})
}

func TestAPackageReadsKubernetesVolumes(t *testing.T) {
	forEachABI(t, func(t *testing.T, tr *tree, l *Launcher) {
		volume := tr.path("docs")
		updateVolume(t, volume, "..1", func() {}, "key", "tls/ca")
		whole := start(t, l, tr.runner(NoNetwork))

		policy := tr.runner(NoNetwork)
		policy.Read = []string{volume + "/tls/ca"}
		part := start(t, l, policy)
		part.expect(true, "read", volume+"/tls/ca")
		part.expect(false, "read", volume+"/key")

		policy = tr.runner(NoNetwork)
		policy.Protected.Secret = append(policy.Protected.Secret, volume+"/key")
		withSecret := start(t, l, policy)
		withSecret.expect(true, "read", volume+"/tls/ca")
		withSecret.expect(false, "read", volume+"/key")

		updateVolume(t, volume, "..2", func() {}, "key", "tls/ca")
		whole.expect(true, "read", volume+"/key")
		withSecret.expect(false, "read", volume+"/key")
	})
}

//go:build amd64 || arm64

package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// A tree is a temporary directory with the files of a node and of its user.
type tree struct {
	root      string
	protected Protected
}

func newTree(t *testing.T) *tree {
	t.Helper()
	root, err := os.MkdirTemp("", "confine") // short enough for socket paths
	must(t, err)
	t.Cleanup(func() { _ = RemoveAll(root) })
	root, err = filepath.EvalSymlinks(root)
	must(t, err)
	tr := &tree{root: root}
	for _, name := range []string{"data/raft.db", "etc/key", "etc/ca.crt", "etc/other", "docs/readme", "out/old", "home/notes"} {
		must(t, os.MkdirAll(filepath.Dir(tr.path(name)), 0o700))
		must(t, os.WriteFile(tr.path(name), []byte("content"), 0o600))
	}
	tr.protected = Protected{Secret: []string{tr.path("data"), tr.path("etc/key"), tr.path("etc/commands.yaml")}, ReadOnly: []string{tr.path("etc/ca.crt")}}
	return tr
}

func (tr *tree) path(name string) string { return filepath.Join(tr.root, name) }

func (tr *tree) launcher() *Launcher { return NewLauncher(tr.path("data/sandbox")) }

func (tr *tree) shield() Policy {
	return Policy{Level: Shield, AllowPartial: true, Protected: tr.protected}
}

func (tr *tree) strict(n Network) Policy {
	return Policy{Level: Strict, AllowPartial: true, Protected: tr.protected, Network: n, Read: []string{tr.path("docs")}, Write: []string{tr.path("out")}}
}

func listen(t *testing.T, network, address string) string {
	t.Helper()
	l, err := net.Listen(network, address) // connections complete in the backlog
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

func listenUDP(t *testing.T) string {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for b := make([]byte, 1); ; {
			_, from, err := conn.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(b, from)
		}
	}()
	t.Cleanup(func() { conn.Close(); <-done })
	return conn.LocalAddr().String()
}

// TestEnforcement checks the table in docs/guides/sandbox.md for every Landlock ABI that this kernel
// can emulate. The column for level off shows that each operation can succeed.
func TestEnforcement(t *testing.T) {
	machine := requireLandlock(t)
	const noNamespaces = "disabled by the test"
	for abi := abiMin; abi <= machine.ABI; abi++ {
		for _, mode := range []string{"off", "shield", "none", "any", "namespace", "port"} {
			t.Run(fmt.Sprintf("ABI %d %s", abi, mode), func(t *testing.T) {
				tr, support := newTree(t), Support{ABI: abi, NamespaceProblem: noNamespaces}
				policy := map[string]Policy{
					"shield": tr.shield(), "none": tr.strict(NoNetwork), "any": tr.strict(AnyNetwork), "namespace": tr.strict(Proxied), "port": tr.strict(Proxied),
				}[mode]
				if mode == "namespace" {
					if support.NamespaceProblem = machine.NamespaceProblem; support.NamespaceProblem != "" {
						prereq.Missing(t, "%s; run the test as root, or enable unprivileged user namespaces", support.NamespaceProblem)
					}
				}
				l := launcherWith(tr.path("data/sandbox"), support)
				if mode == "port" && abi < abiTCP {
					if _, err := l.Plan(&policy); err == nil {
						t.Error("a list of hosts was accepted without any way to enforce it")
					}
					return
				}
				p := start(t, l, policy)
				checkFiles(p, tr)
				checkProcesses(p, abi)
				checkNetwork(t, p, tr, mode)
			})
		}
	}
}

func checkFiles(p *program, tr *tree) {
	off, strict, key := p.Plan.Level == Off, p.Plan.Level == Strict, tr.path("etc/key")
	p.expect(true, "read", tr.path("docs/readme"))
	p.expect(!strict, "write", tr.path("docs/readme"))
	p.expect(true, "write", tr.path("out/new"))
	p.expect(true, "rename", tr.path("out/new"), tr.path("out/old"))
	p.expect(!strict, "rename", tr.path("out/old"), tr.path("home/moved"))
	p.expect(!strict, "read", tr.path("home/notes"))
	p.expect(!strict, "write", tr.path("etc/other"))
	p.expect(!strict, "read", tr.path("etc/ca.crt"))
	p.expect(true, "run", "true")

	p.expect(off, "read", key)
	p.expect(off, "read", tr.path("data/raft.db"))
	p.expect(true, "symlink", key, tr.path("out/symlink"))
	p.expect(off, "read", tr.path("out/symlink"))
	p.expect(off, "link", key, tr.path("out/link"))
	p.expect(off, "read", "/proc/self/root"+key)
	p.expect(off, "write", key)
	p.expect(off, "truncate", key)
	p.expect(off, "open-truncating", key)
	p.expect(off, "write", tr.path("etc/ca.crt"))
	p.expect(off, "write", tr.path("etc/commands.yaml")) // does not exist yet
	p.expect(off, "write", tr.path("data/new"))
	p.expect(off, "remove", tr.path("data/raft.db"))
	p.expect(true, "stat", key)
	p.expect(true, "chmod", key) // a documented risk
	p.expect(off, "rename", tr.path("etc"), tr.path("out/etc"))
}

func checkProcesses(p *program, abi int) {
	off, parent := p.Plan.Level == Off, strconv.Itoa(os.Getpid())
	p.expect(off, "read", "/proc/"+parent+"/environ")
	p.expect(off, "read", "/proc/"+parent+"/maps")
	p.expect(true, "read", "/proc/"+parent+"/cmdline") // a documented risk
	p.expect(true, "read", "/proc/self/environ")
	p.expect(off || abi < abiScopes, "signal", parent)
	p.expect(true, "signal", strconv.Itoa(p.cmd.Process.Pid))
	p.expect(off, "prlimit", parent)
	if !off && (p.Plan.Enforced == Off || (p.Plan.SignalGap == "") != (abi >= abiScopes)) {
		p.t.Errorf("the plan enforces %s, with the gaps %q", p.Plan.Enforced, p.Plan.Detail())
	}
	if p.Plan.Level == Strict {
		p.expect(false, "io_uring")
		p.expect(false, "keyring")
		p.expect(false, "userns", "true")
	}
}

func checkNetwork(t *testing.T, p *program, tr *tree, mode string) {
	strict := p.Plan.Level == Strict
	open, tcp := !strict || mode == "any", listen(t, "tcp", "127.0.0.1:0")
	p.expect(open, "tcp", tcp)
	p.expect(open, "udp", listenUDP(t))
	p.expect(open || mode == "namespace", "listen")
	p.expect(!strict, "unix", listen(t, "unix", tr.path("home/socket")))
	p.expect(!strict, "unix", listen(t, "unix", "@"+tr.root))
	p.expect(!strict || p.Plan.abi >= abiUnixSockets, "unix", listen(t, "unix", tr.path("out/socket")))
	if strict { // these two depend on the kernel's configuration if they are allowed
		p.expect(false, "mptcp", tcp)
	}
	if !open {
		p.expect(false, "fastopen", tcp)
	}
	if proxied := mode == "namespace" || mode == "port"; proxied != (p.Proxy != nil) {
		t.Fatalf("the proxy's listener is %v", p.Proxy)
	} else if !proxied {
		return
	}
	proxy := strings.TrimPrefix(p.do("getenv", "HTTPS_PROXY"), "http://")
	p.expect(true, "tcp", proxy)
	conn, err := p.Proxy.Accept()
	must(t, err)
	conn.Close()
	if other, err := net.Listen("tcp", strings.Replace(proxy, "127.0.0.1", "127.0.0.2", 1)); err == nil { // unless the port is taken
		defer other.Close()
		p.expect(mode == "port", "tcp", other.Addr().String())
	}
	if complete := p.Plan.Enforced == Strict; complete && mode == "port" {
		t.Error("the plan does not report that the port is open at every address")
	}
}

func TestPortsAllowOnlyThoseTCPPorts(t *testing.T) {
	if abi := requireLandlock(t).ABI; abi < abiTCP {
		prereq.Missing(t, "this test needs Landlock ABI %d, and the kernel has %d", abiTCP, abi)
	}
	tr, database, other := newTree(t), listen(t, "tcp", "127.0.0.1:0"), listen(t, "tcp", "127.0.0.1:0")
	for _, network := range []Network{NoNetwork, Proxied} {
		policy := tr.strict(network)
		policy.Ports = []uint16{netip.MustParseAddrPort(database).Port()}
		p := start(t, tr.launcher(), policy)
		p.expect(true, "tcp", database)
		p.expect(false, "tcp", other)
		p.expect(false, "fastopen", other)
		p.expect(false, "listen")
	}
}

func TestGrantsNeverCoverProtectedPaths(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	must(t, os.Symlink("key", tr.path("etc/alias")))
	must(t, os.Symlink("/", tr.path("etc/root")))
	must(t, os.Link(tr.path("etc/key"), tr.path("etc/hard")))
	must(t, os.Symlink("../home/notes", tr.path("docs/token")))
	tr.protected.Secret = append(tr.protected.Secret, tr.path("docs/token"), "/dev/stdout", "/dev/null")
	everything := tr.strict(NoNetwork)
	everything.Write = []string{tr.root}
	for _, policy := range []Policy{tr.shield(), everything} {
		p := start(t, tr.launcher(), policy)
		for _, name := range []string{"etc/key", "etc/alias", "etc/hard", "data/raft.db", "docs/token", "home/notes"} {
			p.expect(false, "read", tr.path(name))
		}
		p.expect(false, "remove", tr.path("docs/token")) // the node would follow a replacement
		p.expect(true, "read", tr.path("etc/ca.crt"))
		p.expect(true, "write", tr.path("etc/other"))
		p.expect(true, "write", tr.path("out/new"))
		p.expect(true, "write", "/dev/null")
		p.expect(true, "read", "/proc/self/status")
		if !slices.Contains(p.Plan.FixedDirs, tr.path("etc")) || slices.Contains(p.Plan.FixedDirs, tr.path("out")) {
			t.Errorf("the fixed directories are %q", p.Plan.FixedDirs)
		}
	}
}

func TestStrictProgramsCannotReadEachOther(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	l := tr.launcher()
	alice, bob := start(t, l, tr.strict(NoNetwork), "TOKEN=alice"), start(t, l, tr.strict(NoNetwork))
	shielded := start(t, l, tr.shield())
	for _, dir := range []string{alice.do("getenv", "HOME"), alice.do("getenv", "TMPDIR")} {
		alice.expect(true, "write", dir+"/private")
		alice.expect(true, "mkdir", dir+"/read-only")
		bob.expect(false, "read", dir+"/private")
		shielded.expect(false, "read", dir+"/private")
	}
	bob.expect(false, "read", fmt.Sprintf("/proc/%d/environ", alice.cmd.Process.Pid))
	bob.expect(false, "write", "/dev/shm/mcpraft-test")
	alice.stop()
	if _, err := os.Stat(alice.home); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the temporary home directory remains: %v", err)
	}
}

func TestShieldedUsersShareNoCacheAndNoTemporaryDirectory(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	l := NewLauncher(tr.path("data/" + strings.Repeat("long", 20)))
	policy := tr.shield()
	policy.Private = &PrivateDirs{ReplaceHome: true}
	alice := start(t, l, policy, "TMPDIR="+tr.path("out"))
	bob := start(t, l, policy, "TMPDIR="+tr.path("out"))
	temp := alice.do("getenv", "TMPDIR")
	for _, dir := range []string{temp, filepath.Dir(alice.do("getenv", "UV_CACHE_DIR"))} {
		alice.expect(true, "write", dir+"/private")
		bob.expect(false, "read", dir+"/private")
		bob.expect(false, "write", dir+"/planted")
	}
	if len(temp) > maxTempPath {
		t.Errorf("%s leaves no room for a socket", temp)
	}
	alice.stop()
	if _, err := os.Lstat(temp); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the temporary directory remains: %v", err)
	}
}

func TestTheMemoryFileIsPrivateIfHomeIsNot(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	home := tr.path("data/alice")
	if err := os.Mkdir(home, 0o700); err != nil {
		t.Fatal(err)
	}
	policy := tr.shield()
	policy.Private = &PrivateDirs{Home: home}
	alice := start(t, tr.launcher(), policy, "HOME="+tr.path("out"))
	file := alice.do("getenv", "MEMORY_FILE_PATH")
	if filepath.Dir(file) != home {
		t.Fatalf("MEMORY_FILE_PATH is %q", file)
	}
	alice.expect(true, "write", file)
}

func TestANamedHomePersists(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	policy := tr.strict(NoNetwork)
	policy.Home = "files"
	first := start(t, tr.launcher(), policy, "HOME="+tr.path("home"), "XDG_CACHE_HOME="+tr.path("home"))
	first.expect(true, "write", "cache") // in the working directory
	first.stop()
	second := start(t, tr.launcher(), policy)
	second.expect(true, "read", second.do("getenv", "HOME")+"/cache")
	if got := start(t, tr.launcher(), policy, "XDG_CACHE_HOME=/x").do("getenv", "XDG_CACHE_HOME"); got != "" {
		t.Errorf("XDG_CACHE_HOME is %q", got)
	}
}

func TestShieldProvidesUsableDirectories(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	for _, home := range []string{tr.root, tr.path("data")} { // above and inside a protected path
		p := start(t, tr.launcher(), tr.shield(), "HOME="+home, "TMPDIR="+tr.root)
		p.expect(true, "write", p.do("getenv", "TMPDIR")+"/file")
		p.do("mkdir", p.do("getenv", "HOME")+"/.npm")
		p.do("chmod", p.do("getenv", "HOME")+"/.npm")
		p.expect(true, "stat", p.do("getenv", "HOME")+"/.npm")
	}
	p := start(t, tr.launcher(), tr.shield(), "HOME="+tr.path("home"), "TMPDIR="+tr.path("out"))
	if home, temp := p.do("getenv", "HOME"), p.do("getenv", "TMPDIR"); home != tr.path("home") || temp != tr.path("out") {
		t.Errorf("usable directories were replaced with %s and %s", home, temp)
	}
}

func TestInheritedDescriptorsAreClosed(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	key, err := os.Open(tr.path("etc/key"))
	must(t, err)
	defer key.Close()
	leaked, err := unix.FcntlInt(key.Fd(), unix.F_DUPFD, 200) // without close-on-exec
	must(t, err)
	defer unix.Close(leaked)
	start(t, tr.launcher(), Policy{}).expect(true, "descriptor", strconv.Itoa(leaked))
	start(t, tr.launcher(), tr.shield()).expect(false, "descriptor", strconv.Itoa(leaked))
}

func TestStrictGrantsTheInstallationButNotItsPrefix(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	must(t, os.MkdirAll(tr.path("home/bin"), 0o700))
	must(t, os.MkdirAll(tr.path("home/lib"), 0o700))
	must(t, os.WriteFile(tr.path("home/lib/module"), []byte("module\n"), 0o600))
	must(t, os.WriteFile(tr.path("home/bin/server"), fmt.Appendf(nil, "#!/usr/bin/env sh\ncat %s %s 2>/dev/null\n", tr.path("home/lib/module"), tr.path("home/notes")), 0o700))
	var out strings.Builder
	cmd := exec.Command(tr.path("home/bin/server"))
	cmd.Env, cmd.Stdout = []string{"PATH=/usr/bin:/bin"}, &out
	s, err := tr.launcher().Start(cmd, new(tr.strict(NoNetwork)))
	must(t, err)
	defer s.Close()
	if _ = cmd.Wait(); out.String() != "module\n" {
		t.Errorf("the program printed %q", &out)
	}
}

func TestStartExplainsWhatPreventsIt(t *testing.T) {
	requireLandlock(t)
	tr := newTree(t)
	must(t, os.Symlink("etc", tr.path("link")))
	reading := func(path string) Policy {
		p := tr.strict(NoNetwork)
		p.Read = []string{path}
		return p
	}
	for _, c := range []struct {
		program string
		policy  Policy
		want    string
	}{
		{"/bin/true", reading("/"), "grants every file"},
		{"/bin/true", reading("/tmp/.."), "grants every file"},
		{"/bin/true", reading(tr.root + "/docs/../home"), "write " + tr.path("home")},
		{"/bin/true", reading("docs"), "must be an absolute path"},
		{"/bin/true", reading(tr.path("missing")), "does not exist"},
		{"/bin/true", reading(tr.path("link/other")), "list its target, " + tr.path("etc/other")},
		{"/bin/true", reading(tr.path("data/raft.db")), "holds the node's data"},
		{tr.path("data/raft.db"), tr.shield(), "the sandbox hides it"},
		{tr.path("missing"), tr.shield(), "no such file"},
		{tr.path("docs/readme"), tr.shield(), "permission denied"},
	} {
		if _, err := tr.launcher().Start(exec.Command(c.program), &c.policy); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with read %q: got %v, want %q", c.program, c.policy.Read, err, c.want)
		}
	}
	if left, _ := os.ReadDir(tr.path("data/sandbox/tmp")); len(left) > 0 {
		t.Errorf("failed starts left %d directories", len(left))
	}
}

// BenchmarkStart measures the time from starting a trivial program until it has exited.
func BenchmarkStart(b *testing.B) {
	dir := b.TempDir()
	protected := Protected{Secret: []string{dir, "/etc/mcpraft/token", "/var/lib/mcpraft"}}
	for _, c := range []struct {
		name   string
		policy Policy
	}{
		{"off", Policy{}},
		{"shield", Policy{Level: Shield, Protected: protected}},
		{"strict", Policy{Level: Strict, Protected: protected}},
		{"strict with hosts", Policy{Level: Strict, Protected: protected, Network: Proxied}},
		{"package", Policy{Level: Strict, Protected: protected, Network: Proxied, Untrusted: true}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for l := NewLauncher(dir); b.Loop(); {
				cmd := exec.Command("/bin/true")
				s, err := l.Start(cmd, &c.policy)
				if err != nil {
					b.Skip(err)
				}
				_ = cmd.Wait()
				s.Close()
			}
		})
	}
}

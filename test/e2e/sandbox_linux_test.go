package e2e

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/process/confine"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

// withoutLandlockArg makes the test binary execute the rest of its command line as if the kernel
// had no Landlock.
const withoutLandlockArg = "without-landlock"

func init() {
	if len(os.Args) < 3 || os.Args[1] != withoutLandlockArg {
		return
	}
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_LANDLOCK_CREATE_RULESET, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	_ = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) // the next call fails if this one does
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		panic(errno)
	}
	panic(syscall.Exec(os.Args[2], os.Args[2:], os.Environ()))
}

// sandboxCommand returns a line of a command file for the test's stdio server. It skips the test
// unless the kernel can enforce every level.
func sandboxCommand(t *testing.T, name, settings string) string {
	t.Helper()
	if s := confine.Detect(); s.ABI < 6 {
		prereq.Missing(t, "this test needs Landlock ABI 6, and the kernel has %d. %s", s.ABI, s.Problem)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%s: {command: %s, args: [%s], %s}\n", name, self, sandboxServerArg, settings)
}

// A sandboxClient calls the tools of one upstream as one user.
type sandboxClient struct {
	t *testing.T
	*goclient.Session
}

func connectSandboxed(c *clustertest.Cluster, node int, alias, token string) sandboxClient {
	return sandboxClient{c.T, goclient.Connect(c.T, alias, "http://"+c.MCPAddrs()[node]+"/servers/"+alias+"/mcp", token, "2025-11-25")}
}

func (s sandboxClient) ok(tool, target string) string {
	s.t.Helper()
	text, err := s.Call(s.t.Context(), tool, map[string]any{"target": target})
	if err != nil {
		s.t.Fatalf("%s %s: %v", tool, target, err)
	}
	return text
}

func (s sandboxClient) denied(tool, target, reason string) {
	s.t.Helper()
	if _, err := s.Call(s.t.Context(), tool, map[string]any{"target": target}); err == nil || !strings.Contains(err.Error(), reason) {
		s.t.Errorf("%s %s: got %v, want %q", tool, target, err, reason)
	}
}

// awaitPrinted waits until the output of a command contains all of want.
func awaitPrinted(c *clustertest.Cluster, line string, want ...string) {
	c.T.Helper()
	var output string
	defer func() {
		if c.T.Failed() {
			c.T.Logf("mcpraft %s:\n%s", line, output)
		}
	}()
	clustertest.Eventually(c.T, fmt.Sprintf("mcpraft %s prints %q", line, want), func() bool {
		stdout, stderr, _ := c.Run(strings.Fields(line)...)
		output = stdout + stderr
		for _, text := range want {
			if !strings.Contains(output, text) {
				return false
			}
		}
		return true
	})
}

func TestTheDefaultSandboxHidesTheNode(t *testing.T) {
	t.Parallel()
	c, work := clustertest.New(t, "e2e", 1), t.TempDir()
	c.WriteFile("secret", "of another command")
	c.WriteCommands(sandboxCommand(t, "shielded", "") + sandboxCommand(t, "open", "sandbox: {level: off}, env_files: [KEY="+filepath.Join(c.Dir, "secret")+"]"))
	c.StartAll()
	c.AddCommand("shielded")
	c.AddCommand("open")
	shielded, open, n := connectSandboxed(c, 0, "shielded", c.Token), connectSandboxed(c, 0, "open", c.Token), c.Nodes[0]

	files := 0
	err := filepath.WalkDir(c.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return nil //nolint:nilerr // the node removes files while it runs
		}
		if files++; filepath.Ext(path) != ".crt" {
			shielded.denied("read", path, "open "+path)
		}
		shielded.denied("write", path, "permission denied")
		return nil
	})
	if err != nil || files < 10 {
		t.Fatalf("found %d files: %v", files, err)
	}
	shielded.denied("write", filepath.Join(c.Dir, "x"), "permission denied")
	shielded.denied("read", fmt.Sprintf("/proc/%d/environ", n.PID()), "permission denied")
	shielded.denied("signal", strconv.Itoa(n.PID()), "not permitted")
	shielded.ok("write", filepath.Join(work, "file"))
	shielded.ok("write", shielded.ok("getenv", "TMPDIR")+"/file")
	if token := open.ok("read", filepath.Join(c.Dir, "token")); token != c.Token {
		t.Errorf("without a sandbox, the server read %q", token)
	}
	awaitPrinted(c, "upstreams show shielded", "shield", "cannot create files directly in", c.Dir)
	awaitPrinted(c, "status", "enforced on n1")
	awaitPrinted(c, "doctor --config "+n.ConfigFile(), "the running node enforces level shield for command shielded")

	pid := c.UpstreamProcess("shielded").PID
	n.Kill()
	clustertest.Eventually(t, "the sandboxed process exits with its node", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return err != nil || strings.Contains(string(stat), ") Z ")
	})
}

func TestAStrictSandboxReportsHostsAndSeparatesUsers(t *testing.T) {
	t.Parallel()
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "page") }))
	defer site.Close()
	host, c := site.Listener.Addr().String(), clustertest.New(t, "e2e", 1)
	c.WriteCommands(sandboxCommand(t, "listed", "sandbox: {level: strict, allow_partial: true, network: ['"+host+"']}") +
		sandboxCommand(t, "observed", "sandbox: {level: strict, network_mode: observe}") +
		sandboxCommand(t, "broken", "sandbox: {level: strict, read: [/does/not/exist]}"))
	c.StartAll()
	c.AddCommand("listed", "--isolation", "per_principal")
	c.AddCommand("observed")
	var created adminapi.CreatedToken
	c.RunJSON(&created, "token", "create", "bob")
	alice, bob := connectSandboxed(c, 0, "listed", c.Token), connectSandboxed(c, 0, "listed", created.Token)

	file := alice.ok("getenv", "HOME") + "/notes"
	alice.ok("write", file)
	bob.denied("read", file, "permission denied")

	if page := bob.ok("fetch", site.URL); page != "page" {
		t.Errorf("the allowed host responded with %q", page)
	}
	bob.denied("fetch", "http://denied.example/", "not in sandbox.network")
	awaitPrinted(c, "upstreams logs listed", "the sandbox denied a connection to denied.example:80")
	awaitPrinted(c, "upstreams show listed", "denied.example:80")
	awaitPrinted(c, "audit ls --action sandbox.connect --on upstream/listed -o json", "denied.example:80", "bob")
	if got := metricSeries(c, "mcpraft_upstream_sandbox_denied_connections_total"); len(got) != 1 {
		t.Errorf("the metric has the series %v", got)
	}

	connectSandboxed(c, 0, "observed", c.Token).ok("fetch", site.URL)
	awaitPrinted(c, "upstreams show observed", host, "allowed")
	awaitPrinted(c, "upstreams set observed --require-sandbox strict", "no node can run", "network_mode is observe")
	awaitPrinted(c, "upstreams add broken --command broken", "no node can run", "cannot grant /does/not/exist")
}

func TestSandboxedServersReadAnUpdatedSecretVolume(t *testing.T) {
	t.Parallel()
	c, volume := clustertest.New(t, "e2e", 1), t.TempDir()
	update := func(version string) { // the key stays the same, so env_files causes no restart
		dir := filepath.Join(volume, version)
		if err := errors.Join(
			os.Mkdir(dir, 0o700), os.WriteFile(dir+"/key", []byte("secret"), 0o600), os.WriteFile(dir+"/ca", []byte(version), 0o600),
			os.Symlink(version, volume+"/..data_tmp"), os.Rename(volume+"/..data_tmp", volume+"/..data"),
		); err != nil {
			t.Fatal(err)
		}
	}
	update("..1")
	if err := errors.Join(os.Symlink("..data/key", volume+"/key"), os.Symlink("..data/ca", volume+"/ca")); err != nil {
		t.Fatal(err)
	}
	c.WriteCommands(sandboxCommand(t, "owner", "env_files: [KEY="+volume+"/key]") +
		sandboxCommand(t, "variable", "env: ['DSN=db?ca="+volume+"/ca&tls=1']") +
		sandboxCommand(t, "strict", "sandbox: {level: strict, read: ["+volume+"/ca]}") + sandboxCommand(t, "unrelated", ""))
	c.StartAll()
	clients := make(map[string]sandboxClient)
	for _, alias := range []string{"owner", "variable", "strict", "unrelated"} {
		c.AddCommand(alias)
		clients[alias] = connectSandboxed(c, 0, alias, c.Token)
		clients[alias].ok("read", volume+"/ca")
	}
	pid := c.UpstreamProcess("unrelated").PID
	update("..2")
	for alias, client := range clients {
		clustertest.Eventually(t, alias+" reads the new file", func() bool {
			text, _ := client.Call(t.Context(), "read", map[string]any{"target": volume + "/ca"})
			client.denied("read", volume+"/key", "permission denied")
			client.denied("read", volume+"/..1/key", "permission denied")
			return text == "..2" || alias == "unrelated"
		})
	}
	if c.UpstreamProcess("unrelated").PID != pid {
		t.Error("a server that does not use the volume was restarted")
	}
}

func TestDevRunsProgramsInASandboxOnlyOnRequest(t *testing.T) {
	t.Parallel()
	sandboxCommand(t, "", "")
	self, _ := os.Executable()
	const script = `mcpraft=$1 server="$2 $3"; mkdir docs; echo granted >docs/file; echo private >file
		try() { $mcpraft tools call s__read target=$PWD/$1 >result && cat result || echo denied; }
		$mcpraft upstreams add s --wait 1m -- $server; try file
		$mcpraft upstreams set s --wait 1m --sandbox strict --read docs; try file; try docs/file
		$mcpraft upstreams set s --wait 1m --unset read; try docs/file
		$mcpraft upstreams set s --read missing || $mcpraft upstreams set s --sandbox shield --read docs || echo rejected
		$mcpraft upstreams set s --wait 1m --sandbox shield; try file`
	stdout, stderr, _ := clustertest.RunCLI(t, t.TempDir(), "exec", "--", "sh", "-ec", script, "sh", procs.Binary, self, sandboxServerArg)
	got := slices.DeleteFunc(strings.Split(stdout, "\n"), func(line string) bool { return line == "" || strings.Contains(line, "revision") })
	if want := []string{"private", "denied", "granted", "denied", "rejected", "private"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q\n%s", got, want, stderr)
	}
}

func TestFailoverSkipsANodeWithoutLandlock(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.WriteCommands(sandboxCommand(t, "required", "") + sandboxCommand(t, "explicit", "sandbox: {level: strict}") +
		sandboxCommand(t, "default", "") + sandboxCommand(t, "waived", "sandbox: {level: off}"))
	self, _ := os.Executable()
	c.WriteFile("without-landlock", fmt.Sprintf("#!/bin/sh\nexec %s %s %s \"$@\"\n", self, withoutLandlockArg, procs.Binary))
	weak := c.Nodes[0] // placement prefers the first name
	weak.Program = filepath.Join(c.Dir, "without-landlock")
	if err := os.Chmod(weak.Program, 0o700); err != nil {
		t.Fatal(err)
	}
	c.StartAll()
	awaitPrinted(c, "status", "off on n1 (the kernel has no Landlock", "enforced on n2, n3")
	awaitPrinted(c, "doctor", "n1 has no sandbox for command required", "n1 cannot run command explicit")

	clustertest.Eventually(t, "the weak node can run processes", func() bool { return strings.Contains(weak.Output.String(), "acquired a lease") })

	// Only a command that waives the sandbox runs on the weak node.
	c.AddCommand("waived")
	connectSandboxed(c, 0, "waived", c.Token).ok("signal", strconv.Itoa(weak.PID()))
	starts := strings.Count(weak.Output.String(), "process started")
	c.AddCommand("required", "--failover-timeout", "10s", "--require-sandbox", "shield")
	c.AddCommand("default", "--failover-timeout", "10s", "--recovery", "takeover")
	c.AddCommand("explicit", "--recovery", "takeover")
	client := connectSandboxed(c, 0, "required", c.Token)
	awaitPrinted(c, "upstreams show default", "cannot run", "the command does not set sandbox: {level: off}")
	awaitPrinted(c, "upstreams set required --meta owner=team --wait 0", "revision") // retains the requirement
	client.ok("getenv", "HOME")

	owner := c.Index(c.UpstreamProcess("required").Node)
	c.Nodes[owner].Kill()
	for _, alias := range []string{"required", "default", "explicit"} {
		connectSandboxed(c, 0, alias, c.Token).denied("read", filepath.Join(c.Dir, "token"), "permission denied")
	}
	if now := strings.Count(weak.Output.String(), "process started"); now != starts {
		t.Errorf("the node without Landlock started %d more processes", now-starts)
	}

	// The node that has failed returns with an old kernel, and then the last node with Landlock fails.
	rebooted := c.Nodes[owner]
	rebooted.Program = weak.Program
	c.Start(owner)
	c.Ready(owner)
	c.Nodes[len(c.Nodes)-owner].Kill()
	awaitPrinted(c, "upstreams show default", "no available node can run", "set sandbox: {level: off} in upstreams.commands.default")
	if stdout, _, code := c.Run("tools", "call", "default__getenv", "target=HOME", "--timeout", "1s"); code == 0 {
		t.Errorf("a call without a sandbox returned %s", stdout)
	}
	if now := strings.Count(weak.Output.String()+rebooted.Output.String(), "process started"); now != starts {
		t.Errorf("the nodes without Landlock started %d more processes", now-starts)
	}
}

package packages

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

const installTimeout = 10 * time.Minute

// The leader chooses the node of a process. Only one node at a time has Node.js and Python, so that every
// server runs on the old node, and then on the node that replaces it. Clients use another node.
var (
	clientHost = firstHosts[0]
	oldHost    = firstHosts[2]
	newHost    = "127.0.0.5"
)

// A comparison is a cluster, and the behavior that each of its servers has under the launcher.
type comparison struct {
	*world
	cluster *cluster
	token   string

	mu       sync.Mutex
	expected map[string]behavior // by alias
	added    []server
}

// TestServersBehaveAsUnderTheLauncher compares the tools and one call of each server with plain npx or uvx.
// To select servers, use -run 'Launcher/./^(time|git)$'.
//
// The nodes are not root, and have the system call filters and the umask of the systemd unit; see
// testdata/unit.py. The unit's mounts (PrivateTmp, PrivateDevices and Protect*), its cgroup, LockPersonality
// and RestrictRealtime are not simulated. The kernel is this machine's. The nodes' user is the test's user in a
// user namespace, so it owns the same files.
func TestServersBehaveAsUnderTheLauncher(t *testing.T) {
	runtimes(t)
	c := &comparison{world: newWorld(t), expected: make(map[string]behavior)}
	c.startCluster(t)
	t.Run("added", func(t *testing.T) {
		forEach(t, servers, func(t *testing.T, s server) {
			c.runLauncher(t, s)
			c.add(t, s)
			c.compareOn(t, oldHost, s, true)
		})
	})
	t.Run("changes", func(t *testing.T) {
		t.Run("upgrade", func(t *testing.T) { testUpgrade(c.cluster.in(t)) })
		t.Run("secrets", func(t *testing.T) { testSecrets(c.cluster.in(t)) })
	})
	t.Run("replaced", func(t *testing.T) {
		c.replaceNode(t)
		forEach(t, c.added, func(t *testing.T, s server) { c.compareOn(t, newHost, s, false) })
	})
}

func forEach(t *testing.T, selected []server, test func(*testing.T, server)) {
	for _, s := range selected {
		t.Run(s.alias, func(t *testing.T) {
			t.Parallel()
			test(t, s)
		})
	}
}

func (c *comparison) runLauncher(t *testing.T, s server) {
	v := view{ClientSession: c.launch(t, s)}
	defer func() { _ = v.Close() }()
	c.prepare(t, v, s)
	b := c.observe(t, v, s)
	if len(b.tools) == 0 {
		t.Fatal("the server lists no tools")
	}
	t.Logf("the launcher returned %.400s", b.result)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.expected[s.alias] = b
}

// startCluster starts the nodes. Their HTTPS_PROXY leads to the world's destinations, and to nothing else.
func (c *comparison) startCluster(t *testing.T) {
	packages := make(map[string][]string) // by runner
	for _, s := range servers {
		packages[s.runner] = append(packages[s.runner], s.pkg)
	}
	programs := runtimes(t) + ", " + olderRuntimes()
	const runner = "    %s: {packages: ['%s'], sandbox: {allow_partial: true, network: ['*'], read: [%s], %s}}\n"
	others := "      env: [PUPPETEER_SKIP_DOWNLOAD=true, DO_NOT_TRACK=1]\n" // for the install scripts of the first runner
	others += fmt.Sprintf(runner, filesRunner, strings.Join(packages[filesRunner], "', '"), programs, "write: ["+c.shared+"]")
	others += fmt.Sprintf(runner, directRunner, strings.Join(packages[directRunner], "', '"), programs, "ports: ["+procs.PortOf(c.postgres)+"]")

	hosts := strings.Join([]string{"*", intranetHost, postgresHost, mongoHost, redisHost, c.postgres}, "', '")
	sandbox := fmt.Sprintf("{allow_partial: true, network: ['%s'], read: [%s, %s]}", hosts, programs, c.settings)
	c.cluster = initCluster(t, "--backup none --packages "+strings.Join(packages[defaultRunner], ","), sandbox, others)

	proxy := packagetest.StartProxyWithDial(t, c.dial, c.destinations()...)
	c.cluster.env = []string{"PATH=" + searchPath(t), "HTTPS_PROXY=" + proxy, "SSL_CERT_FILE=" + c.caFile}
	c.cluster.dataDir = shortDir(t)
	c.cluster.resolvConf = c.startDNS(t)
	c.cluster.restricted = true
	c.cluster.bare = firstHosts[:2]
	c.cluster.installAll()
	c.cluster.awaitVoters()
	c.token = c.cluster.createToken("ada")
}

// add pastes the line of a server into upstreams add.
func (c *comparison) add(t *testing.T, s server) {
	cluster := c.cluster.in(t)
	args := []string{"upstreams", "add", s.alias, "--wait", installTimeout.String()}
	for _, variable := range c.variables(s) {
		args = append(args, "--env", variable)
	}
	args = append(args, "--")
	args = append(args, c.words(s)...)
	stdout, stderr, code := clustertest.RunCLI(t, cluster.Home, args...)
	cluster.Lacks(stdout+stderr, secret)
	if code != 0 {
		t.Fatalf("cannot add %s:\n%s%s", s.line, stdout, stderr)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.added = append(c.added, s)
}

// compareOn compares a server with the launcher, and checks that the call ran on the node at host.
func (c *comparison) compareOn(t *testing.T, host string, s server, isNew bool) {
	cluster := c.cluster.in(t)
	defer func() {
		if t.Failed() {
			t.Logf("the server's log:\n%s", logsOf(cluster, s.alias))
		}
	}()
	c.mu.Lock()
	expected := c.expected[s.alias]
	c.mu.Unlock()
	cluster.awaitInstalled(s.alias)

	v := view{ClientSession: cluster.connect(clientHost, c.token), prefix: s.alias + "__"}
	defer func() { _ = v.Close() }()
	if isNew {
		c.prepare(t, v, s)
	}
	compare(t, s, c.observe(t, v, s), expected)

	u := cluster.show(s.alias)
	elsewhere := slices.ContainsFunc(u.Processes, func(p adminapi.Process) bool { return p.Node != nodeName(host) })
	if elsewhere || len(u.Processes) == 0 {
		t.Errorf("the server does not run on %s: %+v", nodeName(host), u.Processes)
	}
	t.Logf("%s: %d tools on %s", u.Package, len(expected.tools), nodeName(host))
}

func logsOf(c *cluster, alias string) string {
	stdout, stderr, _ := clustertest.RunCLI(c.T, c.Home, "upstreams", "logs", alias)
	return stdout + stderr
}

// replaceNode follows docs/operations/cluster.md.
func (c *comparison) replaceNode(t *testing.T) {
	cluster := c.cluster.in(t)
	cluster.admin("init prod --add " + newHost)
	cluster.install(newHost)
	cluster.awaitVoters()
	for _, s := range c.added {
		cluster.awaitInstalled(s.alias)
	}

	// The new node already sees the directory that an operator would copy.
	for _, s := range c.added {
		if s.runner == filesRunner {
			cluster.admin("upstreams disable " + s.alias)
			cluster.admin("upstreams files " + s.alias + " --to " + nodeName(newHost))
			cluster.admin("upstreams enable " + s.alias)
		}
	}
	cluster.admin("cluster remove " + nodeName(oldHost) + " --retire --yes")
	cluster.destroy(nodeName(oldHost))
	cluster.unlist(oldHost)
}

func testUpgrade(c *cluster) {
	const older = "2026.1.26"
	latest := c.show("everything").Package
	c.Run(2, "upstreams upgrade everything --to 1.2.3456", "1.2.3456")
	c.call("everything__get-sum", `{"a": 1, "b": 2}`, "3")
	c.Run(0, "upstreams upgrade everything --to "+older, older+" instead of "+latest)
	c.call("everything__get-sum", `{"a": 2, "b": 2}`, "4")
	c.Run(0, "upstreams upgrade everything", "runs "+latest)
	c.Run(2, "upstreams add broken -- uvx mcp-server-sqlite", "trial")
	c.Run(3, "upstreams show broken")
}

func testSecrets(c *cluster) {
	lock := c.show("everything").Installation.Lock
	for _, value := range []string{"first-" + secret, "second-" + secret} {
		c.Run(0, "upstreams set everything --env SAMPLE="+value)
		c.call("everything__get-env", `{}`, value)
	}
	if now := c.show("everything").Installation.Lock; now != lock {
		c.T.Errorf("a rotation changed the lock file from %s to %s", lock, now)
	}
	c.call("postgres__query", `{"sql": "select 1+1 as n"}`, "2")
	for _, line := range []string{"export", "audit ls --limit 1000 -o json", "upstreams show postgres -o json", "upstreams logs postgres", "credentials ls -o json"} {
		c.Lacks(c.Run(0, line), secret)
	}
	for _, node := range c.nodes {
		c.Lacks(node.Output.String(), secret)
		for _, pid := range tree(node.PID()) {
			line, _ := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "cmdline")) // it may have exited
			c.Lacks(string(line), secret)
		}
	}
}

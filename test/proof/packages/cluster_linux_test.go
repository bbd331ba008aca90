package packages

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// downloadVariables give a node this machine's certificates.
var downloadVariables = []string{"NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE"}

const mcpPort = ":7440"

// firstHosts are the addresses of the nodes with which a cluster starts.
var firstHosts = []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}

// onMachine mounts $0 on $1, and runs the other arguments without privileges.
const onMachine = `mount --bind "$0" "$1" && shift && exec setpriv --inh-caps=-all --ambient-caps=-all --pdeathsig=KILL "$@"`

// A cluster is three nodes from mcpraft init, and the workstation that has their context.
type cluster struct {
	procs.Laptop
	nodes map[string]*node  // by name
	env   []string          // of the nodes
	ports map[string]string // of the nodes, by the default port that each replaces

	// If dataDir is set, every node sees its own data at that path and is not root, as on separate machines.
	dataDir string
}

// A node is the directory of one machine, and its latest process.
type node struct {
	*clustertest.Process
	host string
	dir  string
}

func nodeName(host string) string { return "node-" + strings.ReplaceAll(host, ".", "-") }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runtimes returns the directory with the programs of the runtimes image.
func runtimes(t *testing.T) string {
	if os.Getenv("PACKAGES_RUNTIMES") == "" {
		t.Skip("run make packages-proof or make homes-proof")
	}
	return os.Getenv("PACKAGES_RUNTIMES")
}

// startCluster starts a cluster without backups that allows the patterns; see initCluster.
func startCluster(t *testing.T, patterns, sandbox, commands string) *cluster {
	c := initCluster(t, "--backup none --packages "+patterns, sandbox, commands)
	for _, host := range firstHosts {
		c.install(host)
	}
	c.awaitRunners()
	return c
}

// initCluster runs init with the flags, and then replaces the runner's sandbox in shared.yaml. commands has further
// entries of upstreams.commands.
func initCluster(t *testing.T, flags, sandbox, commands string) *cluster {
	c := &cluster{T: t, Home: t.TempDir(), nodes: make(map[string]*node), ports: make(map[string]string)}
	c.Run(0, "init prod --allow-private --nodes "+strings.Join(firstHosts, ",")+" "+flags)
	text := c.Read("prod/shared.yaml")
	for _, port := range []string{mcpPort, ":7441", ":7442"} { // all nodes are on this machine
		l, err := net.Listen("tcp", ":0")
		check(t, err)
		c.ports[port] = ":" + procs.PortOf(l.Addr().String())
		text = strings.ReplaceAll(text, port, c.ports[port])
		check(t, l.Close())
	}
	runner := fmt.Sprintf("      pass_env: [%s]\n      sandbox: %s\n%s", strings.Join(downloadVariables, ", "), sandbox, commands)
	c.Write("prod/shared.yaml", regexp.MustCompile(`(?m)^      sandbox:.*\n(        .*\n)*`).ReplaceAllLiteralString(text, runner))
	c.Run(0, "init prod")

	proxy := packagetest.StartProxy(t, "registry.npmjs.org", "pypi.org", "files.pythonhosted.org")
	c.env = []string{"PATH=" + runtimes(t) + "/bin:/usr/bin:/bin", "HTTPS_PROXY=" + proxy}
	for _, name := range downloadVariables {
		if value := os.Getenv(name); value != "" {
			c.env = append(c.env, name+"="+value)
		}
	}
	return c
}

// install starts a node on an empty machine, as setup --bundle does, but without root and systemd.
func (c *cluster) install(host string) *node {
	machine := procs.Laptop{T: c.T, Home: shortDir(c.T)}
	etc := filepath.Join(machine.Home, "etc")
	check(c.T, os.Mkdir(etc, 0o700))
	check(c.T, os.Mkdir(filepath.Join(machine.Home, "data"), 0o700))
	bundle := filepath.Join(c.Home, "prod", nodeName(host)+".tar")
	check(c.T, exec.Command("tar", "-xf", bundle, "-C", etc).Run())
	localize := strings.NewReplacer("/etc/mcpraft", etc, "0.0.0.0", host)
	machine.Write("etc/mcpraft.yaml", localize.Replace(machine.Read("etc/mcpraft.yaml")))

	n := &node{host: host, dir: machine.Home}
	c.nodes[nodeName(host)] = n
	c.start(n)
	return n
}

func (c *cluster) start(n *node) {
	n.Process = c.startOn(n, "server")
	c.T.Cleanup(n.Stop)
}

// startOn starts a command of mcpraft on the machine of n, with the node's configuration.
func (c *cluster) startOn(n *node, command string) *clustertest.Process {
	dataDir := filepath.Join(n.dir, "data")
	args := slices.Clone(c.env)
	if c.dataDir != "" {
		args = append(args, "unshare", "--map-user=1000", "--map-group=1000", "--keep-caps", "--mount", "sh", "-c", onMachine, dataDir, c.dataDir)
		dataDir = c.dataDir
	}
	args = append(args, procs.Binary)
	args = append(args, strings.Fields(command)...)
	args = append(args, "--config", filepath.Join(n.dir, "etc/mcpraft.yaml"), "--set", "node.data_dir="+dataDir)
	return procs.StartProgram(c.T, nodeName(n.host), n.dir, "/usr/bin/env", args...)
}

func (c *cluster) awaitRunners() {
	c.T.Helper()
	clustertest.Eventually(c.T, "every node offers the runner", func() bool {
		members, _, _ := clustertest.RunCLI(c.T, c.Home, "cluster", "members", "-o", "json")
		return strings.Count(members, `"runners"`) == len(c.nodes)
	})
}

// shortDir returns a temporary directory that leaves room for the path of Chromium's socket.
func shortDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "") //nolint:usetesting // t.TempDir includes the test's name
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// in returns c for a subtest.
func (c *cluster) in(t *testing.T) *cluster {
	sub := *c
	sub.T = t
	return &sub
}

func (c *cluster) show(alias string) (u adminapi.Upstream) {
	c.T.Helper()
	out, errs, _ := clustertest.RunCLI(c.T, c.Home, "upstreams", "show", alias, "-o", "json")
	if err := json.Unmarshal([]byte(out), &u); err != nil {
		c.T.Fatalf("cannot show %s: %s", alias, errs)
	}
	return u
}

// call calls a tool, and checks that the result has a text.
func (c *cluster) call(tool, arguments, want string) {
	c.T.Helper()
	out, errs, code := clustertest.RunCLI(c.T, c.Home, "tools", "call", tool, "--json", arguments, "--timeout", "2m")
	if code != 0 || !strings.Contains(out, want) {
		c.T.Errorf("%s returned %d, without %q:\n%s%s", tool, code, want, out, errs)
	}
}

package packages

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// registries are the only destinations outside this machine that the tests reach.
var registries = []string{"registry.npmjs.org:443", "pypi.org:443", "files.pythonhosted.org:443"}

const mcpPort = ":7440"

// firstHosts are the addresses of the nodes with which a cluster starts.
var firstHosts = []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}

// withMount mounts $0 on $1, and runs the other arguments.
const withMount = `mount --bind "$0" "$1" && shift && exec "$@"`

// withoutPrivileges drops the capabilities that asUser leaves.
const withoutPrivileges = "setpriv --inh-caps=-all --ambient-caps=-all --bounding-set=-all --pdeathsig=KILL"

// asUser runs a program as a user other than root, who can still set up the new namespaces.
var asUser = []string{"unshare", "--map-user=1000", "--map-group=1000", "--keep-caps", "--mount"}

// A cluster is three nodes from mcpraft init, and the workstation that has their context.
type cluster struct {
	procs.Laptop
	nodes map[string]*node  // by name
	env   []string          // of the nodes
	ports map[string]string // of the nodes, by the default port that each replaces

	// If dataDir is set, every node sees its own data at that path and is not root, as on separate machines.
	dataDir string

	resolvConf string   // replaces the machine's file, if dataDir is set
	restricted bool     // the nodes run under the restrictions of the systemd unit
	bare       []string // hosts on which neither Node.js nor Python is installed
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

// searchPath returns the PATH of the nodes and the launchers.
func searchPath(t *testing.T) string {
	path := runtimes(t) + "/bin"
	if older := olderRuntimes(); older != "" {
		path += ":" + older + "/bin"
	}
	return path + ":/usr/bin:/bin"
}

// olderRuntimes returns the directory with the previous Python, if the proof needs it.
func olderRuntimes() string { return os.Getenv("PACKAGES_OLDER_RUNTIMES") }

// machineCAs returns the file with the certificates that this machine trusts.
func machineCAs() string {
	return cmp.Or(os.Getenv("SSL_CERT_FILE"), "/etc/ssl/certs/ca-certificates.crt")
}

// script returns the command that runs a script in testdata.
func script(t *testing.T, name string) []string {
	return []string{runtimes(t) + "/bin/python3", "-I", clustertest.RepoFile("test/proof/packages/testdata/" + name)}
}

// startCluster starts a cluster without backups that allows the patterns; see initCluster.
func startCluster(t *testing.T, patterns, sandbox, commands string) *cluster {
	c := initCluster(t, "--backup none --packages "+patterns, sandbox, commands)
	c.installAll()
	return c
}

// installAll starts the first nodes.
func (c *cluster) installAll() {
	for _, host := range firstHosts {
		c.install(host)
	}
	c.awaitRunners()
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
	runner := fmt.Sprintf("      sandbox: %s\n%s", sandbox, commands)
	c.Write("prod/shared.yaml", regexp.MustCompile(`(?m)^      sandbox:.*\n(        .*\n)*`).ReplaceAllLiteralString(text, runner))
	c.Run(0, "init prod")

	c.env = []string{
		"PATH=" + searchPath(t),
		"HTTPS_PROXY=" + packagetest.StartProxy(t, registries...),
		"SSL_CERT_FILE=" + machineCAs(),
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
		args = append(args, asUser...)
		args = append(args, "sh", "-c", withMount, dataDir, c.dataDir)
		if c.resolvConf != "" {
			args = append(args, "sh", "-c", withMount, c.resolvConf, "/etc/resolv.conf")
		}
		args = append(args, strings.Fields(withoutPrivileges)...)
		dataDir = c.dataDir
	}
	if c.restricted {
		unit := clustertest.RepoFile("docs/samples/mcpraft.service")
		dropIn := clustertest.RepoFile("docs/samples/mcpraft-packages.conf")
		args = append(args, script(c.T, "unit.py")...)
		args = append(args, unit, dropIn, "--")
	}
	if slices.Contains(c.bare, n.host) {
		args = append(args, "/usr/bin/env", "PATH=/nonexistent")
	}
	args = append(args, procs.Binary)
	args = append(args, strings.Fields(command)...)
	args = append(args, "--config", filepath.Join(n.dir, "etc/mcpraft.yaml"), "--set", "node.data_dir="+dataDir)
	return procs.StartProgram(c.T, nodeName(n.host), n.dir, "/usr/bin/env", args...)
}

func (c *cluster) awaitRunners() {
	c.T.Helper()
	clustertest.Eventually(c.T, "every node with runtimes offers the runner", func() bool {
		members, _, _ := clustertest.RunCLI(c.T, c.Home, "cluster", "members", "-o", "json")
		return strings.Count(members, `"runners"`) >= len(c.nodes)-len(c.bare)
	})
}

// awaitInstalled waits until every node with runtimes has the package of an upstream.
func (c *cluster) awaitInstalled(alias string) adminapi.Upstream {
	c.T.Helper()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	limit := time.After(30 * time.Minute) // a new node installs all packages
	for {
		u := c.show(alias)
		installed := 0
		for _, n := range u.Installation.Nodes {
			if n.Installed {
				installed++
			}
		}
		if installed == len(c.nodes)-len(c.bare) {
			return u
		}
		select {
		case <-tick.C:
		case <-limit:
			c.T.Fatalf("not every node has installed %s: %+v", alias, u.Installation.Nodes)
		}
	}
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

// unlist deletes a removed node from shared.yaml.
func (c *cluster) unlist(host string) {
	lines := slices.Collect(strings.Lines(c.Read("prod/shared.yaml")))
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, `"`+host+":") })
	c.Write("prod/shared.yaml", strings.Join(lines, ""))
	c.admin("init prod")
}

func (c *cluster) createToken(user string) string {
	var created struct{ Token string }
	c.decode("token create "+user+" --role user", &created)
	return created.Token
}

// newClient returns the official client. It has no capabilities, on which some tool lists depend.
func newClient() *mcp.Client {
	options := &mcp.ClientOptions{Capabilities: &mcp.ClientCapabilities{}}
	return mcp.NewClient(&mcp.Implementation{Name: "proof", Version: "1"}, options)
}

// connect opens a session at /mcp of a node.
func (c *cluster) connect(host, token string) *mcp.ClientSession {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.Read("prod/ca.crt")))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	endpoint := &mcp.StreamableClientTransport{
		Endpoint:   "https://" + host + c.ports[mcpPort] + "/mcp",
		HTTPClient: &http.Client{Transport: bearer{token, transport}},
	}
	session, err := newClient().Connect(c.T.Context(), endpoint, nil)
	check(c.T, err)
	return session
}

// A bearer adds a token to each request.
type bearer struct {
	token string
	next  http.RoundTripper
}

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.next.RoundTrip(r)
}

// awaitVoters waits until the running nodes are the voters.
func (c *cluster) awaitVoters() {
	clustertest.Eventually(c.T, "every node votes", func() bool {
		members, _, _ := clustertest.RunCLI(c.T, c.Home, "cluster", "members", "-o", "json")
		return strings.Count(members, `"voter": true`) == len(c.nodes)
	})
}

// destroy kills a node and takes its disk away.
func (c *cluster) destroy(name string) {
	n := c.nodes[name]
	n.Kill()
	delete(c.nodes, name)
	check(c.T, os.Rename(n.dir, shortDir(c.T)+"/destroyed")) // the deletion of its packages can wait
}

// admin runs a command that must succeed, and logs its output.
func (c *cluster) admin(line string) {
	c.T.Helper()
	stdout, stderr, code := clustertest.RunCLI(c.T, c.Home, strings.Fields(line)...)
	c.T.Logf("mcpraft %s\n%s%s", line, stderr, stdout)
	if code != 0 {
		c.T.Fatalf("the exit code is %d", code)
	}
}

// decode runs a command that must succeed, and decodes its output.
func (c *cluster) decode(line string, into any) {
	c.T.Helper()
	stdout, stderr, code := clustertest.RunCLI(c.T, c.Home, strings.Fields(line+" -o json")...)
	if code != 0 {
		c.T.Fatalf("mcpraft %s = %d:\n%s", line, code, stderr)
	}
	check(c.T, json.Unmarshal([]byte(stdout), into))
}

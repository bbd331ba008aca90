package packages

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/packagetest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// downloadVariables give a node this machine's certificates.
var downloadVariables = []string{"NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE"}

// A cluster is three nodes from mcpraft init, and the workstation that has their context.
type cluster struct {
	procs.Laptop
	nodes map[string]*clustertest.Process // by name
	dirs  []string                        // of the nodes
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// runtimes returns the directory with the programs of the runtimes image.
func runtimes(t *testing.T) string {
	if os.Getenv("PACKAGES_RUNTIMES") == "" {
		t.Skip("run make packages-proof")
	}
	return os.Getenv("PACKAGES_RUNTIMES")
}

// startCluster allows the patterns with init, and then replaces the runner's sandbox in shared.yaml. commands
// has further entries of upstreams.commands.
func startCluster(t *testing.T, patterns, sandbox, commands string) *cluster {
	c := &cluster{T: t, Home: t.TempDir(), nodes: make(map[string]*clustertest.Process)}
	hosts := []string{"127.0.0.2", "127.0.0.3", "127.0.0.4"}
	c.Run(0, "init prod --backup none --allow-private --nodes "+strings.Join(hosts, ",")+" --packages "+patterns)
	text := c.Read("prod/shared.yaml")
	for _, port := range []string{":7440", ":7441", ":7442"} { // all nodes are on this machine
		l, err := net.Listen("tcp", ":0")
		check(t, err)
		text = strings.ReplaceAll(text, port, ":"+procs.PortOf(l.Addr().String()))
		check(t, l.Close())
	}
	runner := fmt.Sprintf("      pass_env: [%s]\n      sandbox: %s\n%s", strings.Join(downloadVariables, ", "), sandbox, commands)
	c.Write("prod/shared.yaml", regexp.MustCompile(`(?m)^      sandbox:.*\n(        .*\n)*`).ReplaceAllLiteralString(text, runner))
	c.Run(0, "init prod")

	proxy := packagetest.StartProxy(t, "registry.npmjs.org", "pypi.org", "files.pythonhosted.org")
	env := []string{"PATH=" + runtimes(t) + "/bin:/usr/bin:/bin", "HTTPS_PROXY=" + proxy}
	for _, name := range downloadVariables {
		if value := os.Getenv(name); value != "" {
			env = append(env, name+"="+value)
		}
	}
	for _, host := range hosts { // as setup --bundle does, without root and systemd
		name, node := "node-"+strings.ReplaceAll(host, ".", "-"), procs.Laptop{T: t, Home: shortDir(t)}
		etc := filepath.Join(node.Home, "etc")
		check(t, os.Mkdir(etc, 0o700))
		check(t, exec.Command("tar", "-xf", filepath.Join(c.Home, "prod", name+".tar"), "-C", etc).Run())
		node.Write("etc/mcpraft.yaml", strings.NewReplacer("/etc/mcpraft", etc, "0.0.0.0", host).Replace(node.Read("etc/mcpraft.yaml")))
		args := []string{procs.Binary, "server", "--config", etc + "/mcpraft.yaml", "--set", "node.data_dir=" + node.Home + "/data"}
		c.nodes[name], c.dirs = procs.StartProgram(t, name, node.Home, "/usr/bin/env", append(env[:len(env):len(env)], args...)...), append(c.dirs, node.Home)
		t.Cleanup(c.nodes[name].Stop)
	}
	clustertest.Eventually(t, "every node offers the runner", func() bool {
		members, _, _ := clustertest.RunCLI(t, c.Home, "cluster", "members", "-o", "json")
		return strings.Count(members, `"runners"`) == len(hosts)
	})
	return c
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
	return &cluster{procs.Laptop{T: t, Home: c.Home}, c.nodes, c.dirs}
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

package clustertest

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A Cluster is the nodes of one cluster and the files that they share. Its nodes end with the test.
type Cluster struct {
	T     *testing.T
	Name  string
	Dir   string // holds the shared files, and is the home and working directory of commands
	Token string // the bootstrap token
	CA    *peer.CA
	Nodes []*Node

	Settings []string // KEY=VALUE, for each node that starts from now on
	Env      []string // NAME=VALUE, likewise

	// BeforeDial, if not nil, can fail a node's connection to an upstream. It requires virtual time.
	BeforeDial func(ctx context.Context, addr string) error

	cut func(*Node) (heal func()) // nil unless Separable was called
}

// New prepares n nodes and starts none.
func New(t *testing.T, name string, n int) *Cluster {
	t.Helper()
	c := &Cluster{T: t, Name: name, Dir: t.TempDir(), Token: "e2e_" + rand.Text() + rand.Text()}
	for i := range n {
		c.Nodes = append(c.Nodes, c.NewNode(fmt.Sprintf("n%d", i+1)))
	}
	var err error
	c.CA, err = peer.MakeCA(name)
	c.check(err)
	key, err := seal.NewKey()
	c.check(err)
	c.WriteFile("token", c.Token)
	c.WriteFile("keys", string(seal.FormatKeys(key)))
	c.WriteFile("ca.crt", string(c.CA.Pair().Cert))
	for _, node := range c.Nodes {
		c.Configure(node, n, 0)
	}
	return c
}

// Start starts n nodes and waits until all are ready.
func Start(t *testing.T, n int) *Cluster {
	t.Helper()
	c := New(t, "e2e", n)
	c.StartAll()
	return c
}

func (c *Cluster) check(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}

// WriteFile writes a file below c.Dir.
func (c *Cluster) WriteFile(name, text string) {
	c.T.Helper()
	path := filepath.Join(c.Dir, name)
	c.check(os.MkdirAll(filepath.Dir(path), 0o700))
	c.check(os.WriteFile(path, []byte(text), 0o600))
}

// Configure writes the configuration and the certificate of a node. expect is bootstrap_expect. A
// validity of 0 selects the default for the certificate. The access mode is open, so that only the tests
// of roles need grants.
func (c *Cluster) Configure(n *Node, expect int, validity time.Duration) {
	c.T.Helper()
	pair, err := c.CA.Issue(n.ID, slices.Compact([]string{"127.0.0.1", n.host()}), validity)
	c.check(err)
	rel, err := filepath.Rel(c.Dir, n.Dir)
	c.check(err)
	c.WriteFile(filepath.Join(rel, "node.crt"), string(pair.Cert))
	c.WriteFile(filepath.Join(rel, "node.key"), string(pair.Key))
	var join strings.Builder
	for _, other := range c.Nodes {
		fmt.Fprintf(&join, "\n    - %s", other.Advertised)
	}
	c.WriteFile(filepath.Join(rel, "node.yaml"), fmt.Sprintf(`version: 1
node: {name: %s, data_dir: %s}
listen:
  mcp: {addr: "%s"}
  admin: {addr: "%s"}
  peer: {addr: "%s", advertise: "%s", tls: peer}
tls:
  profiles:
    peer: {cert_file: %s, key_file: %s, ca_file: %s}
cluster:
  name: %s
  bootstrap_expect: %d
  join:%s
auth: {bootstrap_token_file: %s, key_file: %s}
access: {mode: open}
upstreams: {allow_private: true}
storage: {cache: 16MiB, memtable: 4MiB}
log: {level: info, format: text}
shutdown: {drain: 2s}
`, n.ID, n.dataDir(), n.MCP, n.Admin, n.Peer, n.Advertised,
		filepath.Join(n.Dir, "node.crt"), filepath.Join(n.Dir, "node.key"), filepath.Join(c.Dir, "ca.crt"),
		c.Name, expect, join.String(), filepath.Join(c.Dir, "token"), filepath.Join(c.Dir, "keys")))
}

// MCPAddrs returns the addresses at which the nodes serve MCP over HTTP.
func (c *Cluster) MCPAddrs() []string { return c.addrs(func(n *Node) string { return n.MCP }) }

// AdminAddrs returns the addresses of the nodes' admin APIs.
func (c *Cluster) AdminAddrs() []string { return c.addrs(func(n *Node) string { return n.Admin }) }

// TCPAddrs returns the addresses that are reserved for MCP over TCP.
func (c *Cluster) TCPAddrs() []string { return c.addrs(func(n *Node) string { return n.TCP }) }

func (c *Cluster) addrs(of func(*Node) string) (list []string) {
	for _, n := range c.Nodes {
		list = append(list, of(n))
	}
	return list
}

// Index returns the index of a node in c.Nodes.
func (c *Cluster) Index(id string) int {
	c.T.Helper()
	i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.ID == id })
	if i < 0 {
		c.T.Fatalf("there is no node %q", id)
	}
	return i
}

// StartAll starts every node and waits until all are ready.
func (c *Cluster) StartAll() {
	c.T.Helper()
	for i := range c.Nodes {
		c.Start(i)
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
}

// Start starts node i, which must not be running. It does not wait until the node is ready.
func (c *Cluster) Start(i int) {
	c.T.Helper()
	c.Launch(c.Nodes[i])
}

// Launch is like Start, for a node that need not be in c.Nodes.
func (c *Cluster) Launch(n *Node) {
	c.T.Helper()
	n.Process = current.StartNode(c, n, slices.Concat(c.Settings, n.Settings))
	n.latest.Store(n.Process)
}

// Restart kills node i, if it is running, and starts it at once.
func (c *Cluster) Restart(i int) {
	c.T.Helper()
	c.Nodes[i].KillNow()
	c.Start(i)
}

// KillAll kills all nodes in immediate succession, so that no election or graceful shutdown occurs.
func (c *Cluster) KillAll() {
	for _, n := range c.Nodes {
		n.KillNow()
	}
}

// Wipe removes the data of node i, which must not be running.
func (c *Cluster) Wipe(i int) {
	c.T.Helper()
	c.check(current.Wipe(c.Nodes[i]))
}

// Separable enables Cut. Call it before any node starts.
func (c *Cluster) Separable() {
	c.T.Helper()
	c.cut = current.Separate(c)
	for _, n := range c.Nodes {
		c.Configure(n, len(c.Nodes), 0)
	}
}

// Cut isolates node i from the other nodes, but not from clients, until heal is called. It does not
// wait until the other nodes notice; see AwaitUnreachable.
func (c *Cluster) Cut(i int) (heal func()) {
	n := c.Nodes[i]
	n.isolated.Store(true)
	lift := c.cut(n)
	return func() {
		lift()
		n.isolated.Store(false)
	}
}

// StopAndStart stops node i gracefully, starts it with the current settings, and waits until it serves.
func (c *Cluster) StopAndStart(i int) {
	c.T.Helper()
	c.Nodes[i].Stop()
	c.Start(i)
	c.Ready(i)
	c.Member(c.Nodes[i].ID, "serving again", func(m adminapi.Member) bool { return m.Reachable && m.Serving })
}

// LoseAll kills all nodes and removes their data.
func (c *Cluster) LoseAll() {
	c.KillAll()
	for i := range c.Nodes {
		c.Wipe(i)
	}
}

// StartFromFirst starts three nodes, of which only the first has data, and waits until all vote.
func (c *Cluster) StartFromFirst() {
	c.T.Helper()
	c.Start(0)
	c.Ready(0)
	c.Start(1)
	c.Start(2)
	for _, id := range []string{"n2", "n3"} {
		c.Member(id, "a voter", func(m adminapi.Member) bool { return m.Voter })
	}
}

// DataDirs returns the data directories of all nodes.
func (c *Cluster) DataDirs() (dirs []string) {
	for _, n := range c.Nodes {
		dirs = append(dirs, n.DataDir())
	}
	return dirs
}

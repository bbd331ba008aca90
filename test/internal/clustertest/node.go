package clustertest

import (
	"net"
	"path/filepath"
	"sync/atomic"
)

// A Node is the configuration, addresses and data of one node, which outlive its processes.
type Node struct {
	*Process // the latest process; nil before the first start

	ID  string
	Dir string // holds the configuration and the certificate

	MCP, Admin, Peer string // host:port
	TCP              string // unused unless a setting assigns it to listen.tcp.addr
	Advertised       string // the address at which other nodes reach Peer

	Settings []string // KEY=VALUE, after those of the cluster
	Program  string   // another binary; "" means the binary under test

	cluster  *Cluster
	latest   atomic.Pointer[Process] // Process, for other goroutines
	isolated atomic.Bool             // see Cluster.Cut

	// ExtraDiskUse is subtracted from the 50 GiB that are free on a disk of 100 GiB. It requires virtual time.
	ExtraDiskUse atomic.Uint64
	// ClockAhead is added to the clock that the node compares with the voters, in nanoseconds. It requires virtual time.
	ClockAhead atomic.Int64
}

// NewNode returns a node with new addresses. It writes no files and does not add the node to c.Nodes.
func (c *Cluster) NewNode(id string) *Node {
	c.T.Helper()
	addrs := current.NodeAddrs(c.T, 4)
	return &Node{
		ID: id, Dir: filepath.Join(c.Dir, id), cluster: c,
		MCP: addrs[0], Admin: addrs[1], Peer: addrs[2], Advertised: addrs[2], TCP: addrs[3],
	}
}

// ConfigFile returns the path of the node's configuration.
func (n *Node) ConfigFile() string { return filepath.Join(n.Dir, "node.yaml") }

// DataDir returns the path of the node's data directory. It fails the test in virtual time, where the
// data is in memory and a search of the directory would prove nothing.
func (n *Node) DataDir() string {
	if Virtual() {
		n.cluster.T.Helper()
		n.cluster.T.Fatal("a node in virtual time has no data directory: move the test to test/e2e")
	}
	return n.dataDir()
}

func (n *Node) dataDir() string { return filepath.Join(n.Dir, "data") }

func (n *Node) host() string {
	host, _, _ := net.SplitHostPort(n.Peer) // the runtime returned it
	return host
}

// Running reports whether the node has a process that has not exited. It is safe for concurrent use.
func (n *Node) Running() bool {
	p := n.latest.Load()
	return p != nil && !p.Exited()
}

// active reports whether the node can be expected to follow its cluster.
func (n *Node) active() bool {
	p := n.latest.Load()
	return p != nil && !p.Exited() && !p.paused.Load() && !p.stopping.Load() && !n.isolated.Load()
}

// Kill kills the node, and waits until the other nodes have noticed. Until then, they cannot know
// whether the node received a request that they sent to it.
func (n *Node) Kill() {
	n.cluster.T.Helper()
	n.KillNow()
	n.cluster.awaitUnreachable(n)
}

// KillNow is like Kill, but waits only for the process. Use it to test the moment after a failure.
func (n *Node) KillNow() {
	if n.Process != nil {
		n.Process.Kill()
	}
}

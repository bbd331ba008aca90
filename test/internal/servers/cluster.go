// Package servers runs a cluster of three real servers in virtual time, on an in-memory network.
// Use it inside bubble.Run.
//
// The Raft log and the state are in memory. The audit log requires real files, so it is stored in a
// temporary directory. Stdio upstreams and exporters are not supported.
package servers

import (
	"context"
	"net"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/blob"
	"github.com/mcpraft/mcpraft/internal/seal"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/test/model/memnet"
)

// AdminToken is the secret of the static token "admin".
const AdminToken = "the-admin-token-of-the-test-cluster"

const (
	clusterName  = "test"
	startTimeout = 2 * time.Minute
	pollInterval = 100 * time.Millisecond
)

// Names lists the nodes, which are also hosts of the network.
var Names = []string{"n1", "n2", "n3"}

// MCPURL returns the base URL of a node's MCP listener.
func MCPURL(node string) string { return "http://" + mcpAddr(node) }

// AdminAddr returns the address of a node's admin API.
func AdminAddr(node string) string { return node + ":7441" }

// TCPAddr returns the address at which a node serves MCP over TCP.
func TCPAddr(node string) string { return node + ":7443" }

func mcpAddr(node string) string  { return node + ":7440" }
func peerAddr(node string) string { return node + ":7442" }

// Options configures a Cluster.
type Options struct {
	// Configure, if not nil, can change the configuration before each start of a node.
	Configure func(node string, c *server.Config)

	Archive bool // archive the log in memory, for Restore
}

// A Cluster is three servers and their network. Calls of Kill, Stop, Restart, Restore and Close
// must not overlap. The other methods are safe for concurrent use.
type Cluster struct {
	Net *memnet.Network

	t       testing.TB
	options Options
	root    seal.Ring
	dir     string     // holds the directories of the nodes
	archive blob.Store // nil without Options.Archive
	nodes   map[string]*node
	ctx     context.Context // done after Close
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Start bootstraps a cluster and waits until all nodes are ready at the latest cluster version.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	c := &Cluster{Net: memnet.New(), t: t, options: o, nodes: make(map[string]*node)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.dir = bubble.TempDir(t)
	key, err := seal.NewKey()
	c.check(err)
	c.root = seal.NewRing(key)
	if o.Archive {
		c.archive = blob.OpenFolder("/archive", vfs.NewMem())
	}
	ca, err := peer.MakeCA(clusterName)
	c.check(err)
	for _, name := range Names {
		c.nodes[name] = c.newNode(name, ca)
	}
	t.Cleanup(c.Close)
	c.Restart(Names...)
	for _, name := range Names {
		c.awaitStatus("the latest cluster version", func(s adminapi.Status) bool { return s.ClusterVersion == fsm.MaxVersion }, name)
	}
	if o.Archive {
		_, err := c.nodes[c.Leader()].admin.RunBackup(c.ctx, adminapi.BackupRunSpec{}, nil)
		c.check(err)
	}
	return c
}

// Close stops the nodes and the servers of Serve. It also runs at the end of the test.
func (c *Cluster) Close() {
	if c.ctx.Err() != nil {
		return
	}
	for _, n := range c.nodes {
		n.disconnect()
	}
	c.cancel()
	c.running.Wait()
	c.check(os.RemoveAll(c.dir))
}

// Leader waits until a running node is the leader, and returns its name.
func (c *Cluster) Leader() string {
	c.t.Helper()
	return c.awaitStatus("a leader", func(s adminapi.Status) bool { return s.Role == "leader" && s.Ready }, Names...)
}

// awaitStatus returns the first of the nodes whose status satisfies ok.
func (c *Cluster) awaitStatus(what string, ok func(adminapi.Status) bool, nodes ...string) string {
	c.t.Helper()
	for range startTimeout / pollInterval {
		for _, name := range nodes {
			if !c.Running(name) {
				continue
			}
			if status, _, err := c.nodes[name].admin.Status(c.ctx, &adminapi.StatusRequest{}); err == nil && ok(status) {
				return name
			}
		}
		time.Sleep(pollInterval)
	}
	c.t.Fatalf("timed out waiting for %s", what)
	return ""
}

// Admin returns a client with AdminToken for the given nodes, or for all nodes if none are given.
func (c *Cluster) Admin(nodes ...string) *adminapi.Client { return c.AdminAs(AdminToken, nodes...) }

// AdminAs returns a client like Admin, with another token.
func (c *Cluster) AdminAs(token string, nodes ...string) *adminapi.Client {
	c.t.Helper()
	if len(nodes) == 0 {
		nodes = Names
	}
	config := adminapi.Config{Token: token, Dial: c.Net.Host("admin").Dial}
	for _, name := range nodes {
		config.Addrs = append(config.Addrs, AdminAddr(name))
	}
	client, err := adminapi.New(config)
	c.check(err)
	return client
}

// HTTPClient returns a client that connects from the given host.
func (c *Cluster) HTTPClient(host string) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return c.Net.Host(host).Dial(ctx, addr) },
	}}
}

// Serve serves HTTP at host:port until Close.
func (c *Cluster) Serve(addr string, h http.Handler) {
	c.t.Helper()
	l, s := c.listen(addr), &http.Server{Handler: h}
	c.running.Go(func() { _ = s.Serve(l) })
	c.running.Go(func() {
		<-c.ctx.Done()
		_ = s.Close()
	})
}

func (c *Cluster) listen(addr string) net.Listener {
	c.t.Helper()
	host, _, err := net.SplitHostPort(addr)
	c.check(err)
	l, err := c.Net.Host(host).Listen(addr)
	c.check(err)
	return l
}

func (c *Cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

package servers

import (
	"context"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/archive"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/test/model/memnet"
	"github.com/mcpraft/mcpraft/test/sim/simstore"
)

// A node holds the state that survives a restart.
type node struct {
	host        *memnet.Host
	credentials *peer.Credentials
	admin       *adminapi.Client
	disk        *vfs.MemFS
	dir         string                  // exists both on disk and in the real file system
	process     atomic.Pointer[process] // nil unless the node is running
}

// A process is one run of a node.
type process struct {
	node *node
	stop context.CancelFunc
	done chan struct{}
}

func (c *Cluster) newNode(name string, ca *peer.CA) *node {
	pair, err := ca.Issue(name, []string{name}, 0)
	c.check(err)
	credentials, err := peer.NewCredentials(pair, ca.Pair().Cert)
	c.check(err)
	return &node{host: c.Net.Host(name), credentials: credentials, admin: c.Admin(name), disk: vfs.NewCrashableMem(), dir: c.newDir()}
}

// newDir returns an empty directory that Close removes.
func (c *Cluster) newDir() string {
	dir, err := os.MkdirTemp(c.dir, "")
	c.check(err)
	return dir
}

// Running reports whether a node is running.
func (c *Cluster) Running(name string) bool { return c.nodes[name].process.Load() != nil }

// Restart starts killed or stopped nodes with their stored data, and waits until they are ready.
func (c *Cluster) Restart(names ...string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.ctx, startTimeout)
	defer cancel()
	ready := make(chan error, len(names))
	for _, name := range names {
		life, stop := context.WithCancel(c.ctx)
		p := &process{node: c.nodes[name], stop: stop, done: make(chan struct{})}
		config := c.config(name, p)
		p.node.process.Store(p)
		c.running.Go(func() {
			defer close(p.done)
			s, err := server.New(ctx, config)
			if err != nil {
				ready <- err
				return
			}
			c.running.Go(func() { ready <- s.Ready(ctx) })
			if err := s.Run(life); err != nil && p.connected() {
				c.t.Errorf("%s failed: %v", name, err)
			}
		})
	}
	for range names {
		c.check(<-ready)
	}
}

func (c *Cluster) config(name string, p *process) server.Config {
	disk := p.node.disk
	config := server.Config{
		Node: raftnode.Config{
			Node: name, Cluster: clusterName, BootstrapExpect: len(Names), Binary: "v0.0.0-test", Timing: raftnode.Relaxed,
			Dir: p.node.dir, FS: disk, CacheBytes: 4 << 20, MemTableBytes: 1 << 20,
			OpenLog:  func(dir string) (logstore.Base, error) { return simstore.Open(disk, dir) },
			FreeDisk: func() (free, total uint64, err error) { return 50 << 30, 100 << 30, nil },
			Listener: c.listen(peerAddr(name)), Credentials: p.node.credentials,
			PeerAddr: peerAddr(name), AdminAddr: AdminAddr(name), MCPAddr: mcpAddr(name),
			Dial: func(ctx context.Context, addr string) (net.Conn, error) { return p.dial(ctx, "tcp", addr) },
		},
		Admin: c.listen(AdminAddr(name)), MCP: c.listen(mcpAddr(name)), TCP: c.listen(TCPAddr(name)),
		Auth: auth.Options{
			Static: []auth.Static{{Name: "admin", Secret: AdminToken}}, Root: c.root,
			HTTP: &http.Client{Transport: &http.Transport{DialContext: p.dial}},
		},
		Gateway:     server.Gateway{Dial: p.dial, AllowPrivate: true},
		MemoryLimit: -1,
	}
	if c.archive != nil {
		config.Backup = archive.Options{Store: c.archive, Policy: c.backupPolicy(), PITR: archive.PITR{Enabled: true}}
	}
	for _, other := range Names {
		config.Node.Join = append(config.Node.Join, peerAddr(other))
	}
	if c.options.Configure != nil {
		c.options.Configure(name, &config)
	}
	return config
}

// Stop shuts a node down gracefully and waits until it has stopped.
func (c *Cluster) Stop(name string) {
	n := c.nodes[name]
	if p := n.process.Load(); p != nil {
		p.stop()
		<-p.done
		n.disconnect()
	}
}

// Kill ends a node like SIGKILL. Goroutines cannot be killed, so the server shuts down in the
// background without a network, and Restart uses a copy of its files from before the shutdown.
func (c *Cluster) Kill(name string) {
	c.t.Helper()
	time.Sleep(time.Nanosecond) // returns when all goroutines are blocked, so the copy is consistent
	n, dir := c.nodes[name], c.newDir()
	c.check(os.CopyFS(dir, os.DirFS(n.dir)))
	n.disk = n.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})
	n.disconnect()
	c.check(n.disk.Rename(n.dir, dir))
	n.dir = dir
}

// disconnect removes the running process from the network and makes it shut down.
func (n *node) disconnect() {
	if p := n.process.Swap(nil); p != nil {
		n.host.Kill()
		p.stop()
	}
}

func (p *process) connected() bool { return p.node.process.Load() == p }

func (p *process) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if !p.connected() {
		return nil, net.ErrClosed
	}
	nc, err := p.node.host.Dial(ctx, addr)
	if err == nil && !p.connected() {
		_ = nc.Close()
		return nil, net.ErrClosed
	}
	return nc, err
}

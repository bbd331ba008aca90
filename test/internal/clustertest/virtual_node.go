package clustertest

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcprafttest"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/test/sim/simstore"
)

// A disk is the data directory of a node in virtual time. The state and the log are in fs. The audit
// log requires real files, so dir also exists in the real file system.
type disk struct {
	fs  *vfs.MemFS
	dir string
}

func (d *disk) openLog(dir string) (logstore.Base, error) { return simstore.Open(d.fs, dir) }

// diskOf returns the disk of n, which is empty at first.
func (v *virtual) diskOf(n *Node) *disk {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.disks[n] == nil {
		v.disks[n] = &disk{fs: vfs.NewCrashableMem(), dir: newDataDir(n)}
		n.cluster.T.Cleanup(func() { _ = v.Wipe(n) }) // releases the memory
	}
	return v.disks[n]
}

func newDataDir(n *Node) string {
	dir, err := os.MkdirTemp(n.Dir, "data-")
	n.cluster.check(err)
	n.cluster.check(os.Mkdir(filepath.Join(dir, "spool"), 0o700)) // for restore drills
	return dir
}

func (v *virtual) Wipe(n *Node) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.disks, n)
	return nil
}

// A virtualProcess is one run of a node in virtual time.
type virtualProcess struct {
	*Process
	runtime *virtual
	node    *Node
	disk    *disk
	stop    context.CancelFunc

	exited atomic.Bool // the server may still be running, but has no network and no output
}

func (v *virtual) StartNode(c *Cluster, n *Node, settings []string) *Process {
	c.T.Helper()
	if n.Program != "" {
		c.T.Fatal("a node in virtual time cannot run another binary: move the test to test/e2e")
	}
	ctx, stop := context.WithCancel(context.Background())
	p := &virtualProcess{Process: NewProcess(c.T, n.ID), runtime: v, node: n, disk: v.diskOf(n), stop: stop}
	a := mcprafttest.NewApp(slices.Concat(Environment(c.Dir), c.Env), p, p)
	a.Listen = v.net.Host(n.host()).Listen
	config, err := p.configure(a, settings)
	var running sync.WaitGroup
	c.T.Cleanup(func() { // runs after the kill that Started registers
		running.Wait()
		if p.code > 0 && !p.examined.Load() { // a killed node has the code -1
			c.T.Errorf("%s failed: %v; if the test expects that, read the exit code with Wait", n.ID, err)
		}
	})
	p.Started(0, p.signal)
	c.T.Cleanup(p.Stop) // costs no real time, and tests the shutdown
	running.Go(func() {
		if err == nil {
			err = serve(ctx, config)
		}
		p.exit(mcprafttest.Exit(ctx, a, err))
	})
	return p.Process
}

// configure returns the configuration of the server command, with the network and the disk replaced.
func (p *virtualProcess) configure(a *mcprafttest.App, settings []string) (server.Config, error) {
	c, err := mcprafttest.ConfigureNode(a, p.node.ConfigFile(), append(settings, "node.data_dir="+p.disk.dir))
	c.Node.FS, c.Node.OpenLog, c.Node.BallastBytes = p.disk.fs, p.disk.openLog, 0
	c.Node.FreeDisk = func() (free, total uint64, err error) { return 50<<30 - p.node.ExtraDiskUse.Load(), 100 << 30, nil }
	c.Node.WallClock = func() time.Time { return time.Now().Add(time.Duration(p.node.ClockAhead.Load())) }
	c.Node.Dial = func(ctx context.Context, addr string) (net.Conn, error) { return p.dial(ctx, "tcp", addr) }
	c.Gateway.Dial, c.Gateway.Reaper = p.dial, nil
	if before := p.node.cluster.BeforeDial; before != nil {
		c.Gateway.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if err := before(ctx, addr); err != nil {
				return nil, err
			}
			return p.dial(ctx, network, addr)
		}
	}
	c.Gateway.Commands = p.simulateCommands(c.Gateway.Commands)
	c.Auth.HTTP = &http.Client{
		Transport:     outbound.NewTransport(nil).WithDial(p.dial),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	c.Traces.Transport = &http.Transport{DialContext: p.dial}
	c.MemoryLimit = -1 // the nodes share a process
	return c, err
}

func serve(ctx context.Context, c server.Config) error {
	s, err := server.New(ctx, c)
	if err != nil {
		return err
	}
	waiting, stop := context.WithCancel(ctx)
	var ready sync.WaitGroup
	defer ready.Wait()
	defer stop()
	ready.Go(func() { _ = s.Ready(waiting) }) // ends the startup phase of the health checks
	return s.Run(ctx)
}

func (p *virtualProcess) signal(s syscall.Signal) error {
	switch s {
	case syscall.SIGTERM:
		p.stop()
	case syscall.SIGKILL:
		p.kill()
	default:
		return errors.New("virtual time supports only SIGTERM and SIGKILL: move the test to test/e2e")
	}
	return nil
}

// kill ends the process like SIGKILL. Goroutines cannot be killed, so the server shuts down in the
// background, and the next process gets a copy of the disk from before that shutdown.
func (p *virtualProcess) kill() {
	if c := p.node.cluster; c.T.Context().Err() == nil { // no node starts after the end of the test
		time.Sleep(time.Nanosecond) // returns when all goroutines are blocked, so the copy is consistent
		next := &disk{dir: newDataDir(p.node), fs: p.disk.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})}
		if err := errors.Join(os.CopyFS(next.dir, os.DirFS(p.disk.dir)), next.fs.Rename(p.disk.dir, next.dir)); err != nil {
			c.T.Errorf("cannot copy the disk of %s: %v", p.Name, err)
		}
		p.runtime.mu.Lock()
		p.runtime.disks[p.node] = next
		p.runtime.mu.Unlock()
	}
	p.exit(-1)
}

// exit removes the process from the network and makes its server shut down.
func (p *virtualProcess) exit(code int) {
	if !p.exited.Swap(true) {
		p.runtime.net.Host(p.node.host()).Kill()
		p.stop()
		p.Exit(code)
	}
}

// Write receives the output of the server.
func (p *virtualProcess) Write(text []byte) (int, error) {
	if p.exited.Load() {
		return len(text), nil
	}
	return p.Output.Write(text)
}

func (p *virtualProcess) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if p.exited.Load() {
		return nil, net.ErrClosed
	}
	nc, err := p.runtime.dial(ctx, p.node.host(), addr)
	if err == nil && p.exited.Load() {
		_ = nc.Close()
		return nil, net.ErrClosed
	}
	return nc, err
}

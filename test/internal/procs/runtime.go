package procs

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/jepsen/network"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// processes implements clustertest.Runtime.
type processes struct {
	proxies sync.Map // *network.Proxies by *clustertest.Cluster, if it is separable
}

// Ports are below the range from which the kernel assigns the ports of outgoing connections. Such a port
// could be free now and in use when its node starts. The range also excludes the ports of jepsen, which
// start at 21000, and the ports that stored data names, which start at 25450.
const firstPort, ports = 13_000, 8_000

// nextPort starts at a random offset, because another suite may have chosen ports that its nodes do not
// use yet.
var nextPort atomic.Uint32

func init() { nextPort.Store(rand.Uint32N(ports)) }

func (*processes) FreeAddrs(t *testing.T, n int) []string {
	t.Helper()
	var addrs []string
	for tried := 0; len(addrs) < n; tried++ {
		if tried == ports {
			t.Fatal("no free ports are left")
		}
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", firstPort+nextPort.Add(1)%ports))
		if err != nil {
			continue
		}
		addrs = append(addrs, l.Addr().String())
		l.Close()
	}
	return addrs
}

func (r *processes) NodeAddrs(t *testing.T, n int) []string { return r.FreeAddrs(t, n) }

func (*processes) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

func (*processes) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

func (r *processes) StartNode(c *clustertest.Cluster, n *clustertest.Node, settings []string) *clustertest.Process {
	c.T.Helper()
	args := []string{"server", "--config", n.ConfigFile()}
	for _, setting := range settings {
		args = append(args, "--set", setting)
	}
	program := cmp.Or(n.Program, Binary)
	if len(c.Env) > 0 {
		program, args = "/usr/bin/env", slices.Concat(c.Env, []string{program}, args)
	}
	p := StartProgram(c.T, n.ID, c.Dir, program, args...)
	if proxies, ok := r.proxies.Load(c); ok {
		proxies.(*network.Proxies).Started(n.ID, p.PID())
	}
	return p
}

func (*processes) Wipe(n *clustertest.Node) error { return os.RemoveAll(n.DataDir()) }

// Separate puts a proxy in front of each node's peer port.
func (r *processes) Separate(c *clustertest.Cluster) func(*clustertest.Node) func() {
	c.T.Helper()
	proxies := network.NewProxies(1)
	r.proxies.Store(c, proxies)
	c.T.Cleanup(func() {
		r.proxies.Delete(c)
		_ = proxies.Close()
	})
	var all []string
	for _, n := range c.Nodes {
		var err error
		if n.Advertised, err = proxies.Before(n.ID, n.Peer); err != nil {
			c.T.Fatal(err)
		}
		all = append(all, n.ID)
	}
	return func(n *clustertest.Node) func() {
		return proxies.Weather().Impose(network.Condition{Cut: true}, network.Both([]string{n.ID}, all)).Lift
	}
}

func (*processes) RunCLI(ctx context.Context, c clustertest.Command) (int, error) {
	cmd := exec.CommandContext(ctx, Binary, c.Args...)
	cmd.Dir, cmd.Env = c.Home, slices.Concat(clustertest.Environment(c.Home), c.Env)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = c.Stdin, c.Stdout, c.Stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		return 0, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

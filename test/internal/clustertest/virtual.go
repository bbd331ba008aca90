package clustertest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcprafttest"
	"github.com/mcpraft/mcpraft/test/model/bubble"
	"github.com/mcpraft/mcpraft/test/model/memnet"
)

// testHost is the host of the test itself, of its commands and of its fakes.
const testHost = "127.0.0.1"

// Run runs f in virtual time, in a separate process and in parallel with other tests. Call it first, in
// a top-level test. f can have subtests, but no parallel subtests.
//
// Time advances only while all goroutines are blocked, so f must not loop without waiting, hold a mutex
// while it waits, or use the real network or another process. Fakes use NewServer or Listen, and clients
// use http.DefaultTransport or DialContext.
//
// A node that ends with an error fails the test, unless the test reads its exit code with Wait.
//
// The nodes store their state and log in memory, and do not check whether an address is private. They
// cannot run programs or reach S3, Redis and audit sinks. The commands that use no admin client or
// MCP session of the cluster, such as dev, doctor, login and stdio, do not work either.
//
// The command of a stdio server is the address of a fake. Each connection to it stands for a process.
func Run(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	mcprafttest.StartSignalHandling()
	bubble.Run(t, func(*testing.T) {
		t.Setenv("TMPDIR", bubble.TempDir(t))
		v := &virtual{net: memnet.New(), disks: make(map[*Node]*disk), lastPort: 20_000}
		Use(v)
		transport := http.DefaultTransport.(*http.Transport)
		transport.Proxy, transport.DialContext = nil, DialContext
		defer v.net.Host(testHost).Kill() // ends the goroutines of idle connections
		// The T of a bubble rejects subtests. A subtest of the outer T runs in the bubble and allows them.
		t.Run("virtual", f)
	})
}

// Virtual reports whether the caller runs inside Run.
func Virtual() bool {
	_, ok := current.(*virtual)
	return ok
}

// DialFrom is like Dial for a client on another host, which can have any name. It requires virtual
// time.
func DialFrom(ctx context.Context, host, addr string) (net.Conn, error) {
	return current.(*virtual).dial(ctx, host, addr)
}

// Delay makes the messages between node i and the other nodes take the time d. It requires virtual time.
func (c *Cluster) Delay(i int, d time.Duration) {
	for _, n := range c.Nodes {
		if n != c.Nodes[i] {
			current.(*virtual).net.SetLatency(n.host(), c.Nodes[i].host(), d)
		}
	}
}

// virtual is the Runtime of Run. Each node has a separate loopback address on an in-memory network.
type virtual struct {
	net     *memnet.Network
	lastPID atomic.Int32

	mu              sync.Mutex
	hosts, lastPort int
	disks           map[*Node]*disk
}

func (v *virtual) FreeAddrs(_ *testing.T, n int) (addrs []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for range n {
		v.lastPort++
		addrs = append(addrs, fmt.Sprint(testHost, ":", v.lastPort))
	}
	return addrs
}

// NodeAddrs avoids the default ports, so that a connection that misses the in-memory network cannot
// reach a real node.
func (v *virtual) NodeAddrs(_ *testing.T, n int) (addrs []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	host := fmt.Sprintf("127.1.%d.%d", v.hosts/250, v.hosts%250+1)
	v.hosts++
	for i := range n {
		addrs = append(addrs, fmt.Sprint(host, ":", 12_000+i))
	}
	return addrs
}

func (v *virtual) Listen(addr string) (net.Listener, error) { return v.net.Host(testHost).Listen(addr) }

func (v *virtual) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return v.dial(ctx, testHost, addr)
}

func (v *virtual) dial(ctx context.Context, from, addr string) (net.Conn, error) {
	if port, ok := strings.CutPrefix(addr, "localhost:"); ok {
		addr = net.JoinHostPort(testHost, port)
	}
	return v.net.Host(from).Dial(ctx, addr)
}

func (v *virtual) Separate(c *Cluster) func(*Node) func() {
	set := func(n *Node, mode memnet.Mode) {
		for _, other := range c.Nodes {
			v.net.Cut(n.host(), other.host(), mode)
		}
	}
	return func(n *Node) func() {
		set(n, memnet.Drop)
		return func() { set(n, memnet.Pass) }
	}
}

func (v *virtual) RunCLI(ctx context.Context, cmd Command) (int, error) {
	if err := os.Chdir(cmd.Home); err != nil {
		return 0, err
	}
	a := mcprafttest.NewApp(slices.Concat(Environment(cmd.Home), cmd.Env), cmd.Stdout, cmd.Stderr)
	a.Dial, a.Listen = v.Dial, v.Listen
	if cmd.Stdin != nil {
		a.Stdin = cmd.Stdin
	}
	return mcprafttest.Execute(ctx, a, cmd.Args), nil
}

package clustertest

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// A Runtime runs nodes and commands, and connects them.
type Runtime interface {
	// FreeAddrs returns n unused addresses on 127.0.0.1. It returns each address only once.
	FreeAddrs(t *testing.T, n int) []string
	// NodeAddrs is like FreeAddrs, for the ports of a new node.
	NodeAddrs(t *testing.T, n int) []string

	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)

	// StartNode runs the server command for n with the given KEY=VALUE settings.
	StartNode(c *Cluster, n *Node, settings []string) *Process
	// Wipe removes the data of a node that is not running.
	Wipe(n *Node) error
	// Separate prepares the network for partitions before any node of c has started. It can change
	// Node.Advertised. The returned function isolates one node until heal is called.
	Separate(c *Cluster) (cut func(n *Node) (heal func()))

	// RunCLI runs a command to its end and returns its exit code.
	RunCLI(ctx context.Context, cmd Command) (code int, err error)
}

// current is the runtime of this process.
var current Runtime = noRuntime{}

// Use sets the runtime of this process. Call it before any test starts.
func Use(r Runtime) { current = r }

// noRuntime reports a cluster that a test creates without a runtime.
type noRuntime struct{ Runtime }

func (noRuntime) NodeAddrs(t *testing.T, _ int) []string {
	t.Helper()
	t.Fatal("cannot create a node without a runtime: wrap the test in clustertest.Run, or call procs.Main in TestMain")
	return nil
}

// FreeAddrs returns n unused addresses on 127.0.0.1.
func FreeAddrs(t *testing.T, n int) []string {
	t.Helper()
	return current.FreeAddrs(t, n)
}

// Listen opens a port on 127.0.0.1 that the nodes can reach. Port 0 selects a free port.
func Listen(addr string) (net.Listener, error) { return current.Listen(addr) }

// Dial connects to a node or a fake.
func Dial(addr string) (net.Conn, error) { return current.Dial(context.Background(), addr) }

// DialContext is Dial for an http.Transport. http.DefaultTransport needs no change.
func DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return current.Dial(ctx, addr)
}

// NewServer is like httptest.NewServer, on the network of the nodes.
func NewServer(h http.Handler) *httptest.Server {
	s := NewUnstartedServer(h)
	s.Start()
	return s
}

// NewUnstartedServer is like httptest.NewUnstartedServer, on the network of the nodes.
func NewUnstartedServer(h http.Handler) *httptest.Server {
	l, err := Listen("127.0.0.1:0")
	if err != nil {
		panic(err) // as httptest does
	}
	return &httptest.Server{Listener: l, Config: &http.Server{Handler: h}}
}

// Serve serves HTTP at an address on 127.0.0.1 until the test ends.
func Serve(t *testing.T, addr string, h http.Handler) {
	t.Helper()
	l, err := Listen(addr)
	if err != nil {
		t.Fatal(err)
	}
	s, done := &http.Server{Handler: h}, make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(l) // ends with Close
	}()
	t.Cleanup(func() {
		_ = s.Close()
		<-done
	})
}

package clitest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Eventually waits until want returns true, and fails the test after a minute.
func Eventually(t *testing.T, what string, want func() bool) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	limit := time.After(time.Minute)
	for !want() {
		select {
		case <-tick.C:
		case <-limit:
			t.Fatalf("not within a minute: %s", what)
		}
	}
}

// NewApp returns an App without a terminal, an environment or anything to read.
func NewApp() (a *cli.App, stdout, stderr *bytes.Buffer) {
	stdout, stderr = new(bytes.Buffer), new(bytes.Buffer)
	return &cli.App{
		Stdin: strings.NewReader(""), Stdout: stdout, Stderr: stderr,
		Getenv:  func(string) string { return "" },
		Environ: func() []string { return nil },
		Dial:    Dial,
	}, stdout, stderr
}

// Dial connects over TCP, except to the default address, at which a developer's own node may listen.
// That address refuses the connection, as it does on a machine without a node.
func Dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr == cli.DefaultAddr {
		at := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: at, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// Token is the bootstrap token of the nodes that WriteNode configures.
const Token = "0123456789abcdef0123456789abcdef"

// WriteNode writes the configuration of a node that is a cluster by itself, on
// free ports, and returns the file and the address of its admin API. With tls
// all its ports have certificates.
func WriteNode(t *testing.T, tls bool) (file, adminAddr string) {
	t.Helper()
	return WriteNodeAt(t, tls, FreeAddrs(t, 3))
}

// WriteNodeAt is WriteNode with these addresses for MCP, administration and peers.
func WriteNodeAt(t *testing.T, tls bool, addrs []string) (file, adminAddr string) {
	t.Helper()
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	if err := os.WriteFile(path("token"), []byte(Token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	profile := `""`
	if tls {
		profile = "p"
		ca, err := peer.MakeCA("test")
		if err != nil {
			t.Fatal(err)
		}
		IssueCertificate(t, ca, path("node.crt"), path("node.key"))
		if err := os.WriteFile(path("ca.crt"), ca.Pair().Cert, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text := fmt.Sprintf(`
node: {name: n1, data_dir: %q}
cluster: {name: test, bootstrap_expect: 1}
auth: {bootstrap_token_file: %q}
storage: {cache: 8MiB, memtable: 4MiB, ballast: 0B}
log: {format: text}
listen:
  mcp: {addr: %q, tls: %[6]s}
  admin: {addr: %[4]q, tls: %[6]s}
  peer: {addr: %[5]q, tls: %[6]s}
`, path("data"), path("token"), addrs[0], addrs[1], addrs[2], profile)
	if tls {
		text += fmt.Sprintf("tls: {profiles: {p: {cert_file: %q, key_file: %q, ca_file: %q}}}\n", path("node.crt"), path("node.key"), path("ca.crt"))
	}
	file = path("node.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file, addrs[1]
}

// IssueCertificate writes a certificate and key for node n1 on loopback, signed by ca.
func IssueCertificate(t *testing.T, ca *peer.CA, certFile, keyFile string) {
	t.Helper()
	pair, err := ca.Issue("n1", []string{"127.0.0.1", "localhost"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := pair.Write(certFile, keyFile, true); err != nil {
		t.Fatal(err)
	}
}

// FreeAddrs returns n loopback addresses that are reserved until the test ends.
func FreeAddrs(t *testing.T, n int) []string {
	t.Helper()
	addrs := make([]string, n)
	for i := range addrs {
		addrs[i] = reserve(t)
	}
	return addrs
}

// reserve holds a connection to a closed listener. A node can then listen on the port, but the
// kernel does not assign the port to a test that runs in parallel.
func reserve(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	hold := func(c net.Conn, err error) {
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
	}
	hold(net.Dial("tcp", l.Addr().String()))
	hold(l.Accept())
	return l.Addr().String()
}

// WalkCommands calls f for every command of the tree.
func WalkCommands(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, sub := range cmd.Commands() {
		WalkCommands(sub, f)
	}
}

// SplitWords splits a command line as a shell would that knows only single
// quotes.
func SplitWords(line string) []string {
	var words []string
	for i, part := range strings.Split(line, "'") {
		if i%2 == 1 {
			words = append(words, part)
			continue
		}
		words = append(words, strings.Fields(part)...)
	}
	return words
}

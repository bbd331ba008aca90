package peers

import (
	"net"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// startEverything runs the go-sdk's everything-server and returns its URL.
func startEverything(t *testing.T, stateless bool) string {
	t.Helper()
	name, flag := "stateful", "-stateless=false"
	if stateless {
		name, flag = "stateless", "-stateless=true"
	}
	addr := clustertest.FreeAddrs(t, 1)[0]
	procs.StartProgram(t, "everything-server "+name, t.TempDir(), nodejs.PeerFile(t, "bin", "everything-server"), "-http", addr, flag)
	procs.AwaitListener(t, addr)
	return "http://" + addr + "/mcp"
}

// startReference runs the protocol's reference server, as its users do, at that
// port, and returns its URL.
func startReference(t *testing.T, port string) string {
	t.Helper()
	script := nodejs.PeerFile(t, "node_modules", "@modelcontextprotocol", "server-everything", "dist", "index.js")
	procs.StartProgram(t, "server-everything", t.TempDir(), "/usr/bin/env", "PORT="+port, nodejs.Binary(t),
		"--import", nodejs.PeerFile(t, "keep-alive.mjs"), script, "streamableHttp")
	procs.AwaitListener(t, net.JoinHostPort("127.0.0.1", port))
	return "http://127.0.0.1:" + port + "/mcp"
}

// summary is the part of a suite's output that names scenarios and counts.
func summary(output string) string {
	if _, after, ok := strings.Cut(output, "=== SUMMARY ==="); ok {
		return after
	}
	return clustertest.LastLines(output, 60)
}

package goclient

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/pipe"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// A TCP is a client of MCP over TCP.
type TCP struct {
	net.Conn
	Lines *bufio.Reader
}

// Ask sends a line and returns the next line, or "" if the connection has ended.
func (l *TCP) Ask(line string) string {
	fmt.Fprintln(l, line)
	answer, _ := l.Lines.ReadString('\n')
	return UnwrappedBody(strings.TrimSpace(answer))
}

// DialTCP connects to an endpoint and authenticates.
func DialTCP(t *testing.T, addr, token, endpoint string) *TCP {
	t.Helper()
	nc, err := clustertest.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	l := &TCP{nc, bufio.NewReader(nc)}
	if answer := l.Ask(string(pipe.Opening{ID: "0", Token: token, Endpoint: endpoint}.Message().Bytes())); !strings.Contains(answer, `"result"`) {
		t.Fatalf("the first line gets %q", answer)
	}
	return l
}

// FindTools returns a request that looks up one tool with find_tools. more extends its params.
func FindTools(tool, more string) string {
	return `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"find_tools","arguments":{"names":["` + tool + `"]}` + more + `}}`
}

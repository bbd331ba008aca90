package e2e

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// TestNoMessageGetsPastARuleThatIsInForce keeps 1,024 connections busy while a right, the tool and the token are
// taken away. What is sent after the node has refused the same over HTTP must be refused.
func TestNoMessageGetsPastARuleThatIsInForce(t *testing.T) {
	c, tcp := fixture.StartWithTransports(t, 1)
	c.Must("upstreams", "add", "demo", fakes.StartCounted(t).URL+"/mcp")
	fixture.AwaitListed(c, 1)
	c.Must("auth", "mode", "enforce")
	c.Must("auth", "roles", "put", "adder", "--on", "server/demo")
	token := c.Must("token", "create", "worker", "--role", "adder")
	text, shown := goclient.FindTools("demo__add", ","+goclient.ModernParams), []byte("Adds two numbers")
	allowed := func() bool {
		answer, _ := goclient.Exchange(c, token, "/mcp/find", text, goclient.ModernHeader("tools/call", "find_tools"))
		return strings.Contains(answer, string(shown))
	}
	clustertest.Eventually(t, "the tool may be used", allowed)

	const connections, batch = 1024, 2
	var phase, through, refused, leaks atomic.Int64 // a phase is odd while the tool is known to be taken away
	var all sync.WaitGroup
	for range connections {
		l := goclient.DialTCP(t, tcp[0], token, "/mcp/find")
		all.Go(func() {
			for block := bytes.Repeat([]byte(text+"\n"), batch); ; {
				sent := phase.Load()
				_, _ = l.Write(block)
				for range batch {
					switch answer, err := l.Lines.ReadBytes('\n'); {
					case err != nil:
						return
					case !bytes.Contains(answer, shown):
						refused.Add(1)
					case sent%2 == 1 && sent == phase.Load():
						leaks.Add(1)
					default:
						through.Add(1)
					}
				}
			}
		})
	}
	goesOn := func(n *atomic.Int64) {
		t.Helper()
		from := n.Load()
		clustertest.Eventually(t, "the load goes on", func() bool { return n.Load() > from+3*connections*batch || leaks.Load() > 0 })
	}
	takeAway := func(command ...string) {
		t.Helper()
		goesOn(&through)
		c.Must(command...)
		clustertest.Eventually(t, "it is in force", func() bool { return !allowed() })
		phase.Add(1)
	}
	giveBack := func(command ...string) {
		t.Helper()
		goesOn(&refused)
		phase.Add(1)
		c.Must(command...)
	}
	takeAway("auth", "roles", "put", "adder", "--on", "demo__echo")
	giveBack("auth", "roles", "put", "adder", "--on", "server/demo")
	takeAway("tools", "hide", "demo__add")
	giveBack("tools", "unhide", "demo__add")
	takeAway("token", "revoke", "worker")
	all.Wait() // every connection has ended
	if n := leaks.Load(); n > 0 {
		t.Errorf("%d of %d messages got past a rule", n, through.Load()+refused.Load())
	}
}

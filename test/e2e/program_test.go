package e2e

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/stdiobridge"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
)

// programVariable makes this binary an MCP server on its standard input: it carries
// what it reads to the server at that URL, where tests can see what has arrived.
const programVariable = "MCPRAFT_TEST_PROGRAM"

// modernVariable makes it refuse what is older than 2026-07-28.
const modernVariable = "MCPRAFT_TEST_MODERN"

func runProgram(url string) {
	in := io.Reader(os.Stdin)
	if os.Getenv(modernVariable) != "" {
		in = onlyModern(in, os.Stdout)
	}
	server := stdiobridge.HTTP{Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	if err := stdiobridge.Run(context.Background(), in, os.Stdout, server, pipe.Options{Endpoint: url}); err != nil {
		os.Exit(1)
	}
}

// onlyModern is what comes from a client without its requests of older revisions,
// which are refused.
func onlyModern(from io.Reader, to io.Writer) io.Reader {
	passed, pass := io.Pipe()
	go func() { // ends with the process
		for lines := bufio.NewScanner(from); lines.Scan(); {
			m, err := mcp.Parse(bytes.Clone(lines.Bytes()), mcp.Inbound)
			if err == nil && m.Kind() == mcp.KindRequest && mcp.Meta(m.Params(), mcp.MetaProtocolVersion) == nil {
				e := &mcp.Error{Code: mcp.CodeUnsupportedVersion, Message: "unsupported protocol version", Data: []byte(`{"supported":["2026-07-28"]}`)}
				fmt.Fprintf(to, "%s\n", mcp.Failed(m.ID(), e).Bytes())
				continue
			}
			fmt.Fprintf(pass, "%s\n", lines.Bytes())
		}
		pass.Close()
	}()
	return passed
}

// startWithProgram is StartWithCommand for this binary.
func startWithProgram(c *clustertest.Cluster, url string, env ...string) (owner int) {
	c.T.Helper()
	return fixture.StartWithCommand(c, programFor(c.T, url, env...))
}

// programFor is the command, as a configuration has it, of a stdio server that passes all on to url.
func programFor(t *testing.T, url string, env ...string) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("{command: %s, env: ['%s']}", self, strings.Join(append(env, programVariable+"="+url), "', '"))
}

// TestStoppingANodeFailsNoCallInsideItsProcess stops the node that runs a stdio server
// with SIGTERM while clients of other nodes work with it: no call fails, and none is
// done twice.
func TestStoppingANodeFailsNoCallInsideItsProcess(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Settings = []string{"shutdown.drain=12s"}
	upstream := fakes.StartCounted(t)
	owner := startWithProgram(c, upstream.URL+"/mcp")
	var begun atomic.Int64
	done := make(chan struct{})
	var group sync.WaitGroup
	for w := range 4 {
		k := newCaller(t, c, "kid", (owner+1+w%2)%len(c.Nodes))
		group.Go(func() { callUntilDone(k, t, fmt.Sprintf("w%d", w), &begun, done) })
	}
	slow := newCaller(t, c, "kid", (owner+1)%len(c.Nodes))
	group.Go(func() {
		said, err := slow.Call(t.Context(), "", "slow", `{"steps":5,"delay_ms":1000}`)
		if err != nil || !strings.Contains(said, "took 5 steps") {
			t.Errorf("a call of 5 s: %q, %v", said, err)
		}
	})
	clustertest.Eventually(t, "load", func() bool { return begun.Load() > 100 })
	c.Nodes[owner].Signal(syscall.SIGTERM)
	if code := c.Nodes[owner].Wait(); code != 0 {
		t.Errorf("the node ends with %d", code)
	}
	before := begun.Load()
	clustertest.Eventually(t, "calls at the process on another node", func() bool { return begun.Load() > before+100 })
	close(done)
	group.Wait()
	upstream.CheckOnceEach(t)
}

// TestSubscriptionsGoOnWhenTheNodeOfTheProcessDies kills the node that runs a stdio
// server: a client of another node hears of changes as before, of each again.
func TestSubscriptionsGoOnWhenTheNodeOfTheProcessDies(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	owner := startWithProgram(c, fakes.StartCounted(t).URL+"/mcp")
	k := newCaller(t, c, "kid", (owner+1)%len(c.Nodes))
	updates := listenForUpdates(k, t)
	if said, err := k.Post(t.Context(), "", `{"jsonrpc":"2.0","id":1,"method":"resources/subscribe","params":{"uri":"demo://note/welcome"}}`); err != nil || strings.Contains(said, "error") {
		t.Fatalf("subscribe: %s, %v", said, err)
	}
	heard := 0
	hears := func() bool {
		if _, err := k.Call(t.Context(), "", "write_note", `{"name":"welcome","text":"changed"}`); err != nil {
			return false
		}
		select {
		case <-updates:
			heard++
		default:
		}
		return heard >= 3 // one may say no more than that something was missed
	}
	clustertest.Eventually(t, "updates", hears)
	c.Nodes[owner].Kill()
	for len(updates) > 0 {
		<-updates
	}
	heard = 0
	clustertest.Eventually(t, "updates of the process on another node", hears)
}

// listenForUpdates opens the stream of the session, and gives something for each update of a
// resource that comes on it.
func listenForUpdates(k *goclient.Caller, t *testing.T) <-chan struct{} {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+k.C.Nodes[k.At].MCP+"/servers/"+k.Alias+"/mcp", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+k.C.Token)
	r.Header.Set("Accept", "text/event-stream")
	r.Header.Set("Mcp-Session-Id", k.Session)
	a, err := k.HTTP.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	heard := make(chan struct{}, 1<<10)
	ended := make(chan struct{})
	t.Cleanup(func() { a.Body.Close(); <-ended })
	go func() {
		defer close(ended)
		for lines := bufio.NewScanner(a.Body); lines.Scan(); {
			if strings.Contains(lines.Text(), "notifications/resources/updated") {
				select {
				case heard <- struct{}{}:
				default:
				}
			}
		}
	}()
	return heard
}

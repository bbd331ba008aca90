package peers

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// officialCluster is three nodes with the reference server behind them and a
// balancer before them, and the URL at which a client reaches it through the next node, each request another.
func officialCluster(t *testing.T) (c *clustertest.Cluster, b *fakes.Balancer, url string) {
	t.Helper()
	c = clustertest.Start(t, 3)
	_, port, _ := net.SplitHostPort(clustertest.FreeAddrs(t, 1)[0])
	if out, talk, code := c.Run("upstreams", "add", "official", startReference(t, port)); code != 0 {
		t.Fatalf("adding the upstream: %d\n%s%s", code, out, talk)
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
	b = fakes.StartBalancer(t, "", c.MCPAddrs()...)
	return c, b, b.URL + "/servers/official/mcp"
}

// TestOfficialTypeScriptClientsTalkToAnOfficialServer walks the TypeScript SDKs through
// all that the reference server has, each on one session over three nodes, and kills the
// node that has a call while the server is silent: the client gets the answer.
func TestOfficialTypeScriptClientsTalkToAnOfficialServer(t *testing.T) {
	t.Parallel()
	for _, sdk := range sdks {
		t.Run("SDK "+sdk, func(t *testing.T) {
			c, b, url := officialCluster(t)
			client := procs.StartProgram(t, "typescript", t.TempDir(), nodejs.Binary(t), nodejs.PeerFile(t, "official.mjs"), url, c.Token, sdk)
			killSilent(c, b)
			wantSteps(t, client, officialSteps)
		})
	}
}

// officialSteps are those of test/e2e/peers/programs/official.mjs.
var officialSteps = []string{
	"tools", "call", "progress", "resource", "prompt", "completion", "session", "elicitation", "updated", "silent", "after", "delete",
}

// TestGoSDKClientWorksThroughAnyNode does the same with the go-sdk's client.
func TestGoSDKClientWorksThroughAnyNode(t *testing.T) {
	t.Parallel()
	c, b, url := officialCluster(t)
	g := goclient.Connect(t, "go", url, c.Token, "2025-11-25")
	if g.ID() == "" {
		t.Fatal("there is no session")
	}
	walk(g, t)
	elicit(g, t)
	subscribe(g, t)

	silent := make(chan error, 1)
	go func() {
		text, err := g.Call(t.Context(), "trigger-long-running-operation", map[string]any{"duration": 11, "steps": 1})
		if err == nil && !strings.Contains(text, "completed") {
			err = errors.New(text)
		}
		silent <- err
	}()
	killed := killSilent(c, b)
	if err := <-silent; err != nil {
		t.Errorf("the call that was silent while its node died: %v", err)
	}
	c.Start(killed)
	c.Ready(killed)
	walk(g, t)

	id, gone := g.ID(), &goclient.Person{T: t, Alias: "official", Token: c.Token}
	if err := g.Close(); err != nil {
		t.Errorf("closing the session: %v", err)
	}
	for i := range c.Nodes {
		c.Ready(i)
		// The node that ended it knows; the others do when they have applied it.
		clustertest.Eventually(t, c.Nodes[i].ID+" answers 404 for the deleted session", func() bool {
			return gone.Status(http.MethodPost, c.Nodes[i], id, "", goclient.Ping) == http.StatusNotFound
		})
	}
}

// TestGoSDKClientOfTheModernEraIsAskedByALegacyServer: the client would rather have no
// session, but only in one can such a server ask it anything.
func TestGoSDKClientOfTheModernEraIsAskedByALegacyServer(t *testing.T) {
	t.Parallel()
	c, _, url := officialCluster(t)
	g := goclient.Connect(t, "modern", url, c.Token, "2026-07-28")
	if v := g.InitializeResult().ProtocolVersion; v != "2025-11-25" || g.ID() == "" {
		t.Errorf("the client speaks %s in session %q", v, g.ID())
	}
	walk(g, t)
	elicit(g, t)
	c.Nodes[1].KillNow()
	walk(g, t)
}

// killSilent kills the node that has the silent call, once the call is old enough
// for another node to resume it. It returns the node's place.
func killSilent(c *clustertest.Cluster, b *fakes.Balancer) int {
	c.T.Helper()
	clustertest.Eventually(c.T, "the silent call can be resumed", func() bool {
		return b.Silent.Load() != nil && time.Since(time.Unix(0, b.SilentSince.Load())) >= fakes.SilentUntilKill
	})
	i := slices.Index(c.MCPAddrs(), *b.Silent.Load())
	c.Nodes[i].Kill()
	return i
}

// walk asks for everything that needs no question back, several times, so that
// each kind of request reaches each node.
func walk(g *goclient.Session, t *testing.T) {
	t.Helper()
	g.Mu.Lock()
	g.Progress = 0
	g.Mu.Unlock()
	for n := range 4 {
		tools, err := g.ListTools(t.Context(), nil)
		if err != nil || len(tools.Tools) < 10 {
			t.Fatalf("listing tools: %v, %v", tools, err)
		}
		if text, err := g.Call(t.Context(), "get-sum", map[string]any{"a": n, "b": 40}); err != nil || !strings.Contains(text, fmt.Sprint(n+40)) {
			t.Errorf("the sum: %q, %v", text, err)
		}
		if _, err := g.Call(t.Context(), "trigger-long-running-operation", map[string]any{"duration": 0.2, "steps": 4}); err != nil {
			t.Errorf("a call with progress: %v", err)
		}
		read, err := g.ReadResource(t.Context(), &mcp.ReadResourceParams{URI: "demo://resource/dynamic/text/7"})
		if err != nil || len(read.Contents) != 1 || !strings.Contains(read.Contents[0].Text, "Resource 7") {
			t.Errorf("reading a resource: %v, %v", read, err)
		}
		prompt, err := g.GetPrompt(t.Context(), &mcp.GetPromptParams{Name: "args-prompt", Arguments: map[string]string{"city": "Paris"}})
		if err != nil || len(prompt.Messages) != 1 {
			t.Errorf("getting a prompt: %v, %v", prompt, err)
		}
		completed, err := g.Complete(t.Context(), &mcp.CompleteParams{
			Ref:      &mcp.CompleteReference{Type: "ref/prompt", Name: "completable-prompt"},
			Argument: mcp.CompleteParamsArgument{Name: "department", Value: "S"},
		})
		if err != nil || len(completed.Completion.Values) != 2 {
			t.Errorf("completing: %v, %v", completed, err)
		}
	}
	g.Mu.Lock()
	defer g.Mu.Unlock()
	if g.Progress < 16 {
		t.Errorf("%d progress notifications, want 16", g.Progress)
	}
}

// elicit is asked by the server in the midst of a call, on each node.
func elicit(g *goclient.Session, t *testing.T) {
	t.Helper()
	for range 3 {
		if text, err := g.Call(t.Context(), "trigger-elicitation-request", map[string]any{}); err != nil || !strings.Contains(text, "Ada") {
			t.Errorf("a call that asks: %q, %v", text, err)
		}
	}
}

// subscribe waits for an update of a resource.
func subscribe(g *goclient.Session, t *testing.T) {
	t.Helper()
	const uri = "demo://resource/dynamic/text/1"
	if err := g.Subscribe(t.Context(), &mcp.SubscribeParams{URI: uri}); err != nil {
		t.Fatal(err)
	}
	if _, err := g.Call(t.Context(), "toggle-subscriber-updates", map[string]any{}); err != nil {
		t.Fatal(err)
	}
	select {
	case got := <-g.Updated:
		if got != uri {
			t.Errorf("update of %s, want %s", got, uri)
		}
	case <-time.After(clustertest.Timeout):
		t.Error("no update of a resource that is subscribed to")
	}
	if err := g.Unsubscribe(t.Context(), &mcp.UnsubscribeParams{URI: uri}); err != nil {
		t.Error(err)
	}
	if _, err := g.Call(t.Context(), "toggle-subscriber-updates", map[string]any{}); err != nil {
		t.Error(err)
	}
}

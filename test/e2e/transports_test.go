package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// transportTo is how the official Go client reaches a server: by itself where it has the transport, with its own
// framing of stdio over TCP, and through mcpraft stdio over WebSocket.
func transportTo(c *clustertest.Cluster, t *testing.T, by, tcp, anyNode, server string) mcp.Transport {
	t.Helper()
	command := func(more ...string) mcp.Transport {
		cmd := exec.Command(procs.Binary, fixture.StdioArgs(c, server, more...)...)
		cmd.Env = clustertest.Environment(c.Dir)
		return &mcp.CommandTransport{Command: cmd}
	}
	switch by {
	case "streamable-http":
		return &mcp.StreamableClientTransport{Endpoint: anyNode + "/servers/" + server + "/mcp", HTTPClient: goclient.BearerClient(c.Token)}
	case "sse":
		return &mcp.SSEClientTransport{Endpoint: anyNode + "/servers/" + server + "/sse", HTTPClient: goclient.BearerClient(c.Token)}
	case "stdio":
		return command()
	case "websocket":
		return command("--via", "ws://"+c.Nodes[1].MCP)
	}
	nc, err := net.Dial("tcp", tcp)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(nc, "%s\n", pipe.Opening{ID: "0", Token: c.Token, Endpoint: "/servers/" + server + "/mcp"}.Message().Bytes())
	for b := []byte{0}; b[0] != '\n'; { // nothing behind the answer may be read
		if _, err := io.ReadFull(nc, b); err != nil {
			t.Fatal(err)
		}
	}
	return &mcp.IOTransport{Reader: nc, Writer: nc}
}

// A showcase is an official server of one era that does each thing which a transport has to carry.
type showcase struct {
	url     string
	waiting sync.Map // keys of calls that have not been cancelled
}

func startShowcase(t *testing.T, era string) *showcase {
	s, server := new(showcase), mcp.NewServer(&mcp.Implementation{Name: era, Version: "1"}, &mcp.ServerOptions{SupportedProtocolVersions: []string{era}})
	said := func(text string) (*mcp.CallToolResult, error) {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}}, nil
	}
	add := func(name string, h mcp.ToolHandler) {
		server.AddTool(&mcp.Tool{Name: name, InputSchema: json.RawMessage(`{"type":"object"}`)}, h)
	}
	echo := func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		return said(string(r.Params.Arguments))
	}
	add("echo", echo)
	add("progress", func(ctx context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		_ = r.Session.NotifyProgress(ctx, &mcp.ProgressNotificationParams{ProgressToken: r.Params.GetProgressToken(), Progress: 1})
		return said("done")
	})
	add("ask", func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		if answer, ok := r.Params.InputResponses["sure"].(*mcp.ElicitResult); ok {
			return said(answer.Action)
		}
		if declared := r.ClientCapabilities(); declared == nil || declared.Elicitation == nil {
			return said("nobody can be asked")
		}
		return &mcp.CallToolResult{InputRequests: mcp.InputRequestMap{"sure": &mcp.ElicitParams{
			Mode: "form", Message: "Sure?", RequestedSchema: json.RawMessage(`{"type":"object","properties":{"ok":{"type":"boolean"}}}`),
		}}}, nil
	})
	add("wait", func(ctx context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		s.waiting.Store(string(r.Params.Arguments), true)
		defer s.waiting.Delete(string(r.Params.Arguments))
		select {
		case <-ctx.Done():
		case <-t.Context().Done():
		}
		return said("late")
	})
	var grown atomic.Int64
	add("grow", func(context.Context, *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		add(fmt.Sprint("new-", grown.Add(1)), echo)
		return said("grown")
	})
	options := &mcp.StreamableHTTPOptions{Stateless: era == goclient.ModernEra, PropagateRequestCancellation: true}
	web := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, options))
	t.Cleanup(func() {
		web.CloseClientConnections()
		web.Close()
	})
	s.url = web.URL
	return s
}

// TestEveryTransportCarriesEverything is the table: each transport, each era of client and of server, each kind of
// message. Over HTTP and HTTP+SSE each request goes to the next node.
func TestEveryTransportCarriesEverything(t *testing.T) {
	t.Parallel()
	servers := map[string]*showcase{"old": startShowcase(t, goclient.LegacyEra), "new": startShowcase(t, goclient.ModernEra)}
	c, tcp := fixture.StartWithTransports(t, 3)
	for alias, s := range servers {
		c.Must("upstreams", "add", alias, s.url)
	}
	fixture.AwaitListed(c, 2)
	anyNode := fakes.StartBalancer(t, "", c.MCPAddrs()...).URL
	for _, by := range []string{"streamable-http", "stdio", "tcp", "websocket", "sse"} {
		for _, era := range []string{goclient.LegacyEra, goclient.ModernEra} {
			for alias, s := range servers {
				t.Run(by+"/"+era+"/"+alias, func(t *testing.T) {
					carriesEverything(t, transportTo(c, t, by, tcp[2], anyNode, alias), era, s, alias == "new")
				})
			}
			want, ok := map[string]string{"streamable-http": "replicated", "tcp": "memory@n3", "websocket": "memory@n2", "sse": "memory"}[by]
			if listed := c.Must("sessions", "ls", "--all"); ok && era == goclient.LegacyEra && !regexp.MustCompile(" "+by+" +"+want).MatchString(listed) {
				t.Errorf("no session of %s came by %s:\n%s", want, by, listed)
			}
		}
	}
	clustertest.Eventually(t, "sessions end with their connections", func() bool {
		var live adminapi.Page[adminapi.Session]
		c.RunJSON(&live, "sessions", "ls")
		return !slices.ContainsFunc(live.Items, func(s adminapi.Session) bool { return s.Endpoint != "" && s.Transport != "shared" })
	})
}

func carriesEverything(t *testing.T, transport mcp.Transport, era string, s *showcase, modernServer bool) {
	var progress, changes atomic.Int64
	client := mcp.NewClient(&mcp.Implementation{Name: "table", Version: "1"}, &mcp.ClientOptions{
		ElicitationHandler: func(context.Context, *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
			return &mcp.ElicitResult{Action: "accept", Content: map[string]any{"ok": true}}, nil
		},
		ProgressNotificationHandler: func(context.Context, *mcp.ProgressNotificationClientRequest) { progress.Add(1) },
		ToolListChangedHandler:      func(context.Context, *mcp.ToolListChangedRequest) { changes.Add(1) },
	})
	session, err := client.Connect(t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: era})
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	g := &goclient.Session{ClientSession: session}
	key := fmt.Sprintf(`{"key":%q}`, t.Name())
	call := func(ctx context.Context, tool string) (string, error) {
		return g.Call(ctx, tool, map[string]any{"key": t.Name()})
	}
	wants := func(tool, want string) {
		t.Helper()
		if said, err := call(t.Context(), tool); said != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", tool, said, err, want)
		}
	}
	wants("echo", key)
	wants("progress", "done")
	clustertest.Eventually(t, "progress is heard", func() bool { return progress.Load() == 1 })

	// A modern client opens a session at a legacy server.
	if modern := session.InitializeResult().ProtocolVersion == goclient.ModernEra; modern != (era == goclient.ModernEra && modernServer) {
		t.Errorf("the revision is %s", session.InitializeResult().ProtocolVersion)
	}
	wants("ask", "accept")

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := call(ctx, "wait")
		ended <- err
	}()
	runs := func() bool { _, ok := s.waiting.Load(key); return ok }
	clustertest.Eventually(t, "the call runs", runs)
	if cancel(); !errors.Is(<-ended, context.Canceled) {
		t.Error("the call was not cancelled")
	}
	clustertest.Eventually(t, "the server hears of the cancellation", func() bool { return !runs() })

	changes.Store(0)
	clustertest.Eventually(t, "a changed list is heard of", func() bool {
		wants("grow", "grown")
		return changes.Load() > 0
	})
}

// TestDevSaysHowToCallOverTCP runs the lines of its banner, and a WebSocket through the port that stays when nodes die.
func TestDevSaysHowToCallOverTCP(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	dev := procs.Start(t, "dev", home, "dev", "--nodes", "3", "--ephemeral")
	dev.Says("Over TCP", "exec 3>&-")
	_, lines, _ := strings.Cut(dev.Output.String(), "using only bash:\n")
	lines, _, _ = strings.Cut(lines, "\n\n")
	via := "ws" + strings.TrimPrefix(procs.FrontLine.FindStringSubmatch(dev.Output.String())[1], "http")
	for _, script := range []string{lines, fmt.Sprintf("echo '%s' | %s stdio --via %s", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"demo__add","arguments":{"a":2,"b":3},`+goclient.ModernParams+`}}`, procs.Binary, via)} {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", script)
		cmd.Dir, cmd.Env = home, clustertest.Environment(home)
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), `"structuredContent":{"sum":5}`) {
			t.Errorf("%s\n%s(%v)", script, out, err)
		}
	}
}

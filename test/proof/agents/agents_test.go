package agents

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakemodel"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

func TestMain(m *testing.M) { procs.Main(m) }

// frameworks are the headings of the examples.
var frameworks = []string{"OpenAI Agents", "LangChain", "Pydantic AI", "Google ADK", "Strands", "Spring AI"}

// A step is a call of the model, and a text that the model must read afterward.
type step struct{ tool, arguments, reads string }

var (
	// The server's own outcomes.
	anywhere = []step{
		{"reverse", `{"text":"tfarpcm"}`, "reversed: mcpraft"},
		{"export", `{}`, "the end of the export"},
		{"poem", `{}`, "the last line"},
		{"fail", `{}`, "the shop is closed"},
	}
	// The gateway's failures.
	failures = []step{
		{"limited", `{}`, "rate limit closed"},
		{"pay", `{}`, "the call may have been executed"},
	}
	searches = []step{
		{"find_tools", `{"query":"reverse"}`, "shop__reverse"},
		{"call_tool", `{"tool":"shop__reverse","tool_arguments":{"text":"tfarpcm"}}`, "reversed: mcpraft"},
	}
)

func TestModelReadsEveryOutcome(t *testing.T) {
	if os.Getenv("AGENTS_PYTHON") == "" {
		t.Skip("run make agents-proof")
	}
	direct := startShop(t)
	c, b, _ := fixture.StartAggregate(t, map[string]string{"shop": direct})
	c.Must("limits", "put", "closed", "--limit", "0", "--window", "1m", "--on", "shop__limited")
	for _, node := range c.MCPAddrs() {
		client := goclient.Raw{UpstreamPath: goclient.PathsOf("shop")[1], Token: c.Token, Era: goclient.ModernEra}
		clustertest.Eventually(t, "the rate limit", func() bool {
			return client.Must(t, node, "tools/call", client.ToolCall("limited", nil)).Error != nil
		})
	}
	for _, framework := range frameworks {
		t.Run(framework, func(t *testing.T) {
			command := example(t, framework)
			t.Run("direct", func(t *testing.T) { run(t, command, direct, "none", anywhere) })
			t.Run("gateway", func(t *testing.T) { run(t, command, b.URL+"/mcp", c.Token, append(failures, anywhere...)) })
			t.Run("search", func(t *testing.T) { run(t, command, b.URL+"/mcp/find", c.Token, searches) })
		})
	}
}

// startShop starts a server that responds with JSON, and returns its URL.
func startShop(t *testing.T) string {
	text := func(text string) *mcp.CallToolResult {
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}}
	}
	server := mcp.NewServer(&mcp.Implementation{Name: "shop", Version: "1"}, nil)
	type input struct {
		Text string `json:"text"`
	}
	mcp.AddTool(server, &mcp.Tool{Name: "reverse", Description: "Reverses a text."}, func(_ context.Context, _ *mcp.CallToolRequest, in input) (*mcp.CallToolResult, any, error) {
		reversed := ""
		for _, r := range in.Text {
			reversed = string(r) + reversed
		}
		return text("reversed: " + reversed), nil, nil
	})
	failed := text("the shop is closed")
	failed.IsError = true
	for name, result := range map[string]*mcp.CallToolResult{
		"export":  text(strings.Repeat("row ", 3<<17) + "the end of the export"), // 1.5 MiB
		"poem":    text("one\u2028two\u2029three\u0085the last line"),
		"fail":    failed,
		"limited": text("ran"),
		"pay":     text("paid"),
	} {
		mcp.AddTool(server, &mcp.Tool{Name: name, Description: "Runs " + name + "."}, func(ctx context.Context, _ *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, any, error) {
			goclient.Pause(ctx, 300*time.Millisecond) // so that most clients get an event stream from the gateway
			return new(*result), nil, nil
		})
	}
	handler := fakes.Handler(t, server, &mcp.StreamableHTTPOptions{Stateless: true, JSONResponse: true})
	shop := clustertest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if bytes.Contains(body, []byte(`"name":"pay"`)) {
			panic(http.ErrAbortHandler)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(shop.Close)
	return shop.URL + "/mcp"
}

// example returns the command that runs the program under a heading of the guide.
func example(t *testing.T, heading string) []string {
	_, section, found := strings.Cut(clustertest.ReadRepoFile(t, "docs/guides/agents.md"), "\n## "+heading+"\n")
	blocks := strings.SplitN(section, "```", 3)
	if !found || len(blocks) < 3 {
		t.Fatalf("docs/guides/agents.md has no example for %s", heading)
	}
	language, program, _ := strings.Cut(blocks[1], "\n")
	dir := t.TempDir()
	file := filepath.Join(dir, map[string]string{"python": "example.py", "java": "Agent.java"}[language])
	if err := os.WriteFile(file, []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	if language == "python" {
		return []string{os.Getenv("AGENTS_PYTHON"), file}
	}
	jars := filepath.Join(os.Getenv("SPRING_JARS"), "*")
	if out, err := exec.CommandContext(t.Context(), "javac", "-proc:none", "-cp", jars, "-d", dir, file).CombinedOutput(); err != nil {
		t.Fatalf("cannot compile the example: %v\n%s", err, out)
	}
	return []string{"java", "-XX:TieredStopAtLevel=1", "-cp", dir + string(os.PathListSeparator) + jars, "example.Agent"}
}

// run runs an example with a model that makes the calls of steps.
func run(t *testing.T, command []string, url, token string, steps []step) {
	var conversation atomic.Pointer[string] // the model's last request
	conversation.Store(new(""))
	model := &fakemodel.Model{Observe: func(body []byte) { conversation.Store(new(string(body))) }}
	for _, s := range steps {
		model.Calls = append(model.Calls, fakemodel.Call{Tool: s.tool, Args: s.arguments})
	}
	provider := clustertest.NewServer(model)
	defer provider.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(clustertest.Environment(t.TempDir()), "MCPRAFT_URL="+url, "MCPRAFT_TOKEN="+token,
		"OPENAI_BASE_URL="+provider.URL, "OPENAI_API_KEY=none", "OPENAI_AGENTS_DISABLE_TRACING=1",
		"SPRING_AI_OPENAI_BASE_URL="+provider.URL, "SPRING_AI_OPENAI_API_KEY=none",
		"GOOGLE_GEMINI_BASE_URL="+provider.URL, "GOOGLE_API_KEY=none")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "Done.") {
		t.Fatalf("the agent did not finish: %v\n%.6000s", err, clustertest.LastLines(string(out), 30))
	}
	for _, s := range steps {
		if !strings.Contains(*conversation.Load(), s.reads) {
			t.Errorf("after %s, the model did not read %q", s.tool, s.reads)
		}
	}
	if t.Failed() {
		t.Logf("the model's last request:\n%.6000s", strings.ReplaceAll(*conversation.Load(), "row ", ""))
	}
}

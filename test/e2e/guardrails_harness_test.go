package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/notation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A guardedCluster has an upstream of each era, with the same tools and guardrails.
type guardedCluster struct {
	*Cluster
	agent string // the clients' token; the administrator approves their calls

	paused sync.RWMutex // locked to delay the tools

	mu   sync.Mutex
	runs map[string]int // executions at the upstreams, by the argument "key"
}

// guardedUpstreams maps the alias of each upstream to its protocol version.
var guardedUpstreams = map[string]string{"legacy": legacyEra, "modern": modernEra}

// shortHold makes a node return a pending approval to the client almost at once. Tests that decide
// during the hold use longHold instead, so that no test depends on the speed of the machine.
const (
	shortHold = "mcp.approval_hold=100ms"
	longHold  = "mcp.approval_hold=45s"
)

func startGuarded(t *testing.T, nodes int, settings ...string) *guardedCluster {
	t.Helper()
	c := &guardedCluster{Cluster: NewCluster(t, "e2e", nodes), runs: make(map[string]int)}
	c.start(settings...)
	return c
}

// start starts the nodes and adds the upstreams and guardrails.
func (c *guardedCluster) start(settings ...string) {
	c.t.Helper()
	c.settings = settings
	c.StartAll()
	for alias, era := range guardedUpstreams {
		c.must("upstreams", "add", alias, c.serve(era))
	}
	c.agent = c.must("token", "create", "agent")
	on := func(tool string) []string { return []string{"tool/legacy/" + tool, "tool/modern/" + tool} }
	c.putGuardrails(map[string]record.Guardrail{
		"refunds":  {On: on("refund"), Action: record.ActionApprove},
		"urgent":   {On: on("urgent"), Action: record.ActionApprove, DecideWithin: notation.Duration(time.Second)},
		"deletes":  {On: on("delete"), Action: record.ActionApprove, By: record.BySelf},
		"emails":   {On: on("contact"), Action: record.ActionRedact, Detect: []string{"email"}},
		"size":     {On: on("logs*"), Action: record.ActionTruncate, MaxSize: 1 << 10},
		"no-drops": {On: on("drop"), Action: record.ActionBlock},
		"no-leaks": {On: on("leak"), Action: record.ActionBlock, Detect: []string{"email"}},
		"outside":  {On: on("browse"), Taint: "untrusted"},
		"no-send":  {On: on("send"), Action: record.ActionBlock, When: "'untrusted' in caller.taints"},
	})
	c.Listed(len(guardedUpstreams))
}

// putGuardrails creates guardrails and waits until all nodes have applied them.
func (c *Cluster) putGuardrails(guardrails map[string]record.Guardrail) {
	c.t.Helper()
	eventually(c.t, "a cluster version with guardrails", func() bool { return c.Status(c.Leader()).ClusterVersion >= record.GuardrailKind.Since })
	for name, g := range guardrails {
		if _, _, err := c.Client().PutObject(c.t.Context(), record.GuardrailKind, name, &g, adminapi.WriteOptions{}); err != nil {
			c.t.Fatalf("cannot create the guardrail %s: %v", name, err)
		}
	}
	var all []int
	for i := range c.nodes {
		all = append(all, i)
	}
	c.SameDigest(all...)
}

// contactSchema accepts contactEmail. The marker that replaces it violates all three constraints.
const (
	contactEmail  = "ada@example.com"
	contactSchema = `{"type":"object","required":["email"],"properties":{"email":{"type":"string","format":"email","pattern":"^[a-z]+@[a-z.]+$","maxLength":15}}}`
	logsSchema    = `{"type":"object","required":["text"],"properties":{"text":{"type":"string"}}}`
)

// serve starts an upstream that counts its executions, and returns its URL.
func (c *guardedCluster) serve(era string) string {
	server := mcp.NewServer(&mcp.Implementation{Name: era, Version: "1"}, &mcp.ServerOptions{SupportedProtocolVersions: []string{era}})
	add := func(name, text, schema string, structured any) {
		tool := &mcp.Tool{Name: name, InputSchema: json.RawMessage(`{"type":"object"}`)}
		if schema != "" {
			tool.OutputSchema = json.RawMessage(schema)
		}
		server.AddTool(tool, func(_ context.Context, r *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
			var arguments struct{ Key string }
			err := json.Unmarshal(r.Params.Arguments, &arguments)
			c.paused.RLock()
			defer c.paused.RUnlock()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.runs[arguments.Key]++
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}, StructuredContent: structured}, err
		})
	}
	for _, name := range []string{"refund", "urgent", "delete", "drop", "browse", "send"} {
		add(name, "done", "", nil)
	}
	logs := strings.Repeat("a line of the log\n", 500)
	add("leak", contactEmail, "", nil)
	add("contact", "write to "+contactEmail, contactSchema, map[string]any{"email": contactEmail})
	add("logs", logs, "", nil)
	add("logs_summary", logs, logsSchema, map[string]any{"text": "500 lines"})
	add("logs_structured", logs, logsSchema, map[string]any{"text": logs})
	web := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: era == modernEra}))
	c.t.Cleanup(func() {
		for _, n := range c.nodes {
			n.Kill() // or it would reopen its streams, and Close would wait for them
		}
		web.Close()
	})
	return web.URL
}

func (c *guardedCluster) url(node int, alias string) string {
	return "http://" + c.nodes[node].mcp + "/servers/" + alias + "/mcp"
}

func (c *guardedCluster) wantRuns(t *testing.T, want int) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := c.runs[t.Name()]; got != want {
		t.Errorf("the upstream ran %d calls, want %d", got, want)
	}
}

// keyOf returns arguments that identify the calls of a test, at the upstream and in approvals.
func keyOf(t *testing.T) map[string]any { return map[string]any{"key": t.Name()} }

// A toolOutcome is the result of a tool call, as a client reports it.
type toolOutcome struct {
	Text              string
	IsError           bool
	StructuredContent any
	Error             string // the client raised an error instead of returning a result
}

// wantResult checks for a successful result that contains all phrases.
func (o toolOutcome) wantResult(t *testing.T, phrases ...string) {
	t.Helper()
	o.want(t, false, phrases)
}

// wantToolError checks for a result with isError that contains all phrases.
func (o toolOutcome) wantToolError(t *testing.T, phrases ...string) {
	t.Helper()
	o.want(t, true, phrases)
}

func (o toolOutcome) want(t *testing.T, isError bool, phrases []string) {
	t.Helper()
	for _, phrase := range phrases {
		if o.Error != "" || o.IsError != isError || !strings.Contains(o.Text, phrase) {
			t.Fatalf("the call returned %+v, want %q with isError %t", o, phrase, isError)
		}
	}
}

// A toolCaller calls a tool through a connected client. Only a Go client can make concurrent calls.
type toolCaller func(tool string, arguments map[string]any) toolOutcome

// start begins a call. The returned function waits for its outcome.
func (call toolCaller) start(t *testing.T, tool string, arguments map[string]any) func() toolOutcome {
	done := make(chan toolOutcome, 1)
	go func() { done <- call(tool, arguments) }()
	return func() (o toolOutcome) {
		t.Helper()
		select {
		case o = <-done:
		case <-time.After(patience):
			t.Fatalf("the call of %s did not return", tool)
		}
		return o
	}
}

// A connector connects an official client, which lists the tools and keeps its default timeouts. A
// modern client falls back to the legacy era at a legacy upstream. A script has only one connection
// at a time.
type connector func(t *testing.T, url, token string) toolCaller

// goConnector returns a connector for the Go SDK. It responds to elicitations as test/peers/calls.mjs
// does.
func goConnector(era string) connector {
	confirm := func(_ context.Context, r *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
		if strings.Contains(r.Params.Message, "declined") {
			return &mcp.ElicitResult{Action: "decline"}, nil
		}
		return &mcp.ElicitResult{Action: "accept", Content: map[string]any{"allow": true}}, nil
	}
	return func(t *testing.T, url, token string) toolCaller {
		t.Helper()
		client := mcp.NewClient(&mcp.Implementation{Name: "go", Version: "1"}, &mcp.ClientOptions{ElicitationHandler: confirm})
		transport := &mcp.StreamableClientTransport{Endpoint: url, HTTPClient: bearerClient(token)}
		session, err := client.Connect(t.Context(), transport, &mcp.ClientSessionOptions{ProtocolVersion: era})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = session.Close() })
		if _, err := session.ListTools(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		if got := session.InitializeResult().ProtocolVersion; got != era && !strings.Contains(url, "/legacy/") {
			t.Fatalf("the client negotiated %s, want %s", got, era)
		}
		return func(tool string, arguments map[string]any) toolOutcome {
			result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: tool, Arguments: arguments})
			if err != nil {
				return toolOutcome{Error: err.Error()}
			}
			o := toolOutcome{IsError: result.IsError, StructuredContent: result.StructuredContent}
			for _, content := range result.Content {
				o.Text += content.(*mcp.TextContent).Text
			}
			return o
		}
	}
}

// scriptConnector starts test/peers/calls.mjs or test/python/client.py.
func scriptConnector(t *testing.T, interpreter string, args ...string) connector {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), interpreter, args...)
	cmd.Env, cmd.Stderr = environment(t.TempDir()), t.Output()
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context has killed it
	outcomes := json.NewDecoder(stdout)
	exchange := func(command pythonCommand) (o toolOutcome) {
		_ = json.NewEncoder(stdin).Encode(command) // if the script has exited, Decode fails
		if err := outcomes.Decode(&o); err != nil {
			o.Error = fmt.Sprint("cannot read the script's output: ", err)
		}
		return o
	}
	return func(t *testing.T, url, token string) toolCaller {
		t.Helper()
		exchange(pythonCommand{URL: url, Token: token}).wantResult(t, "connected")
		return func(tool string, arguments map[string]any) toolOutcome {
			return exchange(pythonCommand{Tool: tool, Arguments: arguments})
		}
	}
}

// forOfficialClients runs f in parallel for the Go and TypeScript clients of both eras.
func forOfficialClients(t *testing.T, f func(*testing.T, connector)) {
	for _, era := range []string{legacyEra, modernEra} {
		t.Run("go-"+era, func(t *testing.T) {
			t.Parallel()
			f(t, goConnector(era))
		})
	}
	for _, sdk := range sdks {
		t.Run("typescript-"+sdk, func(t *testing.T) {
			t.Parallel()
			f(t, scriptConnector(t, nodeBinary(t), peerFile(t, "calls.mjs"), sdk))
		})
	}
}

// forPythonClients runs f for the Python SDK's clients of both eras.
func forPythonClients(t *testing.T, f func(*testing.T, connector)) {
	for _, library := range []string{"sdk1", "sdk2-legacy", "sdk2-auto"} {
		t.Run(library, func(t *testing.T) {
			f(t, scriptConnector(t, python(t, library), "-B", pythonFile(t, "client.py"), library))
		})
	}
}

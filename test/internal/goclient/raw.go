package goclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
)

// An UpstreamPath is a path at which clients reach an upstream, and the prefix of its tool names there.
type UpstreamPath struct{ Path, Prefix string }

// PathsOf returns the upstream's own endpoint and the aggregate endpoint.
func PathsOf[Name ~string](upstream Name) []UpstreamPath {
	return []UpstreamPath{{"/servers/" + string(upstream) + "/mcp", ""}, {"/mcp", string(upstream) + "__"}}
}

// An Object is a JSON object.
type Object = map[string]any

// A Raw sends single JSON-RPC requests to chosen nodes and never retries. It declares
// elicitation.
type Raw struct {
	UpstreamPath
	Token, Era string
	Tasks      bool              // declare the task API of the era
	Transport  http.RoundTripper // if nil, each request has a new connection
	Session    string
	lastID     atomic.Int64
}

// ToolCall returns the parameters of tools/call.
func (c *Raw) ToolCall(tool string, arguments Object) Object {
	return Object{"name": c.Prefix + tool, "arguments": arguments}
}

// Initialize opens the session of a legacy client.
func (c *Raw) Initialize(t *testing.T, node string) {
	t.Helper()
	capabilities := Object{"elicitation": Object{}}
	if c.Tasks {
		capabilities["tasks"] = Object{}
	}
	params := Object{"protocolVersion": c.Era, "capabilities": capabilities, "clientInfo": Object{"name": "raw", "version": "1"}}
	if r, err := c.Send(t.Context(), node, "initialize", params); err != nil || c.Session == "" {
		t.Fatalf("initialize returned %v, %v", r, err)
	}
	if r, err := c.Send(t.Context(), node, "notifications/initialized", nil); err != nil || r.HTTP != http.StatusAccepted {
		t.Fatalf("notifications/initialized returned %v, %v", r, err)
	}
}

// Send sends a message to the node at an address. An error means that no response arrived.
func (c *Raw) Send(ctx context.Context, node, method string, params Object) (r RawResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, clustertest.Timeout)
	defer cancel()
	header := http.Header{
		"Authorization": {"Bearer " + c.Token}, "Mcp-Protocol-Version": {c.Era},
		"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
	}
	all := Object{}
	maps.Copy(all, params)
	if c.Era == ModernEra {
		capabilities := Object{"elicitation": Object{}}
		if c.Tasks {
			capabilities["extensions"] = Object{"io.modelcontextprotocol/tasks": Object{}}
		}
		all["_meta"] = Object{"io.modelcontextprotocol/protocolVersion": c.Era, "io.modelcontextprotocol/clientCapabilities": capabilities}
		header.Set("Mcp-Method", method)
		header.Set("Mcp-Name", fmt.Sprint(cmp.Or(params["name"], params["taskId"])))
	} else if c.Session != "" {
		header.Set("Mcp-Session-Id", c.Session)
	}
	message := Object{"jsonrpc": "2.0", "method": method, "params": all}
	if !strings.HasPrefix(method, "notifications/") {
		message["id"] = c.lastID.Add(1)
	}
	body, _ := json.Marshal(message)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+node+c.Path, bytes.NewReader(body))
	if err != nil {
		return r, err
	}
	request.Header = header
	response, err := cmp.Or(c.Transport, http.RoundTripper(Direct)).RoundTrip(request)
	if err != nil {
		return r, err
	}
	defer response.Body.Close()
	if r.HTTP = response.StatusCode; method == "initialize" {
		c.Session = response.Header.Get("Mcp-Session-Id")
	}
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		if r.Body, err = io.ReadAll(response.Body); err != nil || len(r.Body) == 0 {
			return r, err
		}
		r.Body = Unwrapped(r.Body)
		return r, json.Unmarshal(r.Body, &r)
	}
	for events := sse.NewReader(response.Body, 1<<20); ; {
		event, err := events.Next()
		if err != nil {
			return r, fmt.Errorf("the stream ended without a response: %w", err)
		}
		var m struct{ Method string }
		if json.Unmarshal(event.Data, &m) == nil && m.Method == "" {
			r.Body = Unwrapped(bytes.Clone(event.Data))
			return r, json.Unmarshal(r.Body, &r)
		}
	}
}

// Must is like Send, but reports an error if no response arrives.
func (c *Raw) Must(t *testing.T, node, method string, params Object) RawResponse {
	t.Helper()
	r, err := c.Send(t.Context(), node, method, params)
	if err != nil {
		t.Errorf("%s %v: %v", method, params, err)
	}
	return r
}

// A RawResponse is a JSON-RPC response with the fields of results and of tasks in both APIs.
type RawResponse struct {
	Result rawResult
	Error  *rawError
	HTTP   int // status
	Body   []byte
}

func (r RawResponse) String() string { return fmt.Sprintf("HTTP %d %s", r.HTTP, r.Body) }

type rawResult struct {
	ResultType, RequestState, TaskID, Status string
	InputRequests                            map[string]json.RawMessage
	Content                                  []struct{ Text string }
	IsError                                  bool
	Task, Result                             *rawResult
	Error                                    *rawError
}

// Has reports whether r is a successful tool result that contains text.
func (r *rawResult) Has(text string) bool {
	return r != nil && !r.IsError && len(r.Content) > 0 && strings.Contains(r.Content[0].Text, text)
}

// Ended reports whether r is a task in a final state.
func (r *rawResult) Ended() bool {
	return r.Status == "completed" || r.Status == "failed" || r.Status == "cancelled"
}

type rawError struct {
	Code    int
	Message string
	Data    struct {
		Gateway struct {
			Reason    string
			Retryable bool
		}
	}
}

// NodeLost reports whether e says that a node failed and that the tool may have run.
func (e *rawError) NodeLost() bool {
	return e != nil && e.Data.Gateway.Reason == "node_lost" && !e.Data.Gateway.Retryable && strings.Contains(e.Message, "may have")
}

// Accepting returns the parameters of a retry that accepts every request in r with a name.
func Accepting(params Object, r rawResult, name string) Object {
	responses := Object{}
	for key := range r.InputRequests {
		responses[key] = Object{"action": "accept", "content": Object{"name": name, "ok": true}}
	}
	retry := Object{"inputResponses": responses, "requestState": r.RequestState}
	maps.Copy(retry, params)
	return retry
}

// Complete gives a modern call the input that it requests, and returns its result or its ended task.
func (c *Raw) Complete(t *testing.T, node string, params Object, began rawResult) (r RawResponse) {
	if began.TaskID == "" {
		return c.Must(t, node, "tools/call", Accepting(params, began, "Ada"))
	}
	task := Object{"taskId": began.TaskID}
	clustertest.Eventually(t, "the end of the task", func() bool {
		if r = c.Must(t, node, "tasks/get", task); len(r.Result.InputRequests) > 0 {
			c.Must(t, node, "tasks/update", Accepting(task, r.Result, "Ada"))
		}
		return r.Result.Ended()
	})
	return r
}

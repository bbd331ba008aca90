package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/internal/sse"
	"github.com/mcpraft/mcpraft/test/internal/fakeserver"
)

// needProtocolProof skips a slow test unless `make protocol-proof` runs it.
func needProtocolProof(t *testing.T) {
	t.Helper()
	if os.Getenv("PROTOCOL_PROOF") == "" {
		t.Skip("PROTOCOL_PROOF is not set: run make protocol-proof")
	}
}

func startFake(t *testing.T, mode fakeserver.Mode) (*fakeserver.Server, string) {
	t.Helper()
	fake := fakeserver.New(t.Context(), mode)
	server := httptest.NewServer(fake)
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	return fake, server.URL + "/mcp"
}

// A fakeCluster is three nodes with one fake upstream per mode. The mode is the upstream's name.
type fakeCluster struct {
	*Cluster
	fakes map[fakeserver.Mode]*fakeserver.Server
	jobs  int // created so far
}

func startFakeCluster(t *testing.T, settings ...string) *fakeCluster {
	t.Helper()
	c := &fakeCluster{Cluster: NewCluster(t, "e2e", 3), fakes: map[fakeserver.Mode]*fakeserver.Server{}}
	c.settings = append([]string{fmt.Sprint("mcp.tasks.promote_after=", fakeserver.Slow/2)}, settings...)
	c.StartAll()
	c.awaitClusterVersion(fsm.MaxVersion)
	for _, mode := range fakeserver.Modes {
		var url string
		c.fakes[mode], url = startFake(t, mode)
		c.must("upstreams", "add", string(mode), url)
	}
	c.Listed(len(c.fakes))
	return c
}

// wantOneStart checks that the call with a key started exactly once at the upstream.
func (c *fakeCluster) wantOneStart(mode fakeserver.Mode, key string) {
	c.t.Helper()
	if record := c.fakes[mode].Record(key); record.Starts != 1 {
		c.t.Errorf("%s: the upstream recorded %+v, want one start", key, record)
	}
}

// An upstreamPath is a path at which clients reach an upstream, and the prefix of its tool names there.
type upstreamPath struct{ path, prefix string }

func pathsOf[Name ~string](upstream Name) []upstreamPath {
	return []upstreamPath{{"/servers/" + string(upstream) + "/mcp", ""}, {"/mcp", string(upstream) + "__"}}
}

type jsonObject = map[string]any

// A rawClient sends single JSON-RPC requests to chosen nodes and never retries. It declares
// elicitation.
type rawClient struct {
	upstreamPath
	token, era string
	tasks      bool              // declare the task API of the era
	transport  http.RoundTripper // if nil, each request has a new connection
	session    string
	lastID     atomic.Int64
}

// A rawResponse is a JSON-RPC response with the fields of results and of tasks in both APIs.
type rawResponse struct {
	Result rawResult
	Error  *rawError
	HTTP   int // status
	body   []byte
}

type rawResult struct {
	ResultType, RequestState, TaskID, Status string
	InputRequests                            map[string]json.RawMessage
	Content                                  []struct{ Text string }
	IsError                                  bool
	Task, Result                             *rawResult
	Error                                    *rawError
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

func (r rawResponse) String() string { return fmt.Sprintf("HTTP %d %s", r.HTTP, r.body) }

// has reports whether r is a successful tool result that contains text.
func (r *rawResult) has(text string) bool {
	return r != nil && !r.IsError && len(r.Content) > 0 && strings.Contains(r.Content[0].Text, text)
}

// ended reports whether r is a task in a final state.
func (r *rawResult) ended() bool {
	return r.Status == "completed" || r.Status == "failed" || r.Status == "cancelled"
}

// nodeLost reports whether e says that a node failed and that the tool may have run.
func (e *rawError) nodeLost() bool {
	return e != nil && e.Data.Gateway.Reason == "node_lost" && !e.Data.Gateway.Retryable && strings.Contains(e.Message, "may have")
}

// toolCall returns the parameters of tools/call.
func (c *rawClient) toolCall(tool string, arguments jsonObject) jsonObject {
	return jsonObject{"name": c.prefix + tool, "arguments": arguments}
}

// accepting returns the parameters of a retry that accepts every request in r with a name.
func accepting(params jsonObject, r rawResult, name string) jsonObject {
	responses := jsonObject{}
	for key := range r.InputRequests {
		responses[key] = jsonObject{"action": "accept", "content": jsonObject{"name": name, "ok": true}}
	}
	retry := jsonObject{"inputResponses": responses, "requestState": r.RequestState}
	maps.Copy(retry, params)
	return retry
}

// initialize opens the session of a legacy client.
func (c *rawClient) initialize(t *testing.T, node string) {
	t.Helper()
	capabilities := jsonObject{"elicitation": jsonObject{}}
	if c.tasks {
		capabilities["tasks"] = jsonObject{}
	}
	params := jsonObject{"protocolVersion": c.era, "capabilities": capabilities, "clientInfo": jsonObject{"name": "raw", "version": "1"}}
	if r, err := c.send(t.Context(), node, "initialize", params); err != nil || c.session == "" {
		t.Fatalf("initialize returned %v, %v", r, err)
	}
	if r, err := c.send(t.Context(), node, "notifications/initialized", nil); err != nil || r.HTTP != http.StatusAccepted {
		t.Fatalf("notifications/initialized returned %v, %v", r, err)
	}
}

// send sends a message to the node at an address. An error means that no response arrived.
func (c *rawClient) send(ctx context.Context, node, method string, params jsonObject) (r rawResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	header := http.Header{
		"Authorization": {"Bearer " + c.token}, "Mcp-Protocol-Version": {c.era},
		"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
	}
	all := jsonObject{}
	maps.Copy(all, params)
	if c.era == modernEra {
		capabilities := jsonObject{"elicitation": jsonObject{}}
		if c.tasks {
			capabilities["extensions"] = jsonObject{"io.modelcontextprotocol/tasks": jsonObject{}}
		}
		all["_meta"] = jsonObject{"io.modelcontextprotocol/protocolVersion": c.era, "io.modelcontextprotocol/clientCapabilities": capabilities}
		header.Set("Mcp-Method", method)
		header.Set("Mcp-Name", fmt.Sprint(cmp.Or(params["name"], params["taskId"])))
	} else if c.session != "" {
		header.Set("Mcp-Session-Id", c.session)
	}
	message := jsonObject{"jsonrpc": "2.0", "method": method, "params": all}
	if !strings.HasPrefix(method, "notifications/") {
		message["id"] = c.lastID.Add(1)
	}
	body, _ := json.Marshal(message)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+node+c.path, bytes.NewReader(body))
	if err != nil {
		return r, err
	}
	request.Header = header
	response, err := cmp.Or(c.transport, http.RoundTripper(direct)).RoundTrip(request)
	if err != nil {
		return r, err
	}
	defer response.Body.Close()
	if r.HTTP = response.StatusCode; method == "initialize" {
		c.session = response.Header.Get("Mcp-Session-Id")
	}
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		if r.body, err = io.ReadAll(response.Body); err != nil || len(r.body) == 0 {
			return r, err
		}
		return r, json.Unmarshal(r.body, &r)
	}
	for events := sse.NewReader(response.Body, 1<<20); ; {
		event, err := events.Next()
		if err != nil {
			return r, fmt.Errorf("the stream ended without a response: %w", err)
		}
		var m struct{ Method string }
		if json.Unmarshal(event.Data, &m) == nil && m.Method == "" {
			r.body = bytes.Clone(event.Data)
			return r, json.Unmarshal(r.body, &r)
		}
	}
}

// must is like send, but reports an error if no response arrives.
func (c *rawClient) must(t *testing.T, node, method string, params jsonObject) rawResponse {
	t.Helper()
	r, err := c.send(t.Context(), node, method, params)
	if err != nil {
		t.Errorf("%s %v: %v", method, params, err)
	}
	return r
}

// pause waits for d, and reports whether ctx is still active.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

package upstream_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// runtimeNode returns a new node for a modern server at url.
func runtimeNode(t *testing.T, url string) *upstream.Upstreams {
	u := upstream.NewTest(upstream.TestConfig{AllowPrivate: true, Lookup: func(string) (record.Upstream, error) {
		return record.Upstream{Alias: "kid", Transport: record.TransportHTTP, URL: url}, nil
	}})
	done := make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() { defer close(done); _ = u.Run(t.Context()) }()
	return u
}

// startRuntime starts a server whose tool "session" returns the runtime session, and whose tool "busy" is rejected.
func startRuntime(t *testing.T) (url string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		m, _ := mcp.Parse(body, mcp.FromUpstream)
		reply := mcp.Answer(m.ID(), fmt.Appendf(nil, `{"resultType":"complete","supportedVersions":["2026-07-28"],"capabilities":{},"tools":[],"pid":%q}`, r.Header.Get("X-Amzn-Bedrock-AgentCore-Runtime-Session-Id")))
		w.Header().Set("Content-Type", "application/json")
		if r.Header.Get(mcp.HeaderName) == "busy" {
			w.WriteHeader(http.StatusConflict)
			reply = mcp.Failed(m.ID(), &mcp.Error{Code: -32005, Message: "Session operation in progress, please retry"})
		}
		_, _ = w.Write(reply.Bytes())
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestAUserHasOneRuntimeSessionThroughAllNodes(t *testing.T) {
	url := startRuntime(t)
	ann, bob := callerNamed("ann"), callerNamed("bob")
	ann.Modern, bob.Modern = true, true
	n1, n2 := runtimeNode(t, url+"/runtimes/arn/invocations"), runtimeNode(t, url+"/runtimes/arn/invocations")
	if id := pidOf(t, n1, ann); len(id) < 35 || id != pidOf(t, n2, ann) || id == pidOf(t, n1, bob) {
		t.Errorf("ann has the sessions %s and %s, and bob %s", id, pidOf(t, n2, ann), pidOf(t, n1, bob))
	}
	if id := pidOf(t, runtimeNode(t, url+"/mcp"), ann); id != `""` {
		t.Errorf("another server received the session %s", id)
	}
}

func TestARuntimeSessionThatIsStartingIsRetryable(t *testing.T) {
	u := runtimeNode(t, startRuntime(t)+"/runtimes/arn/invocations")
	call := mcp.Request(mcp.NumberID(1), mcp.ToolsCall, []byte(`{"name":"busy"}`))
	reply, err := u.Call(t.Context(), "kid", upstream.Caller{Modern: true}, call, awaiting(t.Context(), nil))
	if err != nil || string(mcp.Field(reply.Err().Data, "gateway", "retryable")) != "true" {
		t.Errorf("got %v, %v", reply, err)
	}
}

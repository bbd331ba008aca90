package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// startCall sends a call without waiting for its response.
func (c *guardedClient) startCall(id int64, tool, arguments string) (cancel func()) {
	call := mcp.Request(mcp.NumberID(id), mcp.ToolsCall, fmt.Appendf(nil, `{"name":%q,"arguments":%s}`, c.name(tool), arguments))
	c.write(call, call.Bytes())
	return func() {
		m := mcp.Notification(mcp.Cancelled, fmt.Appendf(nil, `{"requestId":%d}`, id))
		c.write(m, m.Bytes())
	}
}

func TestCallThatIsCanceledDuringItsCheckNeverStartsButCounts(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	checking := make(chan struct{})
	n.guardrail("slow", `{"on":["crm__send"],"webhook":"`+serveHungCheck(t, checking)+`","in":"arguments","timeout":"30s","on_error":"allow"}`)
	n.propose(&fsm.PutLimit{Limit: record.Limit{Name: "one", Window: 3_600_000, Limit: 1, Algorithm: record.TokenBucket}})
	n.must(nil, adminapi.Info{}, n.server.limits.Load(t.Context()))
	c := n.open(overWebSocket, n.token("ann"), nil)
	cancel := c.startCall(-1, "send", `{}`)
	<-checking
	cancel()
	n.eventually("the call has ended", func() bool {
		running, _ := n.server.capacity.Requests.Counts()
		return running == 0
	})
	if got := c.call("refund", `{}`); !strings.Contains(got, "rate limit one") {
		t.Errorf("the next call: %s", got)
	}
	n.expectCalls(`"send"`, 0)
}

func TestCallNeverStartsIfItsSessionEndsDuringItsCheck(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	checking := make(chan struct{})
	n.guardrail("slow", `{"on":["crm__send"],"webhook":"`+serveHungCheck(t, checking)+`","in":"arguments","timeout":"30s","on_error":"allow"}`)
	n.open(overWebSocket, n.token("ann"), nil).startCall(-1, "send", `{}`)
	<-checking
	sessions, _, err := n.admin.Sessions(t.Context(), &adminapi.SessionsRequest{})
	if err != nil || len(sessions.Items) != 1 {
		t.Fatalf("got %v, %v", sessions, err)
	}
	n.must(n.admin.KillSession(t.Context(), &adminapi.KillSessionRequest{ID: sessions.Items[0].ID}))
	n.eventually("the call has ended", func() bool {
		running, _ := n.server.capacity.Requests.Counts()
		return running == 0
	})
	n.expectCalls(`"send"`, 0)
}

func TestCanceledMemberOfABatchNeverStarts(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	n.guardrail("slow", `{"on":["crm__send"],"webhook":"`+serveHungCheck(t, make(chan struct{}, 20))+`","in":"arguments","timeout":"30s","on_error":"allow"}`)
	c := n.open(matrixCell{transport: "http", endpoint: "/mcp", version: mcp.V20250326}, n.token("ann"), nil)
	var calls, cancellations string
	for i := range 20 { // more than run at once
		calls += fmt.Sprintf(`{"jsonrpc":"2.0","id":"c%d","method":"tools/call","params":{"name":"crm__send"}},`, i)
		cancellations += fmt.Sprintf(`{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":"c%d"}},`, i)
	}
	ping := mcp.Request("99", mcp.Ping, nil)
	c.write(ping, fmt.Appendf(nil, "[%s%s%s]", calls, cancellations, ping.Bytes()))
	expectText(t, c.await(func(m *mcp.Message) bool { return m.Method() == "" }), `"id":99`)
	n.expectCalls(`"send"`, 0)
}

// serveHungCheck returns the URL of a webhook that reports each request and never responds.
func serveHungCheck(t *testing.T, checking chan<- struct{}) string {
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		checking <- struct{}{}
		<-r.Context().Done()
	}))
	t.Cleanup(hook.Close)
	return hook.URL
}

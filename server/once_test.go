package server

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const repeatMark = `"io.github.mcpraft/repeat"`

func startOnceNode(t *testing.T, modern bool) *guardedNode {
	t.Parallel()
	n := startGuardedNode(t, modern, time.Millisecond)
	n.eventually("the cluster is upgraded", func() bool { return n.server.node.ClusterVersion() == fsm.MaxVersion })
	n.guardrail("once", `{"on":["*"],"action":"once"}`)
	return n
}

func (n *guardedNode) awaitArrival(text string) {
	n.eventually("the call runs", func() bool { return len(n.upstream.containing(text)) > 0 })
}

func (n *guardedNode) awaitInspections(count int) {
	n.eventually("the calls are inspected", func() bool {
		return strings.Contains(n.metrics(n.t), fmt.Sprintf(`{decision="once",guardrail="once"} %d`, count))
	})
}

func TestOnceRecognizesRepeatsOnEveryRoute(t *testing.T) {
	n := startOnceNode(t, false)
	ann := n.token("ann")
	c := n.open(modernOverHTTP, ann, nil)
	if got := c.call("get", `{"a":10,"b":"x"}`); strings.Contains(got, repeatMark) {
		t.Errorf("the first call is marked: %s", got)
	}
	for _, endpoint := range []string{"/mcp", "/mcp/find", "/servers/crm/mcp", "/servers/desk/mcp"} {
		for _, version := range []mcp.Version{mcp.V20251125, mcp.V20260728} {
			other := n.open(matrixCell{transport: "http", endpoint: endpoint, version: version}, ann, nil)
			expectText(t, other.call("get", `{"b":"\u0078", "a":10.0}`), `"ran`, repeatMark, "did not run again")
		}
	}
	n.expectCalls(`"a":10`, 1)
	for _, token := range []string{ann, ann, n.token("bob"), n.delegatedToken("eve")} {
		n.open(modernOverHTTP, token, nil).call("refund", `{"id":9007199254740992}`)
	}
	c.call("refund", `{"id":9007199254740993}`)
	n.expectCalls(`"refund"`, 4)
	if page, _, err := n.admin.Tasks(t.Context(), &adminapi.TasksRequest{}); err != nil || len(page.Items) > 0 {
		t.Errorf("claims are listed as tasks: %v, %v", page.Items, err)
	}
}

func TestOnceFinishesACanceledCallForItsRetry(t *testing.T) {
	n := startOnceNode(t, false)
	ann := n.token("ann")
	c := n.open(overWebSocket, ann, nil)
	call := mcp.Request(mcp.NumberID(99), mcp.ToolsCall, []byte(`{"name":"refund","arguments":{"do":"wait"}}`))
	c.write(call, call.Bytes())
	n.awaitArrival(`"wait"`)
	cancel := mcp.Notification(mcp.Cancelled, []byte(`{"requestId":99}`))
	c.write(cancel, cancel.Bytes())
	retry := inBackground(func() string { return c.call("refund", `{"do":"wait"}`) })
	n.awaitInspections(2)
	close(n.upstream.outside)
	expectText(t, retry(), `"ran`, repeatMark)
	n.expectCalls(`"wait"`, 1)
}

// abandon starts a modern call, and disconnects once the upstream has it.
func (n *guardedNode) abandon(token, arguments string) {
	ctx, disconnect := context.WithCancel(n.t.Context())
	defer disconnect()
	body := fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"crm__refund","arguments":%s,"_meta":{%q:"2026-07-28",%q:{}}}}`,
		arguments, mcp.MetaProtocolVersion, mcp.MetaClientCapabilities)
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.mcp+"/mcp", strings.NewReader(body))
	r.Header = http.Header{
		"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
		"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {mcp.ToolsCall}, "Mcp-Name": {"crm__refund"},
	}
	response, err := http.DefaultClient.Do(r)
	n.must(nil, adminapi.Info{}, err)
	defer response.Body.Close()
	n.awaitArrival(arguments)
}

func TestOnceFinishesADisconnectedCallForAllowedRetries(t *testing.T) {
	n := startOnceNode(t, true)
	ann := n.token("ann")
	n.abandon(ann, `{"do":"wait"}`)
	allowed, revoked := n.open(modernOverHTTP, ann, nil), n.open(modernOverHTTP, n.token("ann", n.allowWhen("true")), nil)
	retry := inBackground(func() string { return allowed.call("refund", `{"do":"wait"}`) })
	denied := inBackground(func() string { return revoked.call("refund", `{"do":"wait"}`) })
	n.awaitInspections(3)
	n.allowWhen("false")
	if got := denied(); !strings.Contains(got, `"error"`) {
		t.Errorf("the revoked repeat got %s", got)
	}
	n.guardrail("secrets", `{"on":["*"],"detect":["secrets"],"action":"redact"}`)
	close(n.upstream.outside)
	expectText(t, retry(), `"ran [redacted:github-pat]`, repeatMark)
	n.expectCalls(`"wait"`, 1)
}

func TestOnceEndsARevokedCallWhoseClientHasLeft(t *testing.T) {
	n := startOnceNode(t, true)
	n.abandon(n.token("ann", n.allowWhen("true")), `{"do":"hang"}`)
	n.allowWhen("false")
	expectText(t, n.open(modernOverHTTP, n.token("ann"), nil).call("refund", `{"do":"hang"}`), "outcome_unknown", "this call was not sent")
	n.expectCalls(`"hang"`, 1)
}

func TestOnceRepeatsNoFailedCall(t *testing.T) {
	n := startOnceNode(t, false)
	c := n.open(modernOverHTTP, n.token("ann"), nil)
	n.guardrail("size", `{"on":["*"],"max_size":"4KiB","action":"truncate"}`)
	for do, want := range map[string]string{"crash": "is unknown (http_status)", "fail": "did not run again", "large": "no space to store its result"} {
		c.call("refund", `{"do":"`+do+`"}`)
		expectText(t, c.call("refund", `{"do":"`+do+`"}`), want)
		n.expectCalls(`"`+do+`"`, 1)
	}
}

func TestOnceRepeatNeedsNoApprovalOrQuota(t *testing.T) {
	n := startOnceNode(t, false)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	n.propose(&fsm.PutLimit{Limit: record.Limit{Name: "one", Limit: 1, Window: 3_600_000, Algorithm: record.TokenBucket}})
	n.must(nil, adminapi.Info{}, n.server.limits.Load(t.Context()))
	ann := n.token("ann")
	c, polling := n.open(modernOverHTTP, ann, nil), n.openWithTasks(overWebSocket, ann)
	expectText(t, c.call("refund", `{}`), "a-1 is pending")
	n.decide("a-1", "allow")
	expectText(t, c.call("refund", `{}`), `"ran`)
	expectText(t, c.call("refund", `{}`), `"ran`, repeatMark)
	expectText(t, n.finish(polling, polling.startTask("refund", `{}`)), `"ran`, repeatMark)
	expectText(t, c.call("refund", `{"other":1}`), "rate limit one")
	n.expectCalls(`"refund"`, 1)
}

func TestOnceSendsEachRoundOnce(t *testing.T) {
	n := startOnceNode(t, true)
	ann := n.token("ann")
	c := n.open(modernOverHTTP, ann, acceptAll)
	const arguments = `{"do":"input"}`
	state := stateOf(t, c.call("send", arguments))
	expectText(t, c.call("send", arguments), state)
	expectText(t, c.call("send", arguments, `"requestState":"other"`), notIssued)
	n.expectCalls(`"input"`, 1)
	expectText(t, n.open(overWebSocket, ann, acceptAll).call("send", arguments), `"ran`)
	expectText(t, c.call("send", arguments, state), `"ran`, repeatMark)
	n.expectCalls(`"input"`, 2)
}

func TestOnceLetsARepeatReplyWithTheFirstCallsCharge(t *testing.T) {
	n := startOnceNode(t, true)
	n.propose(&fsm.PutLimit{Limit: record.Limit{Name: "one", Limit: 1, Window: 3_600_000, Algorithm: record.TokenBucket}})
	n.must(nil, adminapi.Info{}, n.server.limits.Load(t.Context()))
	ann := n.token("ann")
	stateOf(t, n.open(modernOverHTTP, ann, acceptAll).call("send", `{"do":"input"}`))
	expectText(t, n.open(overWebSocket, ann, acceptAll).call("send", `{"do":"input"}`), `"ran`)
	n.expectCalls(`"input"`, 2)
}

func TestOnceContinuesACallOnlyAtItsVirtualServer(t *testing.T) {
	n := startOnceNode(t, true)
	ann := n.token("ann")
	direct := n.open(modernOverHTTP, ann, acceptAll)
	desk := n.open(matrixCell{transport: "http", endpoint: "/servers/desk/mcp", version: mcp.V20260728}, ann, acceptAll)
	state := stateOf(t, desk.call("get", `{"do":"input"}`))
	expectText(t, direct.call("get", `{"do":"input"}`, state), notIssued)
	expectText(t, direct.call("get", `{"do":"input"}`), "at another endpoint")
	expectText(t, desk.call("get", `{"do":"input"}`, state), `"ran`)
}

func TestOnceWithholdsAResultForTheArgumentsOfAnotherVirtualServer(t *testing.T) {
	n := startOnceNode(t, true)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"decision":"allow","payload":{"tenant":"desk"}}`)
	}))
	defer hook.Close()
	n.guardrail("tenant", `{"on":["server/desk"],"webhook":"`+hook.URL+`","in":"arguments","may_change":true}`)
	ann := n.token("ann")
	desk := n.open(matrixCell{transport: "http", endpoint: "/servers/desk/mcp", version: mcp.V20260728}, ann, nil)
	expectText(t, desk.call("get", `{}`), `"ran`)
	expectText(t, n.open(modernOverHTTP, ann, nil).call("get", `{}`), "another virtual server")
	expectText(t, desk.call("get", `{}`), repeatMark)
}

func TestOnceRejectsAReplyAfterItsWindow(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, true, time.Millisecond)
	n.eventually("the cluster is upgraded", func() bool { return n.server.node.ClusterVersion() == fsm.MaxVersion })
	n.guardrail("once", `{"on":["*"],"action":"once","for":"1s"}`)
	c := n.open(modernOverHTTP, n.token("ann"), acceptAll)
	state := stateOf(t, c.call("send", `{"do":"input"}`))
	expectText(t, c.call("send", `{"do":"input"}`, state), `"ran`)
	n.eventually("the window ends", func() bool { return strings.Contains(c.call("send", `{"do":"input"}`, state), notIssued) })
	n.expectCalls(`"input"`, 2)
}

func TestOnceRedactsAReplacedCredentialInAnInputRequest(t *testing.T) {
	n := startOnceNode(t, true)
	n.guardrail("keys", `{"on":["*"],"detect":["credentials"],"action":"redact"}`)
	c := n.open(modernOverHTTP, n.token("ann"), acceptAll)
	c.call("send", `{"do":"confirm-key"}`)
	n.detachCredential()
	expectText(t, c.call("send", `{"do":"confirm-key"}`), "[redacted:")
	n.expectCalls(`"confirm-key"`, 1)
}

func TestOnceRedactsAReplacedCredential(t *testing.T) {
	n := startOnceNode(t, false)
	n.guardrail("keys", `{"on":["*"],"detect":["credentials"],"action":"redact"}`)
	c := n.open(modernOverHTTP, n.token("ann"), nil)
	c.call("refund", `{}`)
	n.detachCredential()
	got := n.open(overWebSocket, n.token("ann"), nil).call("refund", `{}`)
	if expectText(t, got, repeatMark); strings.Contains(got, "upstream-credential") {
		t.Errorf("got %s", got)
	}
}

func (n *guardedNode) detachCredential() {
	old, info, err := n.admin.Upstream(n.t.Context(), &adminapi.UpstreamRequest{Alias: "crm"})
	n.must(nil, info, err)
	n.propose(&fsm.PutUpstream{IfRevision: old.Revision, Upstream: record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: old.URL}})
}

const otherSender = "another login or other forwarded headers"

// openCopy adds u with the URL of crm, and returns an administrator's client for it.
func (n *guardedNode) openCopy(u record.Upstream) *guardedClient {
	u.Transport, u.URL = record.TransportHTTP, n.upstreamURL()
	n.propose(&fsm.PutUpstream{Upstream: u})
	return n.open(matrixCell{transport: "http", endpoint: "/servers/" + u.Alias + "/mcp", version: mcp.V20260728}, secret, acceptAll)
}

func (n *guardedNode) upstreamURL() string {
	u, info, err := n.admin.Upstream(n.t.Context(), &adminapi.UpstreamRequest{Alias: "crm"})
	n.must(nil, info, err)
	return u.URL
}

func (n *guardedNode) awaitResponse(c *guardedClient, params, want string) {
	n.eventually("a response contains "+want, func() bool { return strings.Contains(c.request(mcp.ToolsCall, params), want) })
}

func TestOnceWithholdsAResultFromAnotherTenant(t *testing.T) {
	n := startOnceNode(t, true)
	c := n.openCopy(record.Upstream{Alias: "shop", ForwardHeaders: []string{"X-Tenant"}})
	n.awaitResponse(c, `{"name":"get"}`, `"ran`)
	const (
		refund = `{"name":"refund"}`
		send   = `{"name":"send","arguments":{"do":"input"}}`
	)
	c.tenant = "a"
	state := stateOf(t, c.request(mcp.ToolsCall, send))
	reply := `{"name":"send","arguments":{"do":"input"},` + state + `}`
	for _, step := range []struct{ tenant, params, want string }{
		{"a", refund, `"ran`},
		{"b", refund, otherSender},
		{"", refund, otherSender},
		{"a", refund, repeatMark},
		{"a", send, state},
		{"b", send, otherSender},
		{"b", reply, `"ran`},
		{"a", send, otherSender},
		{"b", send, otherSender},
	} {
		c.tenant = step.tenant
		expectText(t, c.request(mcp.ToolsCall, step.params), step.want)
	}
	n.expectCalls(`"refund"`, 1)
	n.expectCalls(`"input"`, 2)
}

func TestOnceWithholdsAResultFromAnotherLogin(t *testing.T) {
	n := startOnceNode(t, true)
	n.propose(&fsm.PutCredential{Credential: record.Credential{Name: "own", Kind: record.CredentialKey, Header: "Authorization", Login: record.Login{Personal: true, Origins: []string{n.upstreamURL()}}}})
	c := n.openCopy(record.Upstream{Alias: "shop", Credential: "own"})
	connect := func(key string) {
		n.must(n.admin.Connect(t.Context(), &adminapi.ConnectRequest{Alias: "shop", Key: key}))
	}
	const refund = `{"name":"refund"}`
	connect("key-of-the-first-account")
	n.awaitResponse(c, refund, repeatMark)
	connect("key-of-the-second-account")
	n.awaitResponse(c, refund, otherSender)
	n.expectCalls(`"refund"`, 1)
}

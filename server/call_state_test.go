package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestRoleThatReadsTheEndOfALargeArgumentAllowsItsTask(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	c := n.openWithTasks(overWebSocket, n.token("ann", n.allowWhen(`args.text.endsWith("end")`)))
	expectText(t, n.finish(c, c.startTask("send", `{"text":"`+strings.Repeat("x", 200<<10)+`end"}`)), "ran")
}

func TestWebhookThatAddsChangingValuesNeedsOneApproval(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Millisecond)
	var checks atomic.Int32
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"decision":"approve","payload":{"check":%d}}`, checks.Add(1))
	}))
	defer hook.Close()
	n.guardrail("stamp", `{"on":["*"],"webhook":"`+hook.URL+`","in":"arguments","may_change":true}`)
	c := n.open(modernOverHTTP, n.token("ann"), nil)
	expectText(t, c.call("refund", `{}`), "a-1 is pending")
	n.decide("a-1", "allow")
	expectText(t, c.call("refund", `{"other":1}`), "a-2 is pending")
	expectText(t, c.call("refund", `{}`), `"ran`)
	n.expectCalls(`{"check":1}`, 1)
}

const notIssued = "was not issued for this call"

// stateOf returns the member requestState of an input_required response, which must hide the server's state.
func stateOf(t *testing.T, response string) string {
	t.Helper()
	state := string(mcp.Field([]byte(response), "result", "requestState"))
	if !strings.HasPrefix(state, `"mcpraft-state-1.`) || strings.Contains(state, "own.state") {
		t.Fatalf("the response has no sealed state: %s", response)
	}
	return `"requestState":` + state
}

func TestReplayedRoundIsANewCall(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, true, 0)
	n.propose(&fsm.PutLimit{Limit: record.Limit{Name: "one", Limit: 1, Window: 3_600_000, Algorithm: record.TokenBucket}})
	n.must(nil, adminapi.Info{}, n.server.limits.Load(t.Context()))
	c := n.open(modernOverHTTP, n.token("ann"), acceptAll)
	n.eventually("the cluster is upgraded", func() bool { return n.server.node.ClusterVersion() == fsm.MaxVersion })
	state := stateOf(t, c.call("send", `{"do":"input"}`))
	for _, unsealed := range []string{`"own.state"`, `{"own":"state"}`} {
		expectText(t, c.call("send", `{"do":"input"}`, `"requestState":`+unsealed), notIssued)
	}
	expectText(t, c.call("refund", `{"do":"input"}`, state), notIssued)
	expectText(t, c.call("send", `{"do":"input","more":1}`, state), notIssued)
	expectText(t, c.call("send", `{"do":"input"}`, state), `"ran`)
	expectText(t, c.call("send", `{"do":"input"}`, state), "rate limit one")
}

func TestApprovalOfABlockedApproverIsNotUsed(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Millisecond)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	c := n.open(modernOverHTTP, n.token("ann"), nil)
	c.call("refund", `{}`)
	bob, err := adminapi.New(adminapi.Config{Addrs: []string{n.instance.admin}, Token: n.token("bob", adminapi.HeldRole{Role: record.RoleAdmin})})
	n.must(nil, adminapi.Info{}, err)
	defer bob.Close()
	n.must(bob.DecideApproval(t.Context(), &adminapi.DecideApprovalRequest{ID: "a-1", Decision: "allow"}))
	before := n.server.access.Now().Revision
	n.propose(&fsm.ChangeAccess{IfRevision: before, PutBlocks: []record.Block{{Subject: "user:https://corp.example#bob"}}})
	n.eventually("the block applies", func() bool { return n.server.access.Now().Revision > before })
	expectText(t, c.call("refund", `{}`), "a-2 is pending")
}

func TestDelegatedTokenCannotUseTheUsersOwnApproval(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Millisecond)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	ann := n.open(modernOverHTTP, n.token("ann"), nil)
	ann.call("refund", `{}`)
	n.decide("a-1", "allow")
	expectText(t, n.open(modernOverHTTP, n.delegatedToken("bob"), nil).call("refund", `{}`), "a-2 is pending")
	expectText(t, ann.call("refund", `{}`), `"ran`)
}

func TestGuardrailThatIsAddedDuringACheckApplies(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	var first sync.Once
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		first.Do(func() { n.guardrail("never", `{"on":["*"],"action":"block"}`) })
		fmt.Fprint(w, `{"decision":"allow"}`)
	}))
	defer hook.Close()
	n.guardrail("slow", `{"on":["*"],"webhook":"`+hook.URL+`","timeout":"30s"}`)
	expectText(t, n.open(modernOverHTTP, n.token("ann"), nil).call("send", `{}`), "Not executed. The guardrail never")
}

func TestMessageWhoseGuardrailsKeepChangingIsNotSent(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	var checks atomic.Int32
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.guardrail(fmt.Sprint("new", checks.Add(1)), `{"on":["crm__refund"],"detect":["card"],"in":"arguments","action":"block"}`)
		fmt.Fprint(w, `{"decision":"allow"}`)
	}))
	defer hook.Close()
	n.guardrail("slow", `{"on":["*"],"webhook":"`+hook.URL+`","in":"arguments","timeout":"30s"}`)
	c := n.open(modernOverHTTP, n.token("ann"), nil)
	expectText(t, c.call("refund", `{}`), "its guardrails changed during each of 3 checks")
	n.expectCalls(`"refund"`, 0)
	expectText(t, c.call("send", `{}`), `"ran`) // the new guardrails do not apply to this tool
}

// delegatedToken returns a token for ann that a new administrator has created.
func (n *guardedNode) delegatedToken(creator string) string {
	admin, err := adminapi.New(adminapi.Config{Addrs: []string{n.instance.admin}, Token: n.token(creator, adminapi.HeldRole{Role: record.RoleAdmin})})
	n.must(nil, adminapi.Info{}, err)
	defer admin.Close()
	spec := adminapi.TokenSpec{Name: "by-" + creator, User: &adminapi.Principal{Issuer: "https://corp.example", Subject: "ann"}}
	created, info, err := admin.CreateToken(n.t.Context(), &adminapi.CreateTokenRequest{TokenSpec: spec})
	n.must(nil, info, err)
	return created.Token
}

func TestDelegatedTokensOfDifferentCreatorsShareNoCall(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, true, time.Millisecond)
	bob, eve := n.delegatedToken("bob"), n.delegatedToken("eve")
	creator := n.openWithTasks(overWebSocket, bob)
	task := creator.startTask("send", `{}`)
	expectText(t, n.finish(creator, task), "ran")
	expectText(t, n.openWithTasks(overWebSocket, eve).request(mcp.TasksResult, task), "task not found")

	state := stateOf(t, n.open(modernOverHTTP, bob, acceptAll).call("send", `{"do":"input"}`))
	n.guardrail("sends", `{"on":["crm__send"],"action":"approve"}`)
	expectText(t, n.open(modernOverHTTP, eve, acceptAll).call("send", `{"do":"input"}`, state), notIssued)
	expectText(t, n.open(modernOverHTTP, bob, acceptAll).call("send", `{"do":"input"}`, state), `"ran`)
}

func TestErrorThatQuotesTheUpstreamPassesExternalChecks(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"decision":"deny"}`) }))
	defer hook.Close()
	c := n.open(modernOverHTTP, n.token("ann"), nil)
	expectText(t, c.call("send", `{"do":"crash"}`), "failed with")
	n.guardrail("results", `{"on":["*"],"webhook":"`+hook.URL+`","in":"results"}`)
	if got := c.call("send", `{"do":"crash"}`); strings.Contains(got, "failed with") || !strings.Contains(got, "withheld") || strings.Contains(got, mcp.DetailQuote) {
		t.Errorf("got %s", got)
	}
}

func TestRemovalFromAVirtualServerEndsTheCall(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	cell := matrixCell{transport: "http", endpoint: "/servers/desk/mcp", version: mcp.V20260728}
	c := n.open(cell, n.token("ann", adminapi.HeldRole{Role: record.RoleUser, On: []string{"server/desk"}}), nil)
	response := inBackground(func() string { return c.call("get", `{"do":"hang"}`) })
	n.eventually("the call runs", func() bool { return len(n.upstream.containing(`"hang"`)) > 0 })
	n.propose(&fsm.RemoveVirtual{Name: "desk"})
	expectText(t, response(), "no role allows this call anymore")
}

func TestErrorOfATaskTaintsItsReader(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	n.eventually("tasks are checked when they are read", func() bool { return n.server.node.ClusterVersion() == fsm.MaxVersion })
	n.guardrail("outside", `{"on":["crm__refund"],"taint":"untrusted"}`)
	n.guardrail("held", `{"on":["crm__refund"],"action":"approve"}`)
	n.guardrail("no-send", `{"on":["crm__send"],"when":"'untrusted' in caller.taints","action":"block"}`)
	c := n.openWithTasks(modernOverHTTP, n.token("ann"))
	task := c.startTask("refund", `{"do":"crash"}`)
	n.decide("a-1", "allow")
	expectText(t, n.finish(c, task), "failed with")
	expectText(t, c.call("send", `{}`), "guardrail no-send blocked")
}

func TestChangeDuringASlowCheckStopsTheCall(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		n.propose(&fsm.PutTaint{Key: record.TaintKey{User: record.Principal{Issuer: "https://corp.example", Subject: "ann"}}, Name: "untrusted", For: 600_000})
		<-time.After(150 * time.Millisecond) // the service is slow
		fmt.Fprint(w, `{"decision":"allow"}`)
	}))
	defer hook.Close()
	n.guardrail("no-send", `{"on":["*"],"when":"'untrusted' in caller.taints","action":"block"}`)
	n.guardrail("slow", `{"on":["*"],"webhook":"`+hook.URL+`","timeout":"30s"}`)
	expectText(t, n.open(modernOverHTTP, n.token("ann"), nil).call("send", `{}`), "Not executed. The guardrail no-send")
}

func TestTaskDoesNotFollowItsUpstreamToAnotherServer(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(&leakyUpstream{modern: true})
	t.Cleanup(server.Close) // after the node, which holds a stream open
	n := startGuardedNode(t, true, 0)
	c := n.openWithTasks(modernOverHTTP, n.token("ann"))
	task := c.startTask("send", `{"do":"task"}`)
	old, _, err := n.admin.Upstream(t.Context(), &adminapi.UpstreamRequest{Alias: "crm"})
	n.must(nil, adminapi.Info{}, err)
	n.propose(&fsm.PutUpstream{IfRevision: old.Revision, Upstream: record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: server.URL}})
	n.eventually("the task fails", func() bool { return strings.Contains(c.request(mcp.TasksGet, task), "its address was changed") })
}

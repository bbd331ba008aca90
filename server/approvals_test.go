package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

var modernOverHTTP = matrixCell{transport: "http", endpoint: "/mcp", version: mcp.V20260728}

// pending waits for the approval with the given ID.
func (n *guardedNode) pending(id string) (a adminapi.Approval) {
	n.t.Helper()
	n.eventually(id+" is pending", func() bool {
		a, _, _ = n.admin.Approval(n.t.Context(), &adminapi.ApprovalRequest{ID: id})
		return a.State == "pending"
	})
	return a
}

func (n *guardedNode) decide(id, decision string) {
	n.t.Helper()
	n.must(n.admin.DecideApproval(n.t.Context(), &adminapi.DecideApprovalRequest{ID: id, Decision: decision, Reason: "checked"}))
}

func (n *guardedNode) expectCalls(text string, want int) {
	n.t.Helper()
	if got := n.upstream.containing(text); len(got) != want {
		n.t.Errorf("the upstream received %q, want %d calls with %s", got, want, text)
	}
}

// inBackground starts a call, and returns a function that waits for its response.
func inBackground(call func() string) func() string {
	response := make(chan string, 1)
	go func() { response <- call() }()
	return func() string { return <-response }
}

func TestHeldCallRunsAfterItsApproval(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Minute)
	n.guardrail("refunds", `{"on":["*"],"when":"tool.destructive","action":"approve"}`)
	token, number := n.token("ann"), 0
	for _, transport := range []string{"http", "websocket", "tcp", "sse"} {
		for _, endpoint := range []string{"/mcp", "/mcp/find", "/servers/crm/mcp"} {
			for _, version := range []mcp.Version{mcp.V20251125, mcp.V20260728} {
				c := n.open(matrixCell{transport: transport, endpoint: endpoint, version: version}, token, nil)
				for decision, want := range map[string]string{"allow": "ran", "deny": "was denied: checked"} {
					number++
					id, arguments := fmt.Sprint("a-", number), fmt.Sprintf(`{"n":%d.0,"a":"\u202e"}`, number)
					response := inBackground(func() string { return c.call("refund", arguments) })
					if got := n.pending(id).Arguments; got != arguments {
						t.Errorf("the approver sees %s, want %s", got, arguments)
					}
					n.expectCalls(arguments, 0)
					expectText(t, n.open(modernOverHTTP, token, nil).call("get", `{}`), "ran")
					n.decide(id, decision)
					expectText(t, response(), want)
					n.expectCalls(arguments, strings.Count(decision, "allow"))
				}
			}
		}
	}
	n.end(t)
	_, rows := rowsOf(t, n.dir, "n1")
	for _, r := range rows {
		if r.Resource == "crm/refund" && r.Action == "tools.call" && r.Details.Outcome != "began" && (r.Details.Approval == "" || (r.Details.Outcome == "ok") == (r.Details.Denial == "approval")) {
			t.Errorf("audit event %+v", r)
		}
	}
}

func TestApprovalCoversOneCall(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Millisecond)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	ann, bob := n.open(modernOverHTTP, n.token("ann"), nil), n.open(modernOverHTTP, n.token("bob"), nil)
	for range 2 {
		expectText(t, ann.call("refund", `{"b":1,"a":"x"}`), "Not executed. Approval a-1 is pending", `"isError":true`, `{"id":"a-1","state":"pending"`)
	}
	n.decide("a-1", "allow")
	expectText(t, ann.call("refund", `{"b":1,"a":"y"}`), "a-2 is pending")
	expectText(t, ann.call("refund", `{"b":1.0,"a":"x"}`), "a-3 is pending")
	expectText(t, bob.call("refund", `{"b":1,"a":"x"}`), "a-4 is pending")
	expectText(t, ann.call("refund", `{"a":"x","b":1}`), "ran")
	if got := ann.call("refund", `{"b":1,"a":"x"}`); !strings.Contains(got, "may have run. This call was not sent. Approval a-5 is pending") || strings.Contains(got, "Not executed") {
		t.Errorf("the call after an identical call returned %s, want a warning", got)
	}
	if n.expectCalls(`{"b":1,"a":"x"}`, 1); n.pending("a-5").IdenticalSent == 0 {
		t.Error("the approver does not see that an identical call was sent")
	}
	expectText(t, ann.call("refund", `{"a":"`+strings.Repeat("x", record.MaxApprovalArguments)+`"}`), "Not executed", "the limit is 65536")
	for i := range fsm.MaxUserActiveApprovals {
		ann.call("refund", fmt.Sprintf(`{"i":%d}`, i))
	}
	expectText(t, ann.call("refund", `{}`), "Not executed", "limit of 32")
	expectText(t, bob.call("refund", `{}`), "is pending")
	n.expectCalls(mcp.ToolsCall, 1)
}

func TestHeldCallIsAuthorizedAgain(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Minute)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	for i, change := range []func(){
		func() { n.must(n.admin.RevokeToken(t.Context(), &adminapi.RevokeTokenRequest{Name: "t1"})) },
		func() {
			n.must(n.admin.PutTokenRoles(t.Context(), &adminapi.PutTokenRolesRequest{Name: "t2", Roles: []adminapi.HeldRole{{Role: "metrics"}}}))
		},
		func() { n.guardrail("never", `{"on":["crm__refund"],"action":"block"}`) },
	} {
		c, id := n.open(matrixCell{transport: "http", endpoint: "/mcp", version: mcp.V20251125}, n.token(fmt.Sprint("user", i)), nil), fmt.Sprint("a-", i+1)
		response := inBackground(func() string { return c.call("refund", `{}`) })
		n.pending(id)
		change()
		n.decide(id, "allow")
		response()
		n.expectCalls(mcp.ToolsCall, 0)
	}
}

func TestRequesterConfirmsByElicitation(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Millisecond)
	n.guardrail("deletes", `{"on":["crm__refund"],"action":"approve","by":"self"}`)
	const accept = `{"action":"accept","content":{"allow":true}}`
	token, keyOf := n.token("ann"), regexp.MustCompile(`io\.github\.mcpraft\.approval\.a-\d+`)
	for i, c := range []struct{ reply, want string }{
		{accept, "ran"},
		{`{"action":"decline"}`, "was denied"},
		{`{"action":"accept","content":{"allow":false}}`, "was denied"},
		{`{"action":"accept"}`, "/connections/-/approvals/a-"},
		{`{"action":"cancel"}`, "is pending"},
	} {
		respond := func(*mcp.Message) string { return c.reply }
		expectText(t, n.open(overWebSocket, token, respond).call("refund", fmt.Sprintf(`{"legacy":%d}`, i)), c.want)
		modern, arguments := n.open(modernOverHTTP, token, respond), fmt.Sprintf(`{"modern":%d}`, i)
		responses := fmt.Sprintf(`"inputResponses":{%q:%s}`, keyOf.FindString(modern.call("refund", arguments)), c.reply)
		if expectText(t, modern.call("refund", arguments, responses), c.want); c.reply == accept {
			expectText(t, modern.call("refund", arguments, responses), "input_required", "An identical call was sent")
		}
	}
	expectText(t, n.open(modernOverHTTP, token, nil).call("refund", `{}`), "Ask the user to confirm the call at http")
	n.expectCalls(mcp.ToolsCall, 2)
}

func TestEachRoundOfAnApprovedCallWorksOnce(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, true, time.Millisecond)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	c := n.open(modernOverHTTP, n.token("ann"), func(*mcp.Message) string { return "" })
	c.call("refund", `{"do":"input"}`)
	n.decide("a-1", "allow")
	expectText(t, c.call("refund", `{"do":"input"}`, `"requestState":"own.state"`), notIssued)
	state := stateOf(t, c.call("refund", `{"do":"input"}`))
	expectText(t, c.call("refund", `{"do":"input","more":1}`, state), notIssued)
	expectText(t, c.call("refund", `{"do":"input"}`, state), `"ran`)
	expectText(t, c.call("refund", `{"do":"input"}`, state), "has already been sent")
	n.expectCalls(mcp.ToolsCall, 2)
}

func TestApproversNeedThePermissionOnTheTool(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Millisecond)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	n.propose(&fsm.ChangeAccess{IfRevision: n.server.access.Now().Revision, PutRoles: []record.Role{{Name: "approver", Permissions: []string{"approvals.*"}, Resources: []string{"*"}}}})
	n.open(modernOverHTTP, n.token("ann"), nil).call("refund", `{}`)
	for _, c := range []struct {
		user, role, on string
		listed         int
		get, decide    fault.Kind
	}{
		{"bob", "viewer", "*", 1, fault.Forbidden, fault.Forbidden},
		{"bob", "approver", "tool/crm/send", 0, fault.NotFound, fault.NotFound},
		{"ann", "approver", "*", 1, 0, fault.Forbidden},
		{"bob", "approver", "tool/crm/ref*", 1, 0, 0},
	} {
		client, err := adminapi.New(adminapi.Config{Addrs: []string{n.instance.admin}, Token: n.token(c.user, adminapi.HeldRole{Role: c.role, On: []string{c.on}})})
		n.must(nil, adminapi.Info{}, err)
		t.Cleanup(client.Close)
		page, _, err := client.Approvals(t.Context(), &adminapi.ApprovalsRequest{State: "pending"})
		_, _, get := client.Approval(t.Context(), &adminapi.ApprovalRequest{ID: "a-1"})
		_, _, decide := client.DecideApproval(t.Context(), &adminapi.DecideApprovalRequest{ID: "a-1", Decision: "allow"})
		if err != nil || len(page.Items) != c.listed || c.listed > 0 && page.Items[0].Arguments != "" || fault.Of(get) != c.get || fault.Of(decide) != c.decide {
			t.Errorf("%+v: list %v, %v; get %v; decide %v", c, page.Items, err, get, decide)
		}
	}
}

func TestNotificationIsRepeatedUntilItIsDelivered(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Minute)
	received, attempts := make(chan string, 16), new(atomic.Int32)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if attempts.Add(1) == 1 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		received <- fmt.Sprintf("%s %s %s %s", r.URL.Path, r.Header.Get("Webhook-Id"), r.Header.Get("Webhook-Signature"), body)
	}))
	defer hook.Close()
	n.credential("slack", hook.URL+"/slack")
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve","notify":"`+hook.URL+`/hook","notify_credential":"crm"}`)
	n.guardrail("mail", `{"on":["crm__send"],"action":"approve","notify_format":"slack","notify_credential":"slack","notify_arguments":true}`)
	n.guardrail("brief", `{"on":["crm__get"],"action":"approve","decide_within":"1s"}`)
	c := n.open(overWebSocket, n.token("ann"), nil)
	for i, want := range []string{" v1,", "/slack   {"} {
		response := inBackground(func() string { return c.call([]string{"refund", "send"}[i], `{"customer":7}`) })
		got := <-received
		if expectText(t, got, want, fmt.Sprint("/connections/-/approvals/a-", i+1)); strings.Contains(got, "customer") != (i == 1) {
			t.Errorf("the notification is %s", got)
		}
		n.decide(fmt.Sprint("a-", i+1), "deny")
		response()
	}
	expectText(t, c.call("get", `{}`), "Approval a-3 has expired")
}

func TestChangedConfigurationCancelsApprovals(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Minute)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	c := n.open(modernOverHTTP, n.token("ann"), nil)
	response := inBackground(func() string { return c.call("refund", `{}`) })
	n.pending("a-1")
	n.propose(&fsm.RemoveObject{Kind: record.GuardrailKind.ID, Name: "refunds"})
	expectText(t, response(), "Approval a-1 was canceled")
	n.expectCalls(mcp.ToolsCall, 0)
}

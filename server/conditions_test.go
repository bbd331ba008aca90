package server

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// holderOf returns a token with a new role that allows everything on a resource while when is true.
func (n *guardedNode) holderOf(on, when string) string {
	role := record.Role{Name: fmt.Sprint("r", n.tokens), Permissions: []string{"tools.call", "prompts.get"}, Resources: []string{on}, When: when}
	n.propose(&fsm.ChangeAccess{IfRevision: n.server.access.Now().Revision, PutRoles: []record.Role{role}})
	return n.token("ann", adminapi.HeldRole{Role: role.Name})
}

func TestMistypedArgumentIsNamedAtEveryEndpoint(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	n.guardrail("count", `{"on":["crm__send"],"when":"string(args.count) == '1'","action":"block"}`)
	token := n.holderOf("*", "size(args) == 1 && tool.name == 'send' || string(args.count) != '1' && tool.name == 'refund'")
	for _, endpoint := range []string{"/mcp", "/mcp/find", "/servers/crm/mcp"} {
		c := n.open(matrixCell{transport: "http", endpoint: endpoint, version: mcp.V20260728}, token, nil)
		expectText(t, c.call("send", `{"count":"01"}`), "The guardrail count could not check this call (args.count must be a number)")
		expectText(t, c.call("refund", `{"count":"01"}`), "a rule could not check this request (args.count must be a number)")
		if got := c.call("get", `{"count":1,"Count":1}`); strings.Contains(got, "count") {
			t.Errorf("%s reveals a tool that the caller cannot see", got)
		}
	}
	n.expectCalls(mcp.ToolsCall, 0)
	expectText(t, n.metrics(t), `mcpraft_guardrail_decisions_total{decision="error",guardrail="count"} 3`)
}

func TestRoleReadsTheArgumentsOfAPrompt(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	c := n.open(overWebSocket, n.holderOf("*", "!tool.destructive && args.env == 'test'"), nil)
	expectText(t, c.request(mcp.PromptsGet, `{"name":"get","arguments":{"env":"test"}}`), "messages")
	expectText(t, c.request(mcp.PromptsGet, `{"name":"get","arguments":{"env":"prod"}}`), "permission denied")
	expectText(t, c.request(mcp.Complete, `{"ref":{"type":"ref/prompt","name":"get"},"arguments":{"env":"test"}}`), "permission denied")
}

func TestPredictionsResolveTheNamesOfAVirtualServer(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	n.guardrail("upstream", `{"on":["tool/crm/get","resource/crm/*"],"action":"block","observe":true}`)
	n.guardrail("virtual", `{"on":["server/desk"],"action":"block","observe":true}`)
	n.guardrail("neither", `{"on":["tool/desk/crm__get"],"action":"block"}`)
	for on, want := range map[string]string{
		"desk__crm__get": "tool/crm/get [upstream virtual]", "crm__get": "tool/crm/get [upstream]", "prompt/desk/crm__get": "prompt/crm/get [virtual]",
		"resource/desk/gw://crm/note://get": "resource/crm/note://get [upstream virtual]", "desk__get": "not found",
	} {
		test, _, err := n.admin.TestGuardrails(t.Context(), &adminapi.GuardrailTestRequest{On: on})
		expectText(t, fmt.Sprint(test.On, " ", test.InScope, err), want)
	}
	n.holderOf("server/desk", "args.count == 1")
	for on, want := range map[string]bool{"desk__crm__get": true, "crm__get": false} {
		spec := adminapi.ExplainSpec{Permission: "tools.call", On: on, Args: json.RawMessage(`{"count":1}`), As: &adminapi.Somebody{Token: "t1"}}
		if e, _, err := n.admin.Explain(t.Context(), &adminapi.ExplainRequest{ExplainSpec: spec}); err != nil || e.Allowed != want {
			t.Errorf("%s: %+v, %v", on, e, err)
		}
	}
}

func TestAuditLogMasksArgumentsAtAVirtualServer(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	n.guardrail("staff", `{"on":["server/desk"],"patterns":["EMP-[0-9]+"],"in":"arguments","action":"block"}`)
	for _, endpoint := range []string{"/servers/desk/mcp", "/servers/desk/mcp/find"} {
		expectText(t, n.open(matrixCell{transport: "http", endpoint: endpoint, version: mcp.V20260728}, n.token("ann"), nil).call("get", `{"a":"EMP-1"}`), "blocked")
	}
	n.end(t)
	_, rows := rowsOf(t, n.dir, "n1")
	var logged strings.Builder
	for _, r := range rows {
		logged.Write(r.Details.Arguments)
	}
	if arguments := logged.String(); strings.Contains(arguments, "EMP-1") || !strings.Contains(arguments, "[redacted:pattern]") {
		t.Errorf("the audit log has %s", arguments)
	}
}

func TestApprovedCallMatchesOnceAndItsReasonIsMasked(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Minute)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	c := n.open(modernOverHTTP, n.token("ann"), nil)
	response := inBackground(func() string { return c.call("refund", `{}`) })
	n.pending("a-1")
	decision := adminapi.DecisionSpec{Decision: "allow", Reason: "card 4111 1111 1111 1111, token " + plantedToken}
	a, info, err := n.admin.DecideApproval(t.Context(), &adminapi.DecideApprovalRequest{ID: "a-1", DecisionSpec: decision})
	n.must(nil, info, err)
	expectText(t, a.Decisions[0].Reason, "card [redacted:card], token [redacted:github-pat]")
	expectText(t, response(), "ran")
	expectText(t, n.metrics(t), `mcpraft_guardrail_decisions_total{decision="approve",guardrail="refunds"} 1`)
}

// This test is not parallel, because it counts the allocations of the process.
func TestRolesAndGuardrailsDecodeTheArgumentsOnce(t *testing.T) {
	n := startGuardedNode(t, false, 0)
	c := n.open(overWebSocket, n.holderOf("*", "size(args.rows) > 0"), nil)
	arguments := `{"rows":[` + strings.Repeat(`{"id":1},`, 5000) + `{"id":1}]}`
	n.must(n.admin.PutAuditSettings(t.Context(), new(adminapi.PutAuditSettingsRequest))) // or the log reads the arguments meanwhile
	cost := func() float64 { return testing.AllocsPerRun(1, func() { c.call("send", arguments) }) }
	alone := cost()
	for i := range 3 {
		n.guardrail(fmt.Sprint("g", i), `{"on":["crm__send"],"when":"args.rows[0].id > 1","action":"block"}`)
	}
	if guarded := cost(); guarded > 1.3*alone {
		t.Errorf("three guardrails raise the allocations of a call from %v to %v", alone, guarded)
	}
	n.expectCalls(mcp.ToolsCall, 4)
}

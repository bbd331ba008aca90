package server

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func acceptAll(*mcp.Message) string { return `{"action":"accept"}` }

func (n *guardedNode) openWithTasks(cell matrixCell, token string) *guardedClient {
	return n.openClient(cell, token, &guardedClient{tasks: true, respond: acceptAll})
}

var taskID = regexp.MustCompile(`t-[0-9a-f]{32}`)

// startTask calls a tool, and returns the params that name its task.
func (c *guardedClient) startTask(tool, arguments string) string {
	c.t.Helper()
	response := c.call(tool, arguments, `"task":{}`)
	id := taskID.FindString(response)
	if id == "" {
		c.t.Fatalf("%v received no task: %s", c.matrixCell, response)
	}
	return fmt.Sprintf(`{"taskId":%q,"inputResponses":{"input-1":{"action":"accept"}}}`, id)
}

// finish accepts the task's input request, and returns the response that has its result.
func (n *guardedNode) finish(c *guardedClient, task string) (response string) {
	n.t.Helper()
	if !c.version.Modern() {
		return c.request(mcp.TasksResult, task)
	}
	n.eventually("the task ends", func() bool {
		if response = c.request(mcp.TasksGet, task); strings.Contains(response, `"input_required"`) {
			c.request(mcp.TasksUpdate, task)
			return false
		}
		return !strings.Contains(response, `"working"`)
	})
	return response
}

// Each task is started by a held call, which works with every client and upstream.
func TestTaskRequestsAreAuthorizedLikeTheirCall(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Minute)
	n.guardrail("reads", `{"on":["crm__get"],"action":"approve"}`)
	role := record.Role{Name: "others", Permissions: []string{record.MayCallTools, record.MayGetPrompts}, Resources: []string{"server/crm", "server/desk", "!tool/crm/get"}}
	n.propose(&fsm.ChangeAccess{IfRevision: n.server.access.Now().Revision, PutRoles: []record.Role{role}, Settings: &record.AccessSettings{Mode: record.AccessEnforce}})
	n.eventually("access is enforced", func() bool { return n.server.access.Now().Settings.Mode == record.AccessEnforce })
	user := adminapi.HeldRole{Role: record.RoleUser}
	owner, strangers := n.token("ann", user), []string{n.token("bob", user), n.token("ann", adminapi.HeldRole{Role: role.Name})}
	tasks, denials := 0, 0
	for _, transport := range []string{"http", "websocket", "tcp", "sse"} {
		for _, endpoint := range []string{"/mcp", "/mcp/find", "/servers/crm/mcp", "/servers/desk/mcp", "/servers/desk/mcp/find"} {
			for version, methods := range map[mcp.Version][]string{
				mcp.V20251125: {mcp.TasksGet, mcp.TasksResult, mcp.TasksCancel},
				mcp.V20260728: {mcp.TasksGet, mcp.TasksUpdate, mcp.TasksCancel},
			} {
				tasks++
				cell, approval, arguments := matrixCell{transport: transport, endpoint: endpoint, version: version}, fmt.Sprint("a-", tasks), fmt.Sprintf(`{"n":%d}`, tasks)
				c := n.openWithTasks(cell, owner)
				task := c.startTask("get", arguments)
				n.eventually("the task waits", func() bool { return strings.Contains(c.request(mcp.TasksGet, task), "Waiting for approval "+approval) })
				n.decide(approval, "allow")
				deny := func() {
					for _, token := range strangers {
						stranger := n.openWithTasks(cell, token)
						for _, method := range methods {
							denials++
							expectText(t, stranger.request(method, task), `"code":-32602`, "task not found")
						}
					}
				}
				deny()
				n.expectCalls(arguments, 0)
				expectText(t, n.finish(c, task), "ran")
				deny()
				n.expectCalls(arguments, 1)
			}
		}
	}
	n.end(t)
	events := make(map[string]int)
	_, rows := rowsOf(t, n.dir, "n1")
	for _, r := range rows {
		if strings.HasPrefix(r.Action, "tasks.") && r.Details.Outcome == "refused" {
			events["denied"]++
		} else if r.Resource == "crm/get" {
			events[r.Action+" "+r.Details.Outcome]++
			if r.Action != "approvals.decide" && r.Details.Outcome != "began" && !taskID.MatchString(r.Details.Task) {
				t.Errorf("the event does not name its task: %+v", r)
			}
		}
	}
	if events["denied"] != denials || events["tools.call refused"] != tasks || events["tools.call ok"] != tasks || events["tasks.result ok"] != tasks {
		t.Errorf("%d tasks and %d denials have the audit events %v", tasks, denials, events)
	}
}

func TestTaskOfADeniedCallEndsWithoutRunning(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Minute)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	n.guardrail("sends", `{"on":["crm__send"],"action":"approve","by":"self"}`)
	c := n.openWithTasks(modernOverHTTP, n.token("ann"))
	denied, canceled := c.startTask("refund", `{"n":1}`), c.startTask("refund", `{"n":2}`)
	n.decide("a-1", "deny")
	expectText(t, n.finish(c, denied), "a-1 was denied: checked", `"isError":true`)
	c.request(mcp.TasksCancel, canceled)
	n.decide("a-2", "allow")
	expectText(t, n.finish(c, canceled), `"cancelled"`)
	n.expectCalls(mcp.ToolsCall, 0)

	legacy := n.openWithTasks(overWebSocket, n.token("bob"))
	legacy.respond = func(*mcp.Message) string { return `{"action":"accept","content":{"allow":true}}` }
	expectText(t, n.finish(legacy, legacy.startTask("send", `{}`)), "ran")
}

func TestGuardrailsApplyToTasksAndRetries(t *testing.T) {
	t.Parallel()
	for _, modern := range []bool{false, true} {
		n := startGuardedNode(t, modern, 0)
		n.guardrail("secrets", `{"on":["crm__send"],"detect":["secrets"],"in":"both","action":"redact"}`)
		token := n.token("ann")
		legacy, stateless := n.openWithTasks(overWebSocket, token), n.openWithTasks(modernOverHTTP, token)
		legacy.respond = func(*mcp.Message) string { return `{"action":"accept","content":{"a":"` + plantedToken + `"}}` }
		for _, do := range []string{"stream", "fail", map[bool]string{false: "ask", true: "input"}[modern]} {
			expectText(t, n.finish(legacy, legacy.startTask("send", `{"do":"`+do+`"}`)), map[string]string{"ask": "leaked: false"}[do])
		}
		if modern {
			expectText(t, n.finish(stateless, stateless.startTask("send", `{"do":"task"}`)), "ran [redacted:github-pat]")
			expectText(t, fmt.Sprint(stateless.seen), `"statusMessage":"[redacted:github-pat]"`, `"message":"crm: [redacted:github-pat]"`)
			expectText(t, legacy.call("send", `{"do":"input"}`), "ran")
		} else {
			state := mcp.Field([]byte(stateless.call("send", `{"do":"ask"}`)), "result", "requestState")
			retry := fmt.Sprintf(`"requestState":%s,"inputResponses":{"input-1":%s}`, state, legacy.respond(nil))
			expectText(t, stateless.call("send", `{"do":"ask"}`, retry), "leaked: false")
		}
		expectText(t, fmt.Sprint(legacy.seen), `"message":"[redacted:github-pat]"`)
		for who, text := range map[string][]string{"a client": slices.Concat(legacy.seen, stateless.seen), "the upstream": n.upstream.containing("")} {
			if i := slices.IndexFunc(text, func(m string) bool { return strings.Contains(m, leakOf) }); i >= 0 {
				t.Errorf("%s received %s", who, text[i])
			}
		}
	}
}

func TestCallWithSeveralRequestsIsCountedAndAuditedOnce(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	n.propose(&fsm.PutLimit{Limit: record.Limit{Name: "two", Limit: 2, Window: 3_600_000, Algorithm: record.TokenBucket, Resources: []string{"tool/crm/send"}}})
	token := n.token("ann")
	legacy, stateless := n.openWithTasks(overWebSocket, token), n.openWithTasks(modernOverHTTP, token)
	n.must(nil, adminapi.Info{}, n.server.limits.Load(t.Context()))
	state := mcp.Field([]byte(stateless.call("send", `{"do":"ask"}`)), "result", "requestState")
	for range 3 {
		expectText(t, stateless.call("send", `{"do":"ask"}`, fmt.Sprintf(`"requestState":%s,"inputResponses":{"input-1":%s}`, state, acceptAll(nil))), "leaked")
	}
	task := legacy.startTask("send", `{"do":"ask"}`)
	for range 3 {
		expectText(t, n.finish(legacy, task), "leaked")
	}
	expectText(t, legacy.call("send", `{}`, `"task":{}`), "rate limit two")
	n.expectCalls(mcp.ToolsCall, 2)
	n.end(t)
	var outcomes []string
	_, rows := rowsOf(t, n.dir, "n1")
	for _, r := range rows {
		if r.Action == "tools.call" && r.Details.Outcome != "began" {
			outcomes = append(outcomes, r.Details.Outcome)
		}
	}
	if slices.Sort(outcomes); !slices.Equal(outcomes, []string{"ok", "ok", "refused"}) {
		t.Errorf("the calls were audited as %q", outcomes)
	}
}

func TestTaskWithLargeArgumentsHasItsResult(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	c := n.openWithTasks(overWebSocket, n.token("ann"))
	task := c.startTask("send", `{"a":"`+strings.Repeat("x", 1<<20)+`"}`)
	expectText(t, n.finish(c, task), "ran")
	n.propose(&fsm.HideTools{Of: []string{"tool/crm/send"}})
	n.eventually("the task is hidden with its tool", func() bool { return strings.Contains(c.request(mcp.TasksGet, task), "task not found") })
}

// allowWhen enforces access, and defines a role that can call the tools of crm under a condition.
func (n *guardedNode) allowWhen(condition string) adminapi.HeldRole {
	role := record.Role{Name: "conditional", Permissions: []string{record.MayCallTools}, Resources: []string{"server/crm"}, When: condition}
	before := n.server.access.Now().Revision
	n.propose(&fsm.ChangeAccess{IfRevision: before, PutRoles: []record.Role{role}, Settings: &record.AccessSettings{Mode: record.AccessEnforce}})
	n.eventually("the role applies", func() bool { return n.server.access.Now().Revision > before })
	return adminapi.HeldRole{Role: role.Name}
}

func TestConditionsApplyToATaskWithLargeArguments(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	c := n.openWithTasks(overWebSocket, n.token("ann", n.allowWhen(`args.to == "eu" && args.text.startsWith("x")`)))
	task := c.startTask("send", `{"text":"`+strings.Repeat("x", 1<<20)+`","to":"eu"}`)
	expectText(t, n.finish(c, task), "ran")
	n.allowWhen(`args.to == "us"`)
	expectText(t, c.request(mcp.TasksResult, task), "task not found")
}

func TestRetryForASessionIsAuthorizedAgain(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, true, 0)
	c := n.openWithTasks(overWebSocket, n.token("ann", n.allowWhen("true")))
	c.respond = func(m *mcp.Message) string {
		n.allowWhen(`args.do != "input"`)
		return acceptAll(m)
	}
	expectText(t, c.call("send", `{"do":"input"}`), "cannot continue the call", "may have partly run")
	n.expectCalls("own.state", 0)
}

func TestBlockedRetryDoesNotClaimThatNothingRan(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, true, 0)
	n.guardrail("secrets", `{"on":["crm__send"],"detect":["secrets"],"in":"arguments","action":"block"}`)
	c := n.openWithTasks(overWebSocket, n.token("ann"))
	c.respond = func(*mcp.Message) string { return `{"action":"accept","content":{"a":"` + plantedToken + `"}}` }
	expectText(t, c.call("send", `{"do":"input"}`), "may have partly run", `"executed":true`)
	n.expectCalls("own.state", 0)
}

func TestDelegatedTokenCannotReadTheUsersOwnTask(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	open := func(spec adminapi.TokenSpec) *guardedClient {
		created, info, err := n.admin.CreateToken(t.Context(), &adminapi.CreateTokenRequest{TokenSpec: spec})
		n.must(nil, info, err)
		return n.openWithTasks(overWebSocket, created.Token)
	}
	own := open(adminapi.TokenSpec{Name: "ann"})
	delegated := open(adminapi.TokenSpec{Name: "as-ann", User: &adminapi.Principal{Issuer: record.TokenIssuer, Subject: "ann"}})
	task := own.startTask("send", `{}`)
	expectText(t, n.finish(own, task), "ran")
	expectText(t, delegated.request(mcp.TasksResult, task), "task not found")
}

func TestStatusMessagePassesTheGuardrailsOfItsReader(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, true, 0)
	n.guardrail("guests", `{"on":["crm__send"],"when":"'guest' in caller.scopes","detect":["secrets"],"in":"results","action":"redact"}`)
	spec := adminapi.TokenSpec{Name: "guest", User: &adminapi.Principal{Issuer: "https://corp.example", Subject: "ann"}, Scopes: []string{"guest"}}
	guest := n.tokenOfOneDelegate(spec)
	c := n.openWithTasks(modernOverHTTP, n.token("ann"))
	task := c.startTask("send", `{"do":"task"}`)
	n.eventually("the status is stored", func() bool { return strings.Contains(c.request(mcp.TasksGet, task), `"statusMessage":"`+plantedToken) })
	expectText(t, n.openWithTasks(modernOverHTTP, guest).request(mcp.TasksGet, task), `"statusMessage":"[redacted:github-pat]"`)
}

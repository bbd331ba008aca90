package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// A failingNode has a mock upstream whose tools fail in the way that their names state.
type failingNode struct {
	*guardedNode
	url     string
	hanging chan struct{} // receives a value when a call of the tool hang or rotate arrives
	rotated chan struct{} // closed to let the tool rotate fail
}

func (n *failingNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	tool, _ := mcp.Text(mcp.Field(body, "params", "name"))
	respond := func(member string) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, mcp.Field(body, "id"), member)
	}
	switch tool {
	case "403", "500":
		status, _ := strconv.Atoi(tool)
		http.Error(w, "database pool exhausted", status)
	case "rpc":
		respond(`"error":{"code":-32000,"message":"database pool exhausted"}`)
	case "rotate":
		n.hanging <- struct{}{}
		<-n.rotated
		fallthrough
	case "reject":
		text := fmt.Sprintf("bad key %s or %s of ann@example.com %s", strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), plantedToken, strings.Repeat("é", 600))
		respond(`"result":` + string(mcp.ToolError(text)))
	case "forged-error":
		respond(`"error":{"code":-32000,"message":"no","data":{"details":{"upstream_status":"401","cause":"denied"}}}`)
	case "forged-result":
		respond(`"result":{"content":[],"isError":true,"_meta":{"` + mcp.MetaUpstreamStatus + `":401}}`)
	case "forged-429":
		w.WriteHeader(http.StatusTooManyRequests)
		respond(`"error":{"code":-32000,"message":"no","data":{"details":{"upstream_status":"401"}}}`)
	case "garbage":
		conn, _, _ := http.NewResponseController(w).Hijack()
		fmt.Fprint(conn, "220 mail ready\r\n\r\n")
		conn.Close()
	case "html":
		fmt.Fprint(w, "<html>Welcome</html>")
	case "drop":
		panic(http.ErrAbortHandler)
	case "hang":
		n.hanging <- struct{}{}
		<-r.Context().Done()
	case "slow":
		<-r.Context().Done()
	default:
		r.Body = io.NopCloser(bytes.NewReader(body))
		n.upstream.ServeHTTP(w, r)
	}
}

// dialWithoutDNS connects like a node whose name server is down.
var dialWithoutDNS = (&net.Dialer{Resolver: &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("no name server")
}}}).DialContext

func startFailingNode(t *testing.T, dial func(context.Context, string, string) (net.Conn, error)) *failingNode {
	n := &failingNode{guardedNode: &guardedNode{t: t, dir: t.TempDir(), upstream: new(leakyUpstream)}, hanging: make(chan struct{}, 1), rotated: make(chan struct{})}
	web := httptest.NewServer(n)
	t.Cleanup(web.Close)
	c := testConfig(t, n.dir)
	c.Gateway.Dial, c.Gateway.AllowPrivate, c.Drain = dial, dial != nil, time.Second
	c.Gateway.Commands = func() map[string]process.Command {
		exits := strings.Replace(greets, "do\n", "do\ncase $message in *tools/call*) exit 1;; esac\n", 1)
		return map[string]process.Command{"exits": {Path: "sh", Args: []string{"-c", exits}}}
	}
	c.Seed = &Seed{
		Sessions: record.DefaultSessionSettings(),
		Audit:    record.AuditSettings{Calls: true, Rules: []record.AuditRule{{On: []string{"server/verbose"}, Errors: record.ErrorsText}}},
		Limits:   []record.Limit{{Name: "closed", Window: 1000, Algorithm: record.FixedWindow, Resources: []string{"tool/crm/limited"}}},
	}
	n.instance, n.url = start(t, c), web.URL
	n.admin = n.client(t, false)
	n.add(record.Upstream{Alias: "crm", Pin: record.PinOff}) // the tests call tools that it does not list
	return n
}

// add registers u, by default at the mock.
func (n *failingNode) add(u record.Upstream) {
	if u.Transport == "" {
		u.Transport = record.TransportHTTP
	}
	if u.URL+u.Command == "" {
		u.URL = n.url
	}
	n.propose(&fsm.PutUpstream{Upstream: u})
}

// send calls a tool with the request ID SERVER.TOOL, and returns the response. Server "" is the aggregate.
func (n *failingNode) send(ctx context.Context, server, tool string) string {
	path := "/mcp"
	if server != "" {
		path = "/servers/" + server + path
	}
	params := fmt.Appendf(nil, `{"name":%q,"_meta":{%q:"2026-07-28",%q:{}}}`, tool, mcp.MetaProtocolVersion, mcp.MetaClientCapabilities)
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.mcp+path, bytes.NewReader(mcp.Request(mcp.NumberID(1), mcp.ToolsCall, params).Bytes()))
	r.Header = http.Header{
		"Authorization": {"Bearer " + secret}, "Content-Type": {"application/json"}, "Accept": {"application/json"}, "Mcpraft-Request-Id": {server + "." + tool},
		"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {mcp.ToolsCall}, "Mcp-Name": {strings.TrimPrefix(tool, "mismatched-")},
	}
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

// awaitCall returns the only call that matches filter, once it has ended.
func (n *guardedNode) awaitCall(filter adminapi.AuditFilter) (call adminapi.AuditRow) {
	n.t.Helper()
	filter.Calls = true
	n.eventually(fmt.Sprintf("one call matches %+v", filter), func() bool {
		page, info, err := n.admin.Audit(n.t.Context(), &adminapi.AuditRequest{AuditFilter: filter})
		n.must(nil, info, err)
		if len(page.Items) != 1 {
			return false
		}
		call = page.Items[0]
		return call.Details.Outcome != "began"
	})
	return call
}

func TestEachCauseComesFromARealFailure(t *testing.T) {
	t.Parallel()
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	var panics atomic.Bool
	socket := t.TempDir() + "/s" // nothing listens there, whereas another test could take a free port
	n := startFailingNode(t, func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == "stopped.test:80" {
			network, addr = "unix", socket
		}
		if addr == "bug.test:80" && panics.Load() {
			panic("a bug")
		}
		return dialWithoutDNS(ctx, network, addr)
	})
	n.propose(&fsm.PutCredential{Credential: record.Credential{Name: "own", Kind: record.CredentialKey, Login: record.Login{Personal: true, Origins: []string{n.url}}}})
	for _, u := range []record.Upstream{
		{Alias: "typo", URL: "http://typo.test/mcp"},
		{Alias: "stopped", URL: "http://stopped.test/mcp"},
		{Alias: "bug", URL: "http://bug.test/mcp"},
		{Alias: "untrusted", URL: untrusted.URL},
		{Alias: "off", Disabled: true},
		{Alias: "desk", Credential: "own"},
		{Alias: "hasty", RequestTimeout: 1000},
		{Alias: "small", Pool: record.Pool{Size: 1, Timeout: 100}},
		{Alias: "files", Transport: record.TransportStdio, Command: "exits"},
	} {
		n.add(u)
	}
	n.guardrail("never", `{"on":["tool/crm/refund"],"action":"block"}`)
	n.guardrail("leaks", `{"on":["tool/crm/get"],"detect":["secrets"],"action":"block"}`)

	seen := make(map[string]bool)
	check := func(n *failingNode, id, code, status, summary string) {
		t.Helper()
		got := n.awaitCall(adminapi.AuditFilter{RequestID: id})
		seen[got.Details.Cause] = true
		if c := got.Call; got.Details.Cause != code || c.Status != status || !strings.Contains(c.Summary, summary) || c.NextStep == "" || got.Details.ErrorText != "" {
			t.Errorf("%s: got %+v with %+v, want %s, %s, %q", id, c, got.Details, code, status, summary)
		}
	}
	for _, c := range []struct{ server, tool, cause, status, summary string }{
		{"crm", "limited", callcause.Denied, "denied", "Rate limit closed was exceeded"},
		{"crm", "refund", callcause.Denied, "denied", "Guardrail never blocked the call"},
		{"crm", "get", callcause.Denied, "denied", "Guardrail leaks withheld the result"},
		{"crm", "mismatched-header", callcause.InvalidRequest, "not sent", "invalid"},
		{"", "nothing", callcause.UnknownName, "not sent", "No tool has this name"},
		{"desk", "get", callcause.LoginRequired, "not sent", "connected to desk"},
		{"typo", "get", callcause.DNS, "not sent", "host name of typo"},
		{"stopped", "get", callcause.Connect, "not sent", "connect to stopped"},
		{"untrusted", "get", callcause.TLS, "not sent", "does not trust"},
		{"off", "get", callcause.Unavailable, "not sent", "off is disabled"},
		{"crm", "500", callcause.HTTPStatus, "may have run", "crm responded with HTTP 500"},
		{"crm", "403", callcause.HTTPStatus, "failed", "crm responded with HTTP 403"},
		{"crm", "rpc", callcause.RPCError, "failed", "error -32000"},
		{"crm", "reject", callcause.ToolError, "tool error", "reported an error"},
		{"crm", "html", callcause.BadResponse, "may have run", "other than MCP"},
		{"crm", "garbage", callcause.BadResponse, "may have run", "malformed HTTP"},
		{"crm", "drop", callcause.ConnectionLost, "may have run", "connection to crm was lost"},
		{"files", "get", callcause.ProcessExited, "may have run", "process of files"},
		{"hasty", "slow", callcause.Timeout, "may have run", "hasty did not respond"},
	} {
		if response := n.send(t.Context(), c.server, c.tool); strings.Contains(response, `"cause`) {
			t.Errorf("the client received the cause: %s", response)
		}
		check(n, c.server+"."+c.tool, c.cause, c.status, c.summary)
	}

	var calling sync.WaitGroup
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	n.eventually("the listing has released the pool slot", func() bool {
		_, ok := n.server.catalog.Now().All.Find(catalog.Tool, "small__get")
		return ok
	})
	calling.Go(func() { n.send(ctx, "small", "hang") })
	<-n.hanging
	n.send(ctx, "small", "send")
	check(n, "small.send", callcause.Overloaded, "not sent", "no capacity")
	disconnect()
	check(n, "small.hang", callcause.Canceled, "canceled", "canceled")

	panics.Store(true)
	n.send(t.Context(), "bug", "get")
	panics.Store(false)
	check(n, "bug.get", callcause.Internal, "may have run", "internal error")

	strict := startFailingNode(t, nil) // does not allow the loopback address of its own mock
	strict.send(t.Context(), "crm", "get")
	check(strict, "crm.get", callcause.AddressBlocked, "not sent", "address of crm")

	calling.Go(func() { n.send(t.Context(), "crm", "hang") })
	<-n.hanging
	n.end(t)
	calling.Wait()
	_, rows := rowsOf(t, n.dir, "n1")
	seen[callcause.NodeLost] = slices.ContainsFunc(rows, func(r auditstore.Row) bool { return r.Resource == "crm/hang" && r.Details.Cause == callcause.NodeLost })
	for _, code := range callcause.All() {
		if code = callcause.General(code); !seen[code] && code != callcause.AwaitingApproval { // test/cluster covers the rest
			t.Errorf("no failure had the cause %s", code)
		}
	}
}

func TestErrorTextIsRedactedAndTruncated(t *testing.T) {
	t.Parallel()
	n := startFailingNode(t, dialWithoutDNS)
	n.credential("key", "Bearer upstream-credential")
	n.add(record.Upstream{Alias: "verbose", Credential: "key"})
	n.guardrail("mail", `{"on":["server/verbose"],"detect":["email"],"action":"redact","observe":true}`)
	textOf := func(tool string) string {
		n.send(t.Context(), "verbose", tool)
		return n.awaitCall(adminapi.AuditFilter{RequestID: "verbose." + tool}).Details.ErrorText
	}
	for tool, want := range map[string]string{"500": "database pool exhausted", "rpc": "database pool exhausted", "drop": "", "get": ""} {
		if got := textOf(tool); got != want {
			t.Errorf("%s: got %q, want %q", tool, got, want)
		}
	}
	text := textOf("reject")
	leaked := slices.ContainsFunc([]string{"upstream-credential", leakOf, "ann@"}, func(s string) bool { return strings.Contains(text, s) })
	if leaked || !strings.HasPrefix(text, "bad key ") || len(text) > 512 {
		t.Errorf("the text has %d bytes: %s", len(text), text)
	}
}

func TestErrorTextOmitsACredentialThatIsReplacedDuringTheCall(t *testing.T) {
	t.Parallel()
	n := startFailingNode(t, dialWithoutDNS)
	n.credential("key", "Bearer former-credential")
	n.add(record.Upstream{Alias: "verbose", Credential: "key"})
	var calls sync.WaitGroup
	defer calls.Wait()
	calls.Go(func() { n.send(t.Context(), "verbose", "rotate") })
	<-n.hanging
	old, _, readErr := n.admin.Credential(t.Context(), &adminapi.CredentialRequest{Name: "key"})
	r := &adminapi.PutCredentialRequest{Name: "key"}
	r.Kind, r.Secret, r.IfMatch = record.CredentialHeader, "Bearer current-credential", old.Revision
	_, info, err := n.admin.PutCredential(t.Context(), r)
	close(n.rotated)
	n.must(nil, info, errors.Join(readErr, err))
	text := n.awaitCall(adminapi.AuditFilter{RequestID: "verbose.rotate"}).Details.ErrorText
	if !strings.HasPrefix(text, "bad key ") || strings.Contains(text, "former-credential") {
		t.Errorf("the text is %s", text)
	}
}

func TestUpstreamCannotClaimAStatusOrCause(t *testing.T) {
	t.Parallel()
	n := startFailingNode(t, dialWithoutDNS)
	for tool, want := range map[string]string{"forged-error": "rpc_error 0", "forged-result": "tool_error 0", "forged-429": "rpc_error 429"} {
		n.send(t.Context(), "crm", tool)
		d := n.awaitCall(adminapi.AuditFilter{RequestID: "crm." + tool}).Details
		if got := fmt.Sprint(d.Cause, " ", d.UpstreamStatus); got != want {
			t.Errorf("%s: %s, want %s", tool, got, want)
		}
	}
}

func TestClientsLearnHowToReportAFailure(t *testing.T) {
	t.Parallel()
	n := startFailingNode(t, dialWithoutDNS)
	expectText(t, n.send(t.Context(), "crm", "reject"), `"io.github.mcpraft/request_id":"crm.reject"`)
	expectText(t, n.send(t.Context(), "crm", "403"), "denied this request", `"retryable":false`)

	response := n.open(matrixCell{transport: "http", endpoint: "/servers/crm/mcp", version: mcp.V20251125}, secret, nil).call("reject", `{}`)
	id, _ := mcp.Text(mcp.Field([]byte(response), "result", "_meta", "io.github.mcpraft/request_id"))
	if id == "" || n.awaitCall(adminapi.AuditFilter{RequestID: id}).Details.Session == "" {
		t.Errorf("a session's call cannot be found from its result %s", response)
	}
}

func TestATaskThatWaitedForApprovalIsOneCall(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, time.Minute)
	n.guardrail("refunds", `{"on":["crm__refund"],"action":"approve"}`)
	c := n.openWithTasks(modernOverHTTP, n.token("ann"))
	task := c.startTask("refund", `{}`)
	if shown, _, err := n.admin.Task(t.Context(), &adminapi.TaskRequest{ID: taskID.FindString(task)}); err != nil || shown.Approval != "a-1" {
		t.Errorf("the task is %+v, %v", shown, err)
	}
	n.awaitCall(adminapi.AuditFilter{Denial: "approval"})
	n.decide("a-1", "allow")
	n.finish(c, task)
	if ended := n.awaitCall(adminapi.AuditFilter{Outcome: "ok"}); n.awaitCall(adminapi.AuditFilter{}).ID != ended.ID {
		t.Error("the call is not listed by its last event")
	}
}

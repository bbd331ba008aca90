package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/pem"
	"fmt"
	"html"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/goclient"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
)

// A faultyCluster has the upstream crm, which is served by serveFaults, and one user.
type faultyCluster struct {
	*logintest.LoginCluster
	network  faultyNetwork
	address  string // of serveFaults
	user     *logintest.User
	requests atomic.Int64
	messages atomic.Int64 // to the command exits
}

func startFaultyCluster(t *testing.T, settings ...string) *faultyCluster {
	c := &faultyCluster{LoginCluster: logintest.NewLoginCluster(t, settings...)}
	server := clustertest.NewServer(http.HandlerFunc(serveFaults))
	t.Cleanup(server.Close)
	c.address, c.BeforeDial = server.URL, c.network.beforeDial
	c.WriteCommands(fmt.Sprintf("exits: {command: %q}\nmissing: {command: \"127.0.0.1:1\"}\n", startFaultyProgram(t, &c.messages)))
	c.StartNodes()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.user = c.User("ann")
	c.MustAll("audit settings --calls", "upstreams add crm "+c.address)
	return c
}

// send calls a tool at the second node, and returns the request ID and the message that the client receives.
// The target is NAME for /mcp, or else ENDPOINT NAME.
func (c *faultyCluster) send(ctx context.Context, target, arguments string) (id, message string) {
	return c.sendTo(ctx, 1, target, arguments)
}

func (c *faultyCluster) sendTo(ctx context.Context, node int, target, arguments string) (id, message string) {
	path, name, ok := strings.Cut(target, " ")
	if !ok {
		path, name = "/mcp", target
	}
	id = fmt.Sprintf("request-%04d", c.requests.Add(1))
	params := fmt.Appendf(nil, `{"name":%q,"arguments":%s,"_meta":{%q:%q,%q:{}}}`, name, cmp.Or(arguments, "{}"), mcp.MetaProtocolVersion, goclient.ModernEra, mcp.MetaClientCapabilities)
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.MCPAddrs()[node]+path, bytes.NewReader(mcp.Request(mcp.NumberID(1), mcp.ToolsCall, params).Bytes()))
	r.Header = http.Header{
		"Authorization": {"Bearer " + c.user.Token}, "Content-Type": {"application/json"}, "Accept": {"application/json"}, "Mcpraft-Request-Id": {id},
		"Mcp-Protocol-Version": {goclient.ModernEra}, "Mcp-Method": {mcp.ToolsCall}, "Mcp-Name": {strings.TrimPrefix(name, "mismatched-")},
	}
	res, err := c.Transport.RoundTrip(r)
	if err != nil {
		return id, err.Error()
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	if m := clientText.FindSubmatch(body); m != nil {
		message, _ = mcp.Text(m[1])
	}
	return id, cmp.Or(message, string(body))
}

var (
	clientText = regexp.MustCompile(`"(?:message|text)":("(?:[^"\\]|\\.)*")`)
	varying    = regexp.MustCompile(`request-\d+|a-\d+|\d{4}-\d\d-\d\d.\d\d:\d\d:\d\d`)
)

// recordOf returns the call that calls show finds for a request.
func (c *faultyCluster) recordOf(id string) adminapi.AuditRow {
	c.T.Helper()
	var found struct{ Items []adminapi.AuditRow }
	clustertest.Eventually(c.T, id+" is recorded", func() bool {
		time.Sleep(time.Second)
		if _, _, code := c.Run("calls", "show", id); code != 0 {
			return false
		}
		found.Items = nil
		c.RunJSON(&found, "calls", "show", id)
		return found.Items[0].Details.Outcome != "began"
	})
	return found.Items[0]
}

// portal returns the text of the item of a portal page that contains key.
func (c *faultyCluster) portal(page, element, key string) string {
	c.T.Helper()
	p, err := c.user.SignIn(c.URL + "/connections/-/" + page)
	if err != nil {
		c.T.Fatal(err)
	}
	for item := range strings.SplitSeq(p.Text, "<"+element) {
		if item, _, _ = strings.Cut(item, "</"+element+">"); strings.Contains(item, key) {
			return html.UnescapeString(logintest.VisibleText("<" + element + item))
		}
	}
	return ""
}

// A failure is one way in which a call can fail.
type failure struct {
	target, cause, status string
	client, summary       string // parts of what the client and the administrator read

	arguments string
	before    func()
	during    func(disconnect func()) // runs a second after the call has started
	twice     bool                    // two identical calls run at once, of which one fails
}

// provoke returns the request ID and the message of a call that fails as f describes. Some failures need
// earlier calls, or the end of a listing.
func (c *faultyCluster) provoke(f failure) (id, message string) {
	if f.before != nil {
		f.before()
	}
	for range 10 {
		ctx, disconnect := context.WithCancel(c.T.Context())
		var ids, messages [2]string
		var calls sync.WaitGroup
		calls.Go(func() { ids[0], messages[0] = c.send(ctx, f.target, f.arguments) })
		if f.twice {
			calls.Go(func() { ids[1], messages[1] = c.send(ctx, f.target, f.arguments) })
		}
		if f.during != nil {
			time.Sleep(time.Second)
			f.during(disconnect)
		}
		calls.Wait()
		disconnect()
		i := slices.IndexFunc(messages[:], func(m string) bool { return strings.Contains(m, f.client) })
		if id, message = ids[max(i, 0)], messages[max(i, 0)]; i >= 0 || f.during != nil {
			break
		}
		time.Sleep(time.Second)
	}
	return id, message
}

// addFaults adds the upstreams and the policies that failures needs.
func (c *faultyCluster) addFaults(t *testing.T) {
	untrusted := clustertest.NewUnstartedServer(http.NotFoundHandler())
	untrusted.Config.ErrorLog = fakes.DiscardLog
	untrusted.StartTLS()
	t.Cleanup(untrusted.Close)
	c.WriteFile("untrusted.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: untrusted.Certificate().Raw})))
	for _, upstream := range []string{
		"typo http://typo.test/mcp", "private http://private.test/mcp", "silent http://silent.test/mcp", "bug http://bug.test/mcp",
		"misnamed http://misnamed.test/mcp", "expired http://expired.test/mcp", "alerting http://alerting.test/mcp", "protected @/oauth",
		"stopped http://127.0.0.1:1/mcp", "untrusted " + untrusted.URL, "plain " + strings.Replace(c.address, "http", "https", 1),
		"patient @", "modern @/modern", "locked @/401", "ancient @/ancient", "forgetful @/forgetful", "off @ --disabled", "keyed @ --header X-Api-Key:0123456789", "unkeyed @ --secret absent",
		"desk @ --personal-key X-Api-Key", "hasty @ --request-timeout 1s", "small @ --pool-size 1 --pool-timeout 100ms --request-timeout 2s",
	} {
		c.MustAll("upstreams add " + strings.ReplaceAll(upstream, "@", c.address) + " --wait 0")
	}
	c.AddCommand("exits")
	c.AddCommand("missing", "--wait", "0")
	local := &adminapi.PutUpstreamRequest{Alias: "local", Transport: record.TransportClient}
	if _, _, err := c.Client().PutUpstream(t.Context(), local); err != nil {
		t.Fatal(err)
	}
	c.MustAll(
		"tools hide crm__hidden",
		"limits put closed --limit 1 --window 24h --on crm__limited",
		"guardrails put never --on crm__blocked --action block",
		"guardrails put leaks --on crm__leak --detect email --action block",
		"guardrails put dlp --on crm__unchecked --webhook http://127.0.0.1:1/check",
		"guardrails put retries --on crm__once --action once",
		"guardrails put others --on crm__approve,crm__deny,crm__share,crm__bulky,patient__hang,modern__good --action approve",
		"guardrails put self --on crm__confirm --action approve --by self",
		"guardrails put brief --on crm__expire --action approve --decide-within 5s",
		"guardrails put changing --on crm__cancel --action approve",
	)
}

// decide allows or denies the pending approval of a tool.
func (c *faultyCluster) decide(decision, tool string) {
	var pending adminapi.Page[adminapi.Approval]
	c.RunJSON(&pending, "approvals", "ls")
	for _, a := range pending.Items {
		if a.Tool == tool {
			c.Must("approvals", decision, a.ID, "--reason", "checked")
		}
	}
}

func (c *faultyCluster) failures(t *testing.T) []failure {
	const notSent, mayHaveRun, waiting = "not sent", "may have run", "waiting for approval"
	fails := func(target, code, status, client, summary string) failure {
		return failure{target: target, cause: code, status: status, client: client, summary: summary}
	}
	before := func(do func(), f failure) failure { f.before = do; return f }
	during := func(do func(disconnect func()), f failure) failure { f.during = do; return f }
	twice := func(f failure) failure { f.twice = true; return f }
	with := func(arguments string, f failure) failure { f.arguments = arguments; return f }
	// beside runs n other calls of the same tool while f fails.
	beside := func(n int, arguments func(int) string, then func(), f failure) failure {
		ctx, cancel := context.WithCancel(t.Context())
		var calls sync.WaitGroup
		f.before = func() {
			for i := range n {
				calls.Go(func() { c.send(ctx, f.target, arguments(i)) })
				time.Sleep(100 * time.Millisecond)
			}
			then()
		}
		f.during = func(func()) { time.Sleep(10 * time.Second); cancel(); calls.Wait() }
		return f
	}
	none, numbered := func(int) string { return "" }, func(i int) string { return fmt.Sprintf(`{"n":%d}`, i) }
	return []failure{
		fails("crm__nothing", callcause.UnknownName, notSent, "not found", "No tool has this name"),
		fails("crm__hidden", callcause.Denied, "denied", "not found", "is hidden"),
		fails("/servers/crm/mcp mismatched-good", callcause.InvalidRequest, notSent, "Mcp-Name", "invalid"),
		fails("off__good", callcause.Disabled, notSent, "off is disabled", "off is disabled"),
		fails("local__good", callcause.RunsInClients, notSent, "runs in its clients", "runs in its clients"),
		before(func() { c.MustAll("upstreams add slow " + c.address + "/hang --wait 0") },
			fails("slow__good", callcause.NotListed, notSent, "not been listed yet", "not been listed yet")),
		before(func() { time.Sleep(time.Minute) }, fails("slow__good", callcause.ListFailed, notSent, "could not be listed", "could not be listed")),
		before(func() {
			c.MustAll("upstreams add moved "+c.address, "upstreams set moved --url http://127.0.0.1:1/mcp")
		},
			fails("moved__new", callcause.ListOutdated, notSent, "could not be listed", "last list of moved")),

		fails("stopped__good", callcause.Connect, notSent, "connection refused", "could not connect to stopped, so its tools are unknown"),
		fails("untrusted__good", callcause.UntrustedCA, notSent, "not trusted", "does not trust"),
		fails("/servers/misnamed/mcp good", callcause.WrongName, notSent, "--server-name", "for another name"),
		fails("/servers/expired/mcp good", callcause.CertificateExpired, notSent, "renew", "has expired"),
		fails("/servers/alerting/mcp good", callcause.TLS, notSent, "cannot be reached", "TLS handshake"),
		fails("/servers/protected/mcp good", callcause.LoginMissing, "failed", "--login personal", "requires an OAuth login"),
		fails("locked__good", callcause.CredentialMissing, notSent, "requires credentials", "has none (HTTP 401)"),
		fails("missing__good", callcause.NotStarted, notSent, "cannot be started", "could not be started"),
		fails("moved__good", callcause.Connect, notSent, "connection refused", "could not connect to moved"),
		fails("/servers/typo/mcp good", callcause.DNS, notSent, "does not resolve", "did not resolve"),
		fails("/servers/private/mcp good", callcause.AddressBlocked, notSent, "address is not allowed", "is not allowed"),
		fails("/servers/silent/mcp good", callcause.ConnectTimeout, notSent, "timed out", "timed out"),
		fails("/servers/plain/mcp good", callcause.NoTLS, notSent, "does not support TLS", "does not use TLS"),
		fails("/servers/ancient/mcp good", callcause.UnsupportedVersion, notSent, "1999-01-01", "protocol version"),
		fails("/servers/forgetful/mcp good", callcause.SessionsLost, notSent, "keeps losing", "keeps losing"),
		fails("/servers/unkeyed/mcp good", callcause.CredentialUnusable, notSent, "no upstream secret", "could not load"),
		fails("/servers/desk/mcp good", callcause.LoginRequired, notSent, "/connections/", "No working account"),

		fails("crm__421", callcause.HostRejected, "failed", "--host-header", "the Host header"),
		fails("crm__429", callcause.HTTPStatus, "failed", "HTTP 429", "HTTP 429"),
		fails("crm__500", callcause.HTTPStatus, mayHaveRun, "HTTP 500", "HTTP 500"),
		fails("crm__502", callcause.HTTPStatus, mayHaveRun, "HTTP 502", "HTTP 502"),
		fails("keyed__401", callcause.CredentialRejected, mayHaveRun, "rejected this gateway's credentials", "rejected the gateway's credential"),
		fails("keyed__scope", callcause.ScopeMissing, "failed", "another scope", "requires a scope"),
		fails("keyed__firewall", callcause.WebPage, "failed", "firewall or proxy", "A web page responded"),
		fails("crm__rpc", callcause.RPCError, "failed", "no database", "JSON-RPC error -32000"),
		fails("crm__error", callcause.ToolError, "tool error", "no customer", "reported an error"),
		fails("crm__html", callcause.NotMCP, mayHaveRun, "an MCP message", "other than MCP"),
		fails("crm__garbage", callcause.MalformedHTTP, mayHaveRun, "malformed HTTP", "malformed HTTP"),
		fails("crm__empty", callcause.EmptyResponse, mayHaveRun, "without a message", "without a message"),
		fails("crm__brotli", callcause.UnsupportedEncoding, mayHaveRun, "compressed", "compressed"),
		fails("crm__large", callcause.TooLarge, mayHaveRun, "exceeds the limit", "size limit"),
		fails("crm__redirect", callcause.Redirect, mayHaveRun, "redirects", "redirects"),
		fails("crm__id", callcause.BadResponse, mayHaveRun, "violated the protocol", "cannot use"),
		fails("crm__drop", callcause.ConnectionLost, mayHaveRun, "was lost", "was lost"),
		fails("crm__once", callcause.Unavailable, "repeat", "your identical call", "identical call is unknown"),
		fails("exits__good", callcause.ProcessExited, mayHaveRun, "ended before it responded", "process of exits"),
		fails("hasty__hang", callcause.Timeout, mayHaveRun, "did not respond", "did not respond"),
		twice(fails("small__hang", callcause.Overloaded, notSent, "pool slots", "no capacity")),
		beside((512<<20)/hoardBytes, none, func() {}, fails("crm__hoard", callcause.NoMemory, notSent, "memory for large results", "no free memory")),

		fails("crm__limited", callcause.Denied, "denied", "rate limit closed", "Rate limit closed"),
		fails("crm__blocked", callcause.Denied, "denied", "never", "Guardrail never blocked"),
		fails("crm__leak", callcause.Denied, "denied", "leaks", "Guardrail leaks withheld"),
		fails("crm__unchecked", callcause.Denied, "denied", "dlp", "its check failed"),
		fails("crm__approve", callcause.AwaitingApproval, waiting, "is pending", "had not decided"),
		fails("crm__confirm", callcause.AwaitingConfirmation, waiting, "can confirm", "had not confirmed"),
		during(func(func()) { c.decide("deny", "deny") }, fails("crm__deny", callcause.ApprovalDenied, "denied", "was denied", "was denied")),
		during(func(func()) {}, fails("crm__expire", callcause.ApprovalExpired, "denied", "has expired", "expired")),
		during(func(func()) { c.MustAll("guardrails put changing --approvals 2") },
			fails("crm__cancel", callcause.ApprovalCanceled, "denied", "was canceled", "was canceled")),
		twice(during(func(func()) { time.Sleep(10 * time.Second); c.decide("allow", "share") },
			fails("crm__share", callcause.ApprovalUsed, "denied", "has used approval", "used the approval"))),
		with(`{"text":"`+strings.Repeat("x", record.MaxApprovalArguments)+`"}`, fails("crm__bulky", callcause.ApprovalTooLarge, "denied", "Split it", "too large for an approval")),
		with(`{},"inputResponses":{"a":{"action":"accept"}}`, fails("modern__good", callcause.ApprovalNotContinued, "denied", "does not continue", "did not continue")),
		beside(1, none, func() { time.Sleep(time.Second); c.decide("allow", "hang"); time.Sleep(10 * time.Second) },
			fails("patient__hang", callcause.ApprovalRunning, "denied", "has not finished", "had not finished")),
		beside(fsm.MaxUserActiveApprovals, numbered, func() {}, fails("crm__bulky", callcause.ApprovalLimit, "denied", "open approval requests", "Too many approvals")),
		before(func() { c.Nodes[0].Kill(); c.Nodes[2].Kill() }, during(func(func()) {
			time.Sleep(15 * time.Second)
			c.Start(0)
			c.Start(2)
			for i := range c.Nodes {
				c.Ready(i)
			}
			c.AwaitApplied()
		}, fails("crm__bulky", callcause.ApprovalNotRequested, "denied", "cannot record it now", "could not request an approval"))),

		during(func(disconnect func()) { disconnect() }, fails("crm__hang", callcause.Canceled, "canceled", "canceled", "canceled")),
		before(func() { c.network.panics.Store(true); t.Cleanup(func() { c.network.panics.Store(false) }) },
			fails("/servers/bug/mcp good", callcause.Internal, mayHaveRun, "internal error", "internal error")),
		during(func(func()) { c.network.panics.Store(false); c.StopAndStart(1) }, fails("crm__hang", callcause.NodeLost, mayHaveRun, "node", "node stopped")),
	}
}

func TestTheClientTheRecordAndThePortalAgreeOnEveryCause(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFaultyCluster(t, "mcp.approval_hold=20s")
		c.addFaults(t)
		unseen, messages, advice := callcause.All(), make(map[string]string), make(map[string]bool)
		// See TestIDJAGDenial, and TestConnectCauseNamesTheFix in package upstream.
		elsewhere := []string{callcause.ProviderDenied, callcause.ProxyFailed, callcause.ClientCertificate}
		unseen = slices.DeleteFunc(unseen, func(code string) bool { return slices.Contains(elsewhere, code) })
		for _, f := range c.failures(t) {
			id, message := c.provoke(f)
			r := c.recordOf(id)
			code, call := callcause.Join(r.Details.Cause, r.Details.Subcause), r.Call
			unseen = slices.DeleteFunc(unseen, func(other string) bool { return other == code })
			if !strings.Contains(message, f.client) || code != f.cause || call.Status != f.status || !strings.Contains(call.Summary, f.summary) {
				t.Errorf("%s: the client read %.300q, and the record has %s, %+v; want %q, %s, %s, %q", f.target, message, code, call, f.client, f.cause, f.status, f.summary)
			}

			verdict, message := call.Status+": "+call.Summary, varying.ReplaceAllString(message, "")
			if call.Server != "" { // the name of a server does not distinguish two records
				verdict = strings.ReplaceAll(verdict, call.Server, "")
			}
			if other, ok := messages[verdict]; ok && other != message {
				t.Errorf("%q and %q have the same record, %q", other, message, verdict)
			}
			messages[verdict] = message

			status, summary := call.Status, call.Summary
			if r.Details.Denial == "hidden" || code == callcause.ListOutdated {
				status, summary = "not sent", "No tool has this name"
			}
			if own := c.portal("activity", "li", id); !strings.Contains(strings.ToLower(own), status) || !strings.Contains(own, summary) || strings.Contains(own, "run: mcpraft") {
				t.Errorf("%s: the portal has %q, want %s and %q", f.target, own, status, summary)
			}

			for filter, want := range map[string]bool{callcause.General(code): true, code[strings.Index(code, "/")+1:]: true, callcause.Errors: callcause.IsError(code), callcause.Denied: f.status == "denied"} {
				page, _, err := c.Client().Audit(t.Context(), &adminapi.AuditRequest{Calls: true, RequestID: id, Cause: filter})
				if err != nil || len(page.Items) > 0 != want {
					t.Errorf("%s: the cause %s selects %d calls, %v", f.target, filter, len(page.Items), err)
				}
			}
			_, command, _ := strings.Cut(call.NextStep, "run: mcpraft ")
			if strings.Contains(message, "--host-header") != strings.Contains(command, "--host-header") {
				t.Errorf("%s: the client read %q, but the advice is %q", f.target, message, call.NextStep)
			}
			advice[strings.ReplaceAll(command, "HOST", "localhost:80")] = true
		}
		if len(unseen) > 0 {
			t.Errorf("no failure had the causes %v", unseen)
		}
		c.followAdvice(t, advice)
	})
}

// followAdvice runs the commands that calls show has suggested, and those for the other denials.
func (c *faultyCluster) followAdvice(t *testing.T, commands map[string]bool) {
	id, _ := c.send(t.Context(), "crm__good", "")
	user := c.recordOf(id).User
	for _, denial := range []string{"", "role", "scope", "block", "token", "approval"} {
		call := callcause.Call{Outcome: "refused", Cause: callcause.Denied, Denial: denial, User: user, Action: record.MayCallTools, Resource: "tool/crm/good"}
		_, next := call.Explain()
		commands[strings.TrimPrefix(next.Command, "mcpraft ")] = true
	}
	c.WriteFile("FILE", "- {on: [server/crm], errors: text}\n")
	placeholders := strings.NewReplacer("'", "", ": Bearer ", ":", "--server-ca FILE", "--server-ca "+filepath.Join(c.Dir, "untrusted.crt"))
	for command := range commands {
		args := strings.Fields(placeholders.Replace(command))
		if strings.Contains(command, "login ") || strings.Contains(command, "--server-name") { // they need a browser, a provider or TLS
			args = append(args, "--help")
		}
		stdout, stderr, code := c.Run(args...)
		findsTheFailure := strings.HasPrefix(stdout, "no: ") ||
			strings.HasPrefix(command, "upstreams test") && (code != fault.Invalid.Exit() || strings.Contains(stderr, "protocol version"))
		if command == "" || code != 0 && !findsTheFailure {
			t.Errorf("mcpraft %s: exit %d\n%s%s", command, code, stdout, stderr)
		}
	}
	id, _ = c.send(t.Context(), "crm__error", "")
	if r := c.recordOf(id); r.Details.ErrorText != "no customer" || strings.Contains(r.Call.NextStep, "audit settings") {
		t.Errorf("with the suggested audit rule, the record has %q and %q", r.Details.ErrorText, r.Call.NextStep)
	}
}

func TestOnlyAdministratorsLearnWhyAnInvisibleNameFails(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFaultyCluster(t, "access.mode=enforce")
		c.MustAll(
			"upstreams add off "+c.address, "upstreams add merger "+c.address, "upstreams add moved "+c.address,
			"upstreams add down http://127.0.0.1:1/mcp", "virtual put desk --tools merger__good,crm__hidden,down__rpc",
			"upstreams disable off", "upstreams disable merger", "upstreams set moved --url http://127.0.0.1:1/mcp", "tools hide crm__hidden",
			"auth roles put some --permissions tools.call --on server/crm,server/off,server/desk,moved__good", "token roles ann --add some",
		)
		time.Sleep(5 * time.Second)
		observe := func(target, arguments string) (client, portal, admin string) {
			id, message := c.send(t.Context(), target, arguments)
			admin = c.recordOf(id).Call.Summary
			name := strings.NewReplacer(target[strings.Index(target, " ")+1:], "NAME", id, "")
			return name.Replace(message), regexp.MustCompile(`\d\d:\d\d`).ReplaceAllString(name.Replace(c.portal("activity", "li", id)), ""), admin
		}
		for _, names := range []struct{ invisible, unknown, admin string }{
			{"crm__hidden", "crm__nothing", "is hidden"},
			{"merger__good", "nobody__good", "No role allows"},
			{"down__good", "nobody__good", "No role allows"},
			{"moved__leak", "moved__nothing", "No role allows"},
			{"/servers/desk/mcp good", "/servers/desk/mcp nothing", "merger is disabled"},
			{"/servers/desk/mcp hidden", "/servers/desk/mcp nothing", "is hidden"},
			{"/servers/desk/mcp rpc", "/servers/desk/mcp nothing", "could not connect to down"},
		} {
			client, portal, admin := observe(names.invisible, "")
			wantClient, wantPortal, _ := observe(names.unknown, "")
			if client != wantClient || portal != wantPortal || portal == "" || !strings.Contains(admin, names.admin) {
				t.Errorf("%s:\nclient %q, want %q\nportal %q, want %q\nrecord %q, want %q", names.invisible, client, wantClient, portal, wantPortal, admin, names.admin)
			}
		}
		for target, arguments := range map[string]string{"off__good": "", "/servers/off/mcp good": "", "/mcp/find call_tool": `{"tool_name":"off__good"}`} {
			if _, portal, admin := observe(target, arguments); admin != "off is disabled" || !strings.Contains(portal, admin) {
				t.Errorf("%s: the record has %q, and the portal %q", target, admin, portal)
			}
		}
		if usage := c.Must("usage", "--by", "tool"); !regexp.MustCompile(`\noff +good +3 +1 +3 `).MatchString(usage) {
			t.Errorf("want three errors of off__good in:\n%s", usage)
		}
	})
}

func TestAFailedListOfPromptsDoesNotExplainAnUnknownTool(t *testing.T) {
	clustertest.Run(t, func(t *testing.T) {
		c := startFaultyCluster(t)
		c.MustAll("upstreams add part " + c.address + "/partial")
		c.Says(0, "upstreams show part", "its other lists work")
		id, message := c.send(t.Context(), "part__typo", "")
		if r := c.recordOf(id); r.Details.Cause != callcause.UnknownName || strings.Contains(message, "listed") {
			t.Errorf("the client read %q, and the record has %+v", message, r.Call)
		}
	})
}

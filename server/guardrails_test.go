package server

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// plantedToken has the format of a GitHub token. leakOf identifies it in any spelling that
// leakyUpstream uses.
var (
	leakOf       = "A1b2C3d4E5f6G7h8" + "I9j0K1l2M3n4O5p6Q7r8"
	plantedToken = "ghp" + "_" + leakOf
)

// A leakyUpstream puts plantedToken in everything that it sends. Its tools get, send and refund record
// their calls. The argument "do" selects a behavior.
type leakyUpstream struct {
	recordingUpstream
	modern  bool
	replies chan string   // to its requests
	outside chan struct{} // closed to send a log message on every GET stream, and to end the calls that wait
}

func (u *leakyUpstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	plant := strings.NewReplacer("TOKEN", plantedToken, "ESCAPED", `\u0067hp\u005f`+leakOf, "HEADER", strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")).Replace
	send := func(text string) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "data: %s\n\n", plant(text))
		_ = http.NewResponseController(w).Flush()
	}
	if r.Method == http.MethodGet {
		send(`{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"error","data":"listening"}}`)
		select {
		case <-u.outside:
			send(`{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"error","data":"outside TOKEN"}}`)
		case <-r.Context().Done():
		}
		<-r.Context().Done()
		return
	}
	body, _ := io.ReadAll(r.Body)
	m, err := mcp.Parse(body, mcp.FromUpstream)
	if err != nil || m.Kind() != mcp.KindRequest {
		if w.WriteHeader(http.StatusAccepted); err == nil && m.Method() == "" {
			u.replies <- string(body)
		}
		return
	}
	u.mu.Lock()
	u.received = append(u.received, string(body))
	u.mu.Unlock()
	const capabilities = `"capabilities":{"tools":{"listChanged":true},"prompts":{},"resources":{},"completions":{},"logging":{},"extensions":{"io.modelcontextprotocol/skills":{}}}`
	const schemas = `"inputSchema":{"type":"object","properties":{"count":{"type":"integer"}}},"outputSchema":{"properties":{"a":{"format":"email"}}}`
	result := map[string]string{
		mcp.Initialize:    `{"protocolVersion":"2025-11-25",` + capabilities + `,"serverInfo":{"name":"crm","version":"1"}}`,
		mcp.Discover:      `{"resultType":"complete","supportedVersions":["2026-07-28"],` + capabilities + `}`,
		mcp.ToolsList:     `{"tools":[{"name":"get","annotations":{"readOnlyHint":true},` + schemas + `},{"name":"send",` + schemas + `},{"name":"refund",` + schemas + `}]}`,
		mcp.PromptsList:   `{"prompts":[{"name":"get"}]}`,
		mcp.ResourcesList: `{"resources":[{"name":"get","uri":"note://get"}]}`,
		mcp.TemplatesList: `{"resourceTemplates":[]}`,
		mcp.SkillsList:    `{"skills":[{"uri":"file:///get/SKILL.md","frontmatter":{},"resources":"dynamic"}]}`,
		mcp.SkillsGet:     `{"skill":{"uri":"file:///get/SKILL.md","frontmatter":{"description":"TOKEN"},"resources":"dynamic"}}`,
		mcp.PromptsGet:    `{"description":"TOKEN","messages":[{"role":"user","content":{"type":"text","text":"ESCAPED"}}]}`,
		mcp.ResourcesRead: `{"contents":[{"uri":"note://get","text":"TOKEN"}]}`,
		mcp.Complete:      `{"completion":{"values":["TOKEN"]}}`,
		mcp.ToolsCall: `{"content":[{"type":"text","text":"ran TOKEN HEADER"},{"type":"resource","resource":{"uri":"note://a?t=TOKEN","text":"ESCAPED"}},` +
			`{"type":"resource_link","name":"TOKEN","uri":"note://b"}],"structuredContent":{"a":"TOKEN","b":[{"data":"ESCAPED"}]},"_meta":{"c":"TOKEN"}}`,
		"vendor/run": `{"a":"TOKEN"}`,
	}[m.Method()]
	response := `"result":` + cmp.Or(result, "{}")
	switch do, _ := mcp.Text(mcp.Field(m.Params(), "arguments", "do")); {
	case m.Method() == mcp.Discover && !u.modern:
		response = `"error":{"code":-32601,"message":"no"}`
	case do == "crash":
		http.Error(w, plant("failed with TOKEN"), http.StatusInternalServerError)
		return
	case do == "hang":
		<-r.Context().Done()
		return
	case do == "wait":
		select {
		case <-u.outside:
		case <-r.Context().Done():
			return
		}
	case do == "large":
		response = `"result":{"content":[{"type":"text","text":"` + strings.Repeat("x", 1<<20) + `"}]}`
	case do == "fail":
		response = `"error":{"code":-32000,"message":"TOKEN","data":{"a":"ESCAPED"}}`
	case do == "input" && string(mcp.Field(m.Params(), "requestState")) != `"own.state"`:
		response = `"result":{"resultType":"input_required","requestState":"own.state","inputRequests":{"k":{"method":"elicitation/create","params":{"message":"TOKEN"}}}}`
	case do == "confirm-key":
		response = `"result":{"resultType":"input_required","requestState":"own.state","inputRequests":{"k":{"method":"elicitation/create","params":{"message":"HEADER"}}}}`
	case do == "task":
		response = `"result":{"resultType":"task","taskId":"u","status":"working","statusMessage":"TOKEN","pollIntervalMs":1}`
	case m.Method() == mcp.TasksGet && len(u.containing(mcp.TasksUpdate)) == 0:
		response = `"result":{"status":"input_required","pollIntervalMs":1,"inputRequests":{"k":{"method":"elicitation/create","params":{"message":"TOKEN"}}}}`
	case m.Method() == mcp.TasksGet:
		response = `"result":{"status":"completed","result":{"content":[{"type":"text","text":"ran TOKEN"}]}}`
	case do == "stream":
		send(`{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"error","data":{"a":"TOKEN"}}}`)
		send(`{"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":` + string(mcp.Meta(m.Params(), "progressToken")) + `,"progress":1,"message":"ESCAPED"}}`)
	case do == "ask":
		send(`{"jsonrpc":"2.0","id":"q","method":"elicitation/create","params":{"message":"TOKEN","requestedSchema":{"type":"object","properties":{}}}}`)
		response = `"result":{"content":[{"type":"text","text":` + string(mcp.Quote(fmt.Sprint("leaked: ", strings.Contains(<-u.replies, leakOf)))) + `}]}`
	}
	send(`{"jsonrpc":"2.0","id":` + string(m.ID()) + `,` + response + `}`)
}

// A guardedNode is a node with a leakyUpstream named crm, and the virtual server desk.
type guardedNode struct {
	*instance
	t        *testing.T
	dir, tcp string
	upstream *leakyUpstream
	admin    *adminapi.Client
	tokens   int

	mu  sync.Mutex
	log bytes.Buffer
}

func (n *guardedNode) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.Write(p)
}

func startGuardedNode(t *testing.T, modern bool, hold time.Duration) *guardedNode {
	n := &guardedNode{t: t, dir: t.TempDir(), upstream: &leakyUpstream{modern: modern, replies: make(chan string, 16), outside: make(chan struct{})}}
	server := httptest.NewServer(n.upstream)
	t.Cleanup(server.Close)
	c := testConfig(t, n.dir)
	c.TCP, c.Gateway.SSE, c.Gateway.AllowPrivate, c.Gateway.ApprovalHold = listen(t), true, true, hold
	c.Cache, c.Gateway.Tasks.PromoteAfter = cache.Options{Memory: 16 << 20}, -1
	c.Logger = slog.New(slog.NewTextHandler(n, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c.Seed = &Seed{Sessions: record.DefaultSessionSettings(), Audit: record.AuditSettings{Calls: true, Rules: []record.AuditRule{{Arguments: record.ArgumentsPlain}}}}
	n.instance, n.tcp = start(t, c), c.TCP.Addr().String()
	n.admin = n.client(t, false)
	n.credential("crm", "Bearer upstream-credential")
	n.propose(&fsm.PutUpstream{Upstream: record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: server.URL, Credential: "crm", Cache: []record.CacheRule{{What: record.CacheTool, Name: "get", TTL: 60_000}}}})
	n.propose(&fsm.PutVirtual{Virtual: record.Virtual{Name: "desk", Items: []record.VirtualItem{
		{Of: "tool/crm/get", As: "crm__get", Pinned: true}, {Of: "prompt/crm/get", As: "crm__get"}, {Of: "resource/crm/*"},
	}}})
	n.eventually("the upstream is listed", func() bool {
		view, ok := n.server.catalog.Now().Virtual("desk")
		return ok && len(view.Items(catalog.Tool)) > 0
	})
	return n
}

func (n *guardedNode) eventually(what string, done func() bool) {
	n.t.Helper()
	for deadline := time.After(time.Minute); !done(); {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-deadline:
			n.t.Fatal("timed out waiting until " + what)
		}
	}
}

func (n *guardedNode) must(_ any, _ adminapi.Info, err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *guardedNode) propose(c fsm.Command) {
	n.t.Helper()
	_, err := n.server.node.Propose(n.t.Context(), raftnode.Request{Actor: record.Principal{Issuer: "test", Subject: "admin"}, Command: c})
	n.must(nil, adminapi.Info{}, err)
}

func (n *guardedNode) credential(name, secret string) {
	n.must(n.admin.PutCredential(n.t.Context(), &adminapi.PutCredentialRequest{Name: name, Kind: record.CredentialHeader, Secret: secret}))
}

func (n *guardedNode) guardrail(name, spec string) {
	n.t.Helper()
	n.must(n.admin.PutObject(n.t.Context(), record.GuardrailKind, name, json.RawMessage(spec), adminapi.WriteOptions{}))
}

// token returns a new API token, whose name is t followed by n.tokens.
func (n *guardedNode) token(user string, roles ...adminapi.HeldRole) string {
	n.tokens++
	spec := adminapi.TokenSpec{Name: fmt.Sprint("t", n.tokens), User: &adminapi.Principal{Issuer: "https://corp.example", Subject: user}, Roles: roles}
	return n.tokenOfOneDelegate(spec)
}

// tokenOfOneDelegate creates a token that has the same holder as the user's other tokens from this method, as if
// one of them had created it.
func (n *guardedNode) tokenOfOneDelegate(spec adminapi.TokenSpec) string {
	created, info, err := n.admin.CreateToken(n.t.Context(), &adminapi.CreateTokenRequest{TokenSpec: spec})
	n.must(nil, info, err)
	view, _, err := n.server.node.Read(n.t.Context(), raftnode.ReadOptions{Mode: raftnode.Linearizable})
	n.must(nil, info, err)
	defer view.Close()
	stored, err := view.Token(0, spec.Name)
	n.must(nil, info, err)
	stored.Holding = &record.Holding{Holder: record.Holder{Delegate: 1}}
	n.propose(&fsm.PutToken{Token: stored, IfRevision: stored.Revision})
	return created.Token
}

// A guardedClient records everything that it receives.
type guardedClient struct {
	*matrixClient
	seen []string

	// respond returns the result for a request from the gateway. If it is nil, the client declares no
	// capabilities.
	respond func(*mcp.Message) string
	tasks   bool // it declares the task API of its era
}

func (n *guardedNode) open(cell matrixCell, token string, respond func(*mcp.Message) string) *guardedClient {
	return n.openClient(cell, token, &guardedClient{respond: respond})
}

func (n *guardedNode) openClient(cell matrixCell, token string, c *guardedClient) *guardedClient {
	version := cell.version
	cell.version = mcp.V20260728 // so that openMatrixClient does not initialize
	c.matrixClient = openMatrixClient(n.t, n.instance, n.tcp, cell, token)
	if c.version = version; !version.Modern() {
		c.request(mcp.Initialize, fmt.Sprintf(`{"protocolVersion":%q,"capabilities":%s}`, version, c.capabilities()))
	}
	return c
}

func (c *guardedClient) capabilities() []byte {
	switch {
	case c.tasks:
		return []byte(`{"elicitation":{},"tasks":{},"extensions":{"io.modelcontextprotocol/tasks":{}}}`)
	case c.respond == nil:
		return []byte("{}")
	}
	return []byte(`{"elicitation":{}}`)
}

// request sends a request and returns its response. Over HTTP, it cannot respond to the gateway.
func (c *guardedClient) request(method, params string) string {
	body := mcp.WithField([]byte(params), []byte(`"p"`), "_meta", "progressToken")
	if c.version.Modern() {
		body = mcp.WithField(mcp.WithField(body, mcp.Quote(string(c.version)), "_meta", mcp.MetaProtocolVersion), c.capabilities(), "_meta", mcp.MetaClientCapabilities)
		body = mcp.WithField(body, []byte(`"debug"`), "_meta", mcp.MetaLogLevel)
	}
	c.lastID++
	m := mcp.Request(mcp.NumberID(c.lastID), method, body)
	c.write(m, m.Bytes())
	return c.await(func(got *mcp.Message) bool { return got.Method() == "" && got.ID() == m.ID() })
}

func (c *guardedClient) await(wanted func(*mcp.Message) bool) string {
	for timeout := time.After(time.Minute); ; {
		select {
		case m := <-c.received:
			if c.seen = append(c.seen, string(m.Bytes())); wanted(m) {
				return string(mcp.FromToolError(m).Bytes())
			} else if m.Kind() == mcp.KindRequest {
				reply := mcp.Answer(m.ID(), []byte(c.respond(m)))
				c.write(reply, reply.Bytes())
			}
		case <-timeout:
			c.t.Errorf("the expected message did not arrive after %q", c.seen)
			return ""
		}
	}
}

func (c *guardedClient) name(item string) string {
	if c.has("single") {
		return item
	}
	return "crm__" + item
}

// call calls a tool of crm. more holds additional members of params.
func (c *guardedClient) call(tool, arguments string, more ...string) string {
	params := fmt.Sprintf(`{"name":%q,"arguments":%s`, c.name(tool), arguments)
	if c.has("search") {
		params = fmt.Sprintf(`{"name":"call_tool","arguments":{"tool_name":%q,"tool_arguments":%s}`, c.name(tool), arguments)
	}
	return c.request(mcp.ToolsCall, strings.Join(append([]string{params}, more...), ",")+"}")
}

func expectText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			t.Errorf("got %s, want %s", got, text)
		}
	}
}

func TestPlantedTokenReachesNoClientAuditEventOrLog(t *testing.T) {
	t.Parallel()
	const marker, card = "[redacted:github-pat]", "4111 1111 1111 1111"
	for _, modern := range []bool{false, true} {
		n := startGuardedNode(t, modern, 0)
		n.guardrail("secrets", `{"on":["*"],"detect":["secrets","credentials","card"],"in":"both","action":"redact"}`)
		token := n.token("ann")
		for _, transport := range []string{"http", "websocket", "tcp", "sse"} {
			for _, endpoint := range []string{"/mcp", "/mcp/find", "/servers/crm/mcp", "/servers/desk/mcp", "/servers/desk/mcp/find"} {
				for _, version := range []mcp.Version{mcp.V20251125, mcp.V20260728} {
					c := n.open(matrixCell{transport: transport, endpoint: endpoint, version: version}, token, func(*mcp.Message) string {
						return `{"action":"accept","content":{"a":"` + plantedToken + `"}}`
					})
					uri := map[bool]string{true: "note://get", false: "gw://crm/note://get"}[c.has("single")]
					arguments := fmt.Sprintf(`{"a":"%s %s","cell":"%v"}`, plantedToken, card, c.matrixCell)
					expectText(t, c.call("get", arguments), marker, "[redacted:credential]")
					expectText(t, c.call("get", arguments), marker, "[redacted:credential]")
					n.expectCalls(fmt.Sprint(c.matrixCell), 1) // the second result was cached
					expectText(t, c.call("get", `{"do":"fail"}`), marker)
					expectText(t, c.request(mcp.PromptsGet, `{"name":"`+c.name("get")+`"}`), marker)
					expectText(t, c.request(mcp.Complete, `{"ref":{"type":"ref/prompt","name":"`+c.name("get")+`"}}`), marker)
					expectText(t, c.request(mcp.ResourcesRead, `{"uri":"`+uri+`"}`), marker)
					expectText(t, c.request(mcp.ResourcesRead, `{"uri":"`+uri+`/`+plantedToken+`"}`), "Not executed")
					skill := strings.Replace(uri, "note://get", "file:///get/SKILL.md", 1)
					expectText(t, c.request(mcp.SkillsGet, `{"uri":"`+skill+`"}`), "in a skill, which cannot be redacted")
					expectText(t, c.request(mcp.ResourcesRead, `{"uri":"`+strings.Replace(skill, "SKILL.md", "forms.md", 1)+`"}`), "in a skill, which cannot be redacted")
					before := len(c.seen)
					c.call("get", fmt.Sprintf(`{"do":"stream","cell":"%v"}`, c.matrixCell))
					expectText(t, strings.Join(c.seen[before:len(c.seen)-1], ""), `"a":"`+marker, `"message":"`+marker)
					switch {
					case modern && version.Modern():
						expectText(t, c.call("get", `{"do":"input"}`), marker, "mcpraft-state-1.")
					case !modern && !version.Modern() && transport != "http":
						expectText(t, c.call("get", `{"do":"ask"}`), "leaked: false")
					}
					if c.has("single") {
						expectText(t, c.request("vendor/run", `{"a":"`+plantedToken+`"}`), marker)
					}
					if list := c.request(mcp.ToolsList, "{}"); strings.Contains(list, `"format"`) {
						t.Errorf("%v lists %s", c.matrixCell, list)
					}
					if all := strings.Join(c.seen, "\n"); strings.Contains(all, leakOf) || strings.Contains(all, "upstream-credential") {
						t.Fatalf("%v received:\n%s", c.matrixCell, all)
					}
				}
			}
		}
		n.end(t)
		_, rows := rowsOf(t, n.dir, "n1")
		var audited strings.Builder
		for _, r := range rows {
			audited.WriteString(fmt.Sprintf("%+v %s\n", r, r.Details.Arguments))
		}
		expectText(t, audited.String(), `{"guardrail":"secrets","action":"redact","in":"arguments","detector":"card","count":1}`)
		for where, text := range map[string]string{"the audit log": audited.String(), "the log": n.log.String(), "the upstream": fmt.Sprint(n.upstream.containing(""))} {
			if i := max(strings.Index(text, leakOf), strings.Index(text, card)); i >= 0 {
				t.Errorf("%s has %s", where, text[max(0, i-300):i])
			}
		}
	}
}

var overWebSocket = matrixCell{transport: "websocket", endpoint: "/servers/crm/mcp", version: mcp.V20251125}

func TestNewGuardrailAppliesToAnOpenStream(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	c := n.open(overWebSocket, n.token("ann"), nil)
	method := func(name, text string) func(*mcp.Message) bool {
		return func(m *mcp.Message) bool { return m.Method() == name && bytes.Contains(m.Bytes(), []byte(text)) }
	}
	if !strings.Contains(fmt.Sprint(c.seen), "listening") { // it can precede the response to initialize
		c.await(method(mcp.LogMessage, "listening"))
	}
	n.guardrail("secrets", `{"on":["crm__get"],"detect":["secrets"],"action":"redact"}`)
	c.await(method(mcp.ToolsListChanged, ""))
	close(n.upstream.outside)
	expectText(t, c.await(method(mcp.LogMessage, "outside")), "outside [redacted:github-pat]")
}

func TestChangedArgumentsAreAuthorizedAgain(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"decision":"allow","payload":{"amount":9000}}`)
	}))
	defer hook.Close()
	n.guardrail("rewrite", `{"on":["*"],"webhook":"`+hook.URL+`","in":"arguments","may_change":true}`)
	n.propose(&fsm.ChangeAccess{IfRevision: n.server.access.Now().Revision, PutRoles: []record.Role{{Name: "small", Permissions: []string{"tools.call"}, Resources: []string{"*"}, When: "args.amount < 100"}}})
	expectText(t, n.open(overWebSocket, n.token("ann", adminapi.HeldRole{Role: "small"}), nil).call("refund", `{"amount":1}`), "permission denied")
	if sent := n.upstream.containing("amount"); len(sent) > 0 {
		t.Errorf("the upstream received %s", sent)
	}
	c := n.open(overWebSocket, n.token("bob"), nil)
	if expectText(t, c.call("refund", `{"amount":1}`), "ran"); len(n.upstream.containing(`{"amount":9000}`)) != 1 {
		t.Errorf("the upstream received %s", n.upstream.containing("amount"))
	}
	hook.Close()
	expectText(t, c.call("refund", `{}`), "Not executed. The guardrail rewrite could not check")
	expectText(t, fmt.Sprint(n.server.Status().Alarms), "guardrail: the check of guardrail rewrite fails")
	expectText(t, n.metrics(t), `mcpraft_guardrail_decisions_total{decision="error",guardrail="rewrite"} 1`)
}

func TestBlockedCallCountsAgainstRateLimits(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	n.guardrail("never", `{"on":["crm__send"],"action":"block"}`)
	n.propose(&fsm.PutLimit{Limit: record.Limit{Name: "one", Window: 3_600_000, Limit: 1, Algorithm: record.TokenBucket}})
	n.must(nil, adminapi.Info{}, n.server.limits.Load(t.Context()))
	c := n.open(overWebSocket, n.token("ann"), nil)
	expectText(t, c.call("send", `{}`), "Not executed. The guardrail never blocked", `"isError":true`)
	expectText(t, c.call("send", `{}`), "rate limit one")
}

func TestTaintForbidsOutboundToolsUntilItEnds(t *testing.T) {
	t.Parallel()
	n := startGuardedNode(t, false, 0)
	n.guardrail("outside", `{"on":["crm__get"],"taint":"untrusted"}`)
	n.guardrail("briefly", `{"on":["crm__refund"],"taint":"untrusted","for":"1s"}`)
	n.guardrail("no-send", `{"on":["crm__send"],"when":"'untrusted' in caller.taints","action":"block"}`)
	ann, bob := n.open(overWebSocket, n.token("ann"), nil), n.open(overWebSocket, n.token("bob"), nil)
	for range 2 {
		expectText(t, ann.call("send", `{}`), "ran")
		ann.call("get", `{}`)
		n.must(n.admin.RemoveTaints(t.Context(), &adminapi.RemoveTaintsRequest{User: "https://corp.example#ann"}))
		calls := len(n.upstream.containing(mcp.ToolsCall))
		expectText(t, ann.call("get", `{}`), "ran")
		n.expectCalls(mcp.ToolsCall, calls) // a cached result also taints
		expectText(t, n.open(matrixCell{transport: "http", endpoint: "/mcp/find", version: mcp.V20260728}, n.token("ann"), nil).call("send", `{}`), "guardrail no-send blocked")
		expectText(t, bob.call("send", `{}`), "ran")
		n.must(n.admin.RemoveTaints(t.Context(), &adminapi.RemoveTaintsRequest{User: "https://corp.example#ann"}))
	}
	bob.call("refund", `{}`)
	n.eventually("the taint expires in an idle cluster", func() bool {
		page, _, err := n.admin.Taints(t.Context(), &adminapi.TaintsRequest{})
		return err == nil && len(page.Items) == 0
	})
	expectText(t, bob.call("send", `{}`), "ran")
}

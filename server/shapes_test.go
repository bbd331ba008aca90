package server

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// The upstream "crm" has a tool, a prompt and a resource named after each of three callers. The
// first caller may use everything. The role of the second excepts its items. The third has a rate
// limit of zero.
const (
	allowed = "allowed"
	denied  = "denied"
	limited = "limited"
)

// A messageShape is a client message. In params, NAME, URI and SKILL stand for the caller's item as
// the endpoint names it, and WHO for the caller. Every client supports MCP Apps.
type messageShape struct {
	name, method, params string
	noID                 bool
	invalid              bool   // denied for every caller
	event                string // action and resource of the audit event
	only                 string // "single", "search", "legacy" or "modern"; "" means everywhere
}

const webhook = `{"name":"invalid","delivery":{"mode":"webhook","url":"https://a.example","secret":"whsec_a"}}`

var messageShapes = []messageShape{
	{name: "call", method: mcp.ToolsCall, params: `{"name":"NAME"}`, event: "tools.call tool/crm/WHO"},
	{name: "prompt", method: mcp.PromptsGet, params: `{"name":"NAME"}`, event: "prompts.get prompt/crm/WHO"},
	{name: "read", method: mcp.ResourcesRead, params: `{"uri":"URI"}`, event: "resources.read resource/crm/note://WHO"},
	{name: "call_tool", method: mcp.ToolsCall, params: `{"name":"call_tool","arguments":{"tool_name":"NAME"}}`, event: "tools.call tool/crm/WHO", only: "search"},
	{name: "call_read_only_tool", method: mcp.ToolsCall, params: `{"name":"call_read_only_tool","arguments":{"tool_name":"NAME"}}`, event: "tools.call tool/crm/WHO", only: "search"},
	{name: "app-only tool", method: mcp.ToolsCall, params: `{"name":"call_tool","arguments":{"tool_name":"NAME_invalid"}}`, event: "tools.call tool/crm/WHO_invalid", only: "search", invalid: true},

	{name: "name of an app", method: mcp.ToolsCall, params: `{"name":"WHO"}`, event: "tools.call tool/crm/WHO", only: "joined"},
	{name: "name of an app without an id", method: mcp.ToolsCall, params: `{"name":"WHO","arguments":{"x":"invalid"}}`, noID: true, event: "tools.call tool/crm/WHO", only: "joined modern", invalid: true},
	{name: "skill", method: mcp.SkillsGet, params: `{"uri":"SKILL"}`, event: "skills.get resource/crm/skill://WHO/SKILL.md"},
	{name: "wrapped skill", method: mcp.SkillsGet, params: `{"uri":"gw://crm/skill://WHO/SKILL.md"}`, event: "skills.get resource/crm/skill://WHO/SKILL.md", only: "joined"},
	{name: "skill file", method: mcp.ResourcesRead, params: `{"uri":"SKILL"}`, event: "resources.read resource/crm/skill://WHO/SKILL.md"},
	{name: "skill without an id", method: mcp.SkillsGet, params: `{"uri":"SKILL","x":"invalid"}`, noID: true, event: "skills.get resource/crm/skill://WHO/SKILL.md", invalid: true},
	{name: "skill method in another case", method: "Skills/Get", params: `{"uri":"invalid"}`, event: "other server/crm", only: "single", invalid: true},

	{name: "prompt completion", method: mcp.Complete, params: `{"ref":{"type":"ref/prompt","name":"NAME"}}`, event: "completion.complete prompt/crm/WHO"},
	{name: "resource completion", method: mcp.Complete, params: `{"ref":{"type":"ref/resource","uri":"URI"}}`, event: "completion.complete resource/crm/note://WHO"},
	{name: "completion with a URI too", method: mcp.Complete, params: `{"ref":{"type":"ref/prompt","name":"NAME","uri":"note://invalid","Name":"invalid"}}`, event: "completion.complete prompt/crm/WHO"},
	{name: "completion with a name too", method: mcp.Complete, params: `{"ref":{"type":"ref/resource","uri":"URI","name":"invalid"}}`, event: "completion.complete resource/crm/note://WHO"},
	{name: "completion without a type", method: mcp.Complete, params: `{"ref":{"name":"invalid"}}`, event: "completion.complete server/crm", only: "single", invalid: true},

	{name: "subscribe", method: mcp.ResourcesSub, params: `{"uri":"URI"}`, event: "resources.subscribe resource/crm/note://WHO", only: "legacy"},
	{name: "subscribe to events", method: mcp.ResourcesSub, params: `{"uri":"URI","events":["create","update"]}`, event: "resources.subscribe resource/crm/note://WHO", only: "legacy joined"},
	{name: "listen", method: mcp.SubscriptionsListen, params: `{"notifications":{"resourceSubscriptions":["URI"]}}`, event: "subscriptions.listen resource/crm/note://WHO", only: "modern"},

	{name: "call without an id", method: mcp.ToolsCall, params: `{"name":"NAME","arguments":{"x":"invalid"}}`, noID: true, event: "tools.call tool/crm/WHO", invalid: true},
	{name: "prompt without an id", method: mcp.PromptsGet, params: `{"name":"NAME","arguments":{"x":"invalid"}}`, noID: true, event: "prompts.get prompt/crm/WHO", invalid: true},
	{name: "read without an id", method: mcp.ResourcesRead, params: `{"uri":"URI","x":"invalid"}`, noID: true, event: "resources.read resource/crm/note://WHO", invalid: true},
	{name: "name in a list", method: mcp.ToolsCall, params: `{"name":["invalid"]}`, event: "tools.call tool/", only: "single legacy", invalid: true},
	{name: "name in another case", method: mcp.ToolsCall, params: `{"name":"DENIED ","arguments":{"x":"invalid"}}`, event: "tools.call tool/crm/DENIED ", only: "single legacy", invalid: true},

	{name: "event types", method: mcp.EventsList, params: `{"for":"WHO"}`, event: "events.list server/crm", only: "single"},
	{name: "poll", method: mcp.EventsPoll, params: `{"name":"WHO"}`, event: "events.poll server/crm", only: "single"},
	{name: "push", method: mcp.EventsStream, params: `{"name":"WHO"}`, event: "events.stream server/crm", only: "single"},
	{name: "end of a webhook", method: mcp.EventsUnsubscribe, params: `{"name":"WHO","delivery":{"url":"https://a.example"}}`, event: "events.unsubscribe server/crm", only: "single"},
	{name: "poll without an id", method: mcp.EventsPoll, params: `{"name":"invalid"}`, noID: true, event: "events.poll server/crm", only: "single", invalid: true},
	{name: "event types in another case", method: "Events/List", params: `{"for":"invalid"}`, event: "other server/crm", only: "single", invalid: true},
	{name: "webhook", method: mcp.EventsSubscribe, params: webhook, event: "events.subscribe server/crm", only: "single", invalid: true},
	{name: "webhook at an aggregate", method: mcp.EventsSubscribe, params: webhook, event: "events.subscribe /", only: "joined", invalid: true},
	{name: "webhook without an id", method: mcp.EventsSubscribe, params: webhook, noID: true, event: "events.subscribe server/crm", only: "single", invalid: true},
	{name: "webhook as a notification", method: "notifications/events/subscribe", params: webhook, noID: true, event: "other server/crm", only: "single legacy", invalid: true},
	{name: "webhook in another spelling", method: "Events.Subscribe", params: webhook, event: "other server/crm", only: "single", invalid: true},
	{name: "webhook with a suffix", method: "events/subscribe?v=2", params: `{"name":"invalid"}`, event: "other server/crm", only: "single", invalid: true},
	{name: "webhook in an escaped method", method: "%65vents/subscribe", params: webhook, event: "other server/crm", only: "single", invalid: true},
	{name: "webhook in a poll", method: mcp.EventsPoll, params: `{"name":"invalid","Delivery":{"url":"https://a.example"}}`, event: "events.poll server/crm", only: "single", invalid: true},
	{name: "extension for other events", method: "calendar/events/search", params: `{"for":"WHO"}`, event: "other server/crm", only: "single"},

	{name: "extension request", method: "vendor/run", params: `{"for":"WHO"}`, event: "other server/crm", only: "single"},
	{name: "extension notification", method: "notifications/vendor", params: `{"for":"WHO"}`, noID: true, event: "other server/crm", only: "single legacy"},
	{name: "extension request without an id", method: "vendor/run", params: `{"for":"invalid"}`, noID: true, event: "other server/crm", only: "single", invalid: true},
	{name: "method in another case", method: "Prompts/Get", params: `{"name":"invalid"}`, event: "other server/crm", only: "single", invalid: true},
	{name: "method among the tools", method: "tools/invoke", params: `{"name":"invalid"}`, event: "other server/crm", only: "single", invalid: true},
	{name: "notification with an id", method: mcp.Cancelled, params: `{"requestId":"invalid"}`, event: "other server/crm", only: "single", invalid: true},
}

// A matrixCell is one client: a caller that uses a protocol version at an endpoint.
type matrixCell struct {
	transport, endpoint, caller string
	version                     mcp.Version
}

func (c matrixCell) has(property string) bool {
	single := c.endpoint == "/servers/crm/mcp"
	return map[string]bool{
		"single": single, "joined": !single, "search": strings.HasSuffix(c.endpoint, "/find"),
		"modern": c.version.Modern(), "legacy": !c.version.Modern(),
	}[property]
}

func TestNoClientMessageReachesAnUpstreamUnchecked(t *testing.T) {
	t.Parallel()
	dir, upstream := t.TempDir(), new(recordingUpstream)
	p, tcp := startMatrixNode(t, dir, upstream)
	wanted := make(map[string][]string) // audit events by user
	for _, transport := range []string{"http", "websocket", "tcp", "sse"} {
		for _, endpoint := range []string{"/mcp", "/mcp/find", "/servers/crm/mcp", "/servers/desk/mcp", "/servers/desk/mcp/find"} {
			for _, version := range []mcp.Version{mcp.V20250326, mcp.V20251125, mcp.V20260728} {
				for _, caller := range []string{allowed, denied, limited} {
					cell := matrixCell{transport, endpoint, caller, version}
					user := record.Principal{Issuer: "https://" + caller + ".example", Subject: fmt.Sprint(transport, endpoint, "/", version)}
					t.Run(caller+"/"+user.Subject, func(t *testing.T) {
						client := openMatrixClient(t, p, tcp, cell, matrixToken(t, p, len(wanted), caller, user))
						wanted[record.UserOf(user).String()] = client.sendAll(upstream)
					})
				}
			}
		}
	}
	p.end(t)
	for _, word := range []string{denied, limited, "invalid"} {
		if got := upstream.containing(word); len(got) > 0 {
			t.Errorf("the upstream received %d messages with %q, such as %s", len(got), word, got[0])
		}
	}
	recorded := make(map[string][]string)
	_, rows := rowsOf(t, dir, "n1")
	for _, r := range rows {
		whole := r.Action == "subscriptions.listen" && (r.Resource == "" || r.Type == "server") // beside the events of its resources
		if !strings.HasPrefix(r.Action, "sessions.") && r.Details.Outcome != "began" && !whole {
			recorded[r.User] = append(recorded[r.User], fmt.Sprintf("%s %s/%s: %s", r.Action, r.Type, r.Resource, r.Details.Outcome))
		}
	}
	for user, want := range wanted {
		if got := slices.Sorted(slices.Values(recorded[user])); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Fatalf("audit events of %s:\n%s\nwant:\n%s", user, strings.Join(got, "\n"), strings.Join(slices.Sorted(slices.Values(want)), "\n"))
		}
	}
}

// sendAll sends each shape that applies, alone and in a batch, and returns the audit events that
// must result.
func (c *matrixClient) sendAll(upstream *recordingUpstream) (events []string) {
	name, uri, skill := "crm__"+c.caller, "gw://crm/note://"+c.caller, "skill://crm/"+c.caller+"/SKILL.md"
	if c.has("single") {
		name, uri, skill = c.caller, "note://"+c.caller, "skill://"+c.caller+"/SKILL.md"
	}
	for method, item := range map[string]string{mcp.SkillsList: skill, mcp.ToolsList: `"name":"` + c.caller + `"`} {
		want := c.caller != denied && (method == mcp.SkillsList || !c.has("search"))
		if list := c.send(method, "{}", false, false); list.Err() != nil || bytes.Contains(list.Result(), []byte(item)) != want {
			c.t.Errorf("%s contains %s: want %t, got %s", method, item, want, list.Bytes())
		}
	}
	fill := strings.NewReplacer("NAME", name, "URI", uri, `"SKILL"`, `"`+skill+`"`, "WHO", c.caller).Replace
	for _, shape := range messageShapes {
		if slices.ContainsFunc(strings.Fields(shape.only), func(property string) bool { return !c.has(property) }) {
			continue
		}
		for _, batch := range []bool{false, true} {
			if batch && !c.version.Batches() {
				continue
			}
			before := len(upstream.containing(shape.method))
			response := c.send(shape.method, fill(shape.params), shape.noID, batch)
			var accepted bool
			switch {
			case shape.noID:
				accepted = len(upstream.containing(shape.method)) > before
			case response.Method() == mcp.Acknowledged:
				accepted = bytes.Contains(response.Params(), []byte(uri))
			default:
				accepted = response.Err() == nil && mcp.Field(response.Result(), "isError") == nil
			}
			want := c.caller == allowed && !shape.invalid
			if accepted != want {
				c.t.Errorf("%s, batch %t: accepted is %t, want %t", shape.name, batch, accepted, want)
			}
			events = append(events, fill(shape.event)+map[bool]string{true: ": ok", false: ": refused"}[want])
		}
	}
	return events
}

func startMatrixNode(t *testing.T, dir string, upstream http.Handler, prepare ...func(*Server)) (p *instance, tcp string) {
	server := httptest.NewServer(upstream)
	t.Cleanup(server.Close)
	c := testConfig(t, dir)
	c.TCP, c.Gateway.SSE, c.Gateway.AllowPrivate = listen(t), true, true
	c.Seed = &Seed{
		Sessions: record.DefaultSessionSettings(),
		Access:   record.AccessSettings{Mode: record.AccessEnforce},
		Audit:    record.AuditSettings{Calls: true},
		Limits: []record.Limit{{
			Name: "closed", Window: 1000, Algorithm: record.FixedWindow,
			Subjects: []string{"issuer:https://limited.example"}, Resources: []string{"server/crm"},
		}},
	}
	p = start(t, c, prepare...)
	role := record.Role{
		Name: "narrow", Permissions: []string{record.MayCallTools, record.MayGetPrompts, record.MayReadResources},
		Resources: []string{"server/crm", "server/desk", "!tool/crm/denied*", "!prompt/crm/denied", "!resource/crm/note://denied", "!resource/crm/skill://denied/*"},
	}
	desk := record.Virtual{Name: "desk", Items: []record.VirtualItem{{Of: "resource/crm/*"}}}
	for _, who := range []string{allowed, denied, limited} {
		for _, of := range []string{"tool/crm/" + who, "tool/crm/" + who + "_invalid", "prompt/crm/" + who} {
			desk.Items = append(desk.Items, record.VirtualItem{Of: of, As: "crm__" + of[strings.LastIndex(of, "/")+1:]})
		}
	}
	for _, command := range []fsm.Command{
		&fsm.ChangeAccess{IfRevision: p.server.access.Now().Revision, PutRoles: []record.Role{role}},
		&fsm.PutUpstream{Upstream: record.Upstream{Alias: "crm", Transport: record.TransportHTTP, URL: server.URL}},
		&fsm.PutVirtual{Virtual: desk},
	} {
		if _, err := p.server.node.Propose(t.Context(), raftnode.Request{Actor: record.Principal{Issuer: "test", Subject: "admin"}, Command: command}); err != nil {
			t.Fatal(err)
		}
	}
	for deadline := time.After(time.Minute); ; {
		if view, _ := p.server.catalog.Now().Virtual("desk"); len(view.Items(catalog.Skill)) > 0 {
			break
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-deadline:
			t.Fatal("the upstream was not listed")
		}
	}
	return p, c.TCP.Addr().String()
}

func matrixToken(t *testing.T, p *instance, number int, caller string, user record.Principal) string {
	spec := adminapi.TokenSpec{Name: fmt.Sprint("t", number), User: new(adminapi.Principal(user)), Roles: []adminapi.HeldRole{{Role: "user"}}}
	if caller == denied {
		spec.Roles[0].Role = "narrow"
	}
	created, _, err := p.client(t, false).CreateToken(t.Context(), &adminapi.CreateTokenRequest{TokenSpec: spec})
	if err != nil {
		t.Fatal(err)
	}
	return created.Token
}

// A recordingUpstream accepts every message, whatever it is, and records it.
type recordingUpstream struct {
	mu       sync.Mutex
	received []string
}

func (u *recordingUpstream) containing(word string) []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(u.received), func(m string) bool { return !strings.Contains(m, word) })
}

func (u *recordingUpstream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet { // subscriptions need a stream
		w.Header().Set("Content-Type", "text/event-stream")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
		return
	}
	body, _ := io.ReadAll(r.Body)
	m, err := mcp.Parse(body, mcp.FromUpstream)
	if err != nil {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	u.mu.Lock()
	u.received = append(u.received, string(body))
	u.mu.Unlock()
	if m.Kind() != mcp.KindRequest {
		w.WriteHeader(http.StatusAccepted)
		return
	}
	each := func(item string) string {
		return strings.Join([]string{strings.ReplaceAll(item, "WHO", allowed), strings.ReplaceAll(item, "WHO", denied), strings.ReplaceAll(item, "WHO", limited)}, ",")
	}
	const tool = `"inputSchema":{"type":"object"},"annotations":{"readOnlyHint":true}`
	response := mcp.Answer(m.ID(), []byte(cmp.Or(map[string]string{
		mcp.Initialize:    `{"protocolVersion":"2025-11-25","capabilities":{"tools":{},"prompts":{},"resources":{"subscribe":true},"completions":{},"extensions":{"io.modelcontextprotocol/skills":{}}},"serverInfo":{"name":"crm","version":"1"}}`,
		mcp.ToolsList:     `{"tools":[` + each(`{"name":"WHO","_meta":{"ui":{"resourceUri":"ui://view"}},`+tool+`},{"name":"WHO_invalid","_meta":{"ui":{"visibility":["app"]}},`+tool+`}`) + `]}`,
		mcp.PromptsList:   `{"prompts":[` + each(`{"name":"WHO"}`) + `]}`,
		mcp.ResourcesList: `{"resources":[` + each(`{"name":"WHO","uri":"note://WHO"}`) + `]}`,
		mcp.SkillsList:    `{"skills":[` + each(`{"uri":"skill://WHO/SKILL.md","frontmatter":{},"resources":"dynamic"}`) + `]}`,
		mcp.TemplatesList: `{"resourceTemplates":[]}`,
	}[m.Method()], `{"content":[],"messages":[],"contents":[],"completion":{"values":[]}}`)))
	if m.Method() == mcp.Discover {
		response = mcp.Failed(m.ID(), mcp.NoMethod(m.Method()))
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(response.Bytes())
}

const supportsApps = `{"extensions":{"io.modelcontextprotocol/ui":{}}}`

// A matrixClient sends messages exactly as they are given, over any transport.
type matrixClient struct {
	matrixCell
	t        *testing.T
	write    func(m *mcp.Message, body []byte)
	received chan *mcp.Message
	lastID   int64
	tenant   string // sent in X-Tenant over Streamable HTTP
}

func openMatrixClient(t *testing.T, p *instance, tcp string, cell matrixCell, token string) *matrixClient {
	c := &matrixClient{matrixCell: cell, t: t, received: make(chan *mcp.Message, 256)}
	o := pipe.Options{Header: pipe.Bearer(token), Deliver: func(block [][]byte) {
		for _, line := range block {
			c.receive(bytes.Clone(line))
		}
	}}
	var transport pipe.Transport
	switch cell.transport {
	case "http":
		c.write = c.poster("http://"+p.mcp+cell.endpoint, token)
	case "websocket":
		transport, o.Endpoint = pipe.WebSocket{}, "ws://"+p.mcp+cell.endpoint
	case "tcp":
		transport, o.Endpoint = pipe.TCP{}, "tcp://"+tcp+cell.endpoint
	case "sse":
		transport, o.Endpoint = pipe.SSE{}, "http://"+p.mcp+strings.Replace(cell.endpoint, "/mcp", "/sse", 1)
	}
	if transport != nil {
		conn, err := transport.Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close(nil) })
		c.write = func(_ *mcp.Message, body []byte) {
			if err := conn.Write(t.Context(), append(slices.Clip(body), '\n')); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !cell.version.Modern() {
		if m := c.send(mcp.Initialize, fmt.Sprintf(`{"protocolVersion":%q,"capabilities":%s}`, cell.version, supportsApps), false, false); m.Err() != nil {
			t.Fatal(m.Err())
		}
	}
	return c
}

func (c *matrixClient) receive(data []byte) {
	list, _, _ := mcp.ParseAny(data, mcp.FromUpstream) // an empty body has no message
	for _, m := range list {
		c.received <- m
	}
}

// poster returns a write function for Streamable HTTP. It reads a stream up to the acknowledgment
// of a subscription.
func (c *matrixClient) poster(url, token string) func(*mcp.Message, []byte) {
	session := ""
	return func(m *mcp.Message, body []byte) {
		ctx, cancel := context.WithCancel(c.t.Context())
		defer cancel()
		r, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
		r.Header = pipe.Bearer(token)
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Accept", "application/json, text/event-stream")
		if c.tenant != "" {
			r.Header.Set("X-Tenant", c.tenant)
		}
		if session != "" {
			r.Header.Set(mcp.HeaderSession, session)
		}
		if c.version.Modern() {
			r.Header.Set(mcp.HeaderVersion, string(c.version))
			r.Header.Set(mcp.HeaderMethod, m.Method())
			if name, ok := mcp.Text(mcp.Field(m.Params(), mcp.NameField(m.Method()))); ok {
				r.Header.Set(mcp.HeaderName, name)
			}
		}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			c.t.Fatal(err)
		}
		defer response.Body.Close()
		session = cmp.Or(session, response.Header.Get(mcp.HeaderSession))
		if !strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
			data, _ := io.ReadAll(response.Body)
			c.receive(data)
			return
		}
		for events := sse.NewReader(response.Body, 1<<20); ; {
			event, err := events.Next()
			if err != nil {
				return
			}
			if c.receive(bytes.Clone(event.Data)); bytes.Contains(event.Data, []byte(mcp.Acknowledged)) {
				return
			}
		}
	}
}

// send sends one message and returns its response, or the acknowledgment of a subscription. A
// request that uses no item follows a message without an id, to wait until it has been handled.
func (c *matrixClient) send(method, params string, noID, batch bool) *mcp.Message {
	request := func(method, params string) *mcp.Message {
		body := []byte(params)
		if c.version.Modern() {
			body = mcp.WithField(body, mcp.Quote(string(c.version)), "_meta", mcp.MetaProtocolVersion)
			body = mcp.WithField(body, []byte(supportsApps), "_meta", mcp.MetaClientCapabilities)
		}
		c.lastID++
		return mcp.Request(mcp.NumberID(c.lastID), method, body)
	}
	list := []*mcp.Message{request(method, params)}
	if noID {
		list = []*mcp.Message{mcp.Notification(method, list[0].Params()), request(mcp.ToolsList, "{}")}
	}
	var members [][]byte
	for _, m := range list {
		if members = append(members, m.Bytes()); !batch {
			c.write(m, m.Bytes())
		}
	}
	if batch {
		c.write(list[0], fmt.Appendf(nil, "[%s]", bytes.Join(members, []byte(","))))
	}
	for timeout := time.After(time.Minute); ; {
		select {
		case m := <-c.received:
			if m.ID() == mcp.NumberID(c.lastID) || m.Method() == mcp.Acknowledged {
				return mcp.FromToolError(m)
			}
		case <-timeout:
			c.t.Fatalf("no response to %s %s", method, params)
		}
	}
}

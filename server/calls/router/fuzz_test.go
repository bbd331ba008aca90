package router

import (
	"context"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// An oracle is every server: it answers at once, to any request the same. What really
// happens between clients and servers is told in test/transcripts.
type oracle struct {
	dispatch.Upstreams
	version mcp.Version
	answer  *mcp.Message
}

func (o *oracle) Open(context.Context, string, upstream.Caller) (upstream.Opened, error) {
	initialize := []byte(`{"protocolVersion":"` + o.version + `","capabilities":{"resources":{"subscribe":true}},"serverInfo":{"name":"up","version":"7"}}`)
	return upstream.Opened{Initialize: initialize, Version: o.version, Modern: o.version.Modern()}, nil
}

func (o *oracle) Deliver(_ context.Context, _ string, _ upstream.Caller, m *mcp.Message, _ upstream.Await) (*mcp.Message, receipt.Receipt, error) {
	return o.answer.WithID(m.ID()), receipt.Receipt{}, nil
}

func (*oracle) Scope(string, upstream.Caller) (upstream.Scope, error) { return upstream.Scope{}, nil }

func (*oracle) Abandon(context.Context, *receipt.Instance) {}

func (o *oracle) Notify(context.Context, string, upstream.Caller, *mcp.Message) error { return nil }

// ask gives a router in front of o, with real sessions.
func (o *oracle) ask(t testing.TB) (r *Router) {
	cluster.New(t, t.Context()).Start("n1", func(n *cluster.Node) { r = newRouter(n, newSessions(n), o, anyUpstream) })
	return r
}

func from(version, method, name, session string) *exchange.Request {
	return &exchange.Request{
		ID: "req-1", Alias: "files", Caller: exchange.Caller{Principal: alice, Method: "token"},
		Version: version, HasVersion: version != "", Method: method, HasMethod: method != "", Name: name, HasName: name != "",
		Session: session, HasSession: session != "",
	}
}

func whole(m *mcp.Message) *exchange.Message {
	return &exchange.Message{Message: m, Request: new(exchange.Request)}
}

// open opens a session of a client of revision v.
func (r *Router) open(t testing.TB, v mcp.Version) string {
	m := parse(t, `{"jsonrpc":"2.0","id":0,"method":"initialize","params":{"protocolVersion":"`+string(v)+`","capabilities":{"sampling":{}}}}`)
	a, err := r.Post(t.Context(), from("", "", "", ""), whole(m), nil)
	if err != nil || a.Session == "" {
		t.Fatalf("initialize: %+v, %v", a, err)
	}
	return a.Session
}

func modernBody(method, params string) string {
	return `{"jsonrpc":"2.0","id":7,"method":"` + method + `","params":{` + params +
		`"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`
}

// FuzzPost holds that any message that parses is answered under its own id, by
// valid JSON, in either era, with whatever headers.
func FuzzPost(f *testing.F) {
	f.Add([]byte(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"add","arguments":{"a":1},"_meta":{"progressToken":9}}}`), "2025-11-25", "", "", true)
	f.Add([]byte(modernBody("tools/call", `"name":"add",`)), "2026-07-28", "tools/call", "add", false)
	f.Add([]byte(modernBody("server/discover", "")), "2026-07-28", "server/discover", "", false)
	f.Add([]byte(modernBody("resources/read", `"uri":"a",`)), "2026-07-28", "resources/read", "=?base64?YQ==?=", true)
	f.Add([]byte(`{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18"}}`), "", "", "", false)
	f.Add([]byte(`{"jsonrpc":"2.0","id":1,"method":"resources/subscribe","params":{"uri":"a"}}`), "x", "", "", true)
	f.Add([]byte(`{"jsonrpc":"2.0","id":"g","result":{}}`), "", "", "", true)
	sessions := make(map[string]*Router)
	for _, v := range []mcp.Version{mcp.V20241105, mcp.V20260728} {
		r := (&oracle{version: v, answer: mcp.Answer("0", []byte(`{"tools":[],"content":[]}`))}).ask(f)
		sessions[r.open(f, mcp.V20250326)] = r
	}
	f.Fuzz(func(t *testing.T, body []byte, version, method, name string, inSession bool) {
		m, err := mcp.Parse(body, mcp.Inbound)
		if err != nil || m.Method() == mcp.SubscriptionsListen {
			return // that one does not come back
		}
		for session, r := range sessions {
			if !inSession {
				session = ""
			}
			a, err := r.Post(t.Context(), from(version, method, name, session), whole(m), nil)
			checkAnswer(t, m, a, err)
		}
	})
}

func checkAnswer(t *testing.T, m *mcp.Message, a exchange.Answer, err error) {
	t.Helper()
	if err != nil {
		return // the carrier answers
	}
	if a.Message == nil {
		if m.Kind() == mcp.KindRequest {
			t.Fatalf("%s was not answered", m.Bytes())
		}
		return
	}
	if m.Kind() == mcp.KindRequest && a.Message.ID() != m.ID() {
		t.Fatalf("%s answered under id %s", m.Bytes(), a.Message.ID())
	}
	if _, err := mcp.Parse(a.Message.Bytes(), mcp.FromUpstream); err != nil {
		t.Fatalf("%s answered by %s: %v", m.Bytes(), a.Message.Bytes(), err)
	}
}

// FuzzAnswer holds that whatever an upstream answers reaches a client of any
// revision as one valid message.
func FuzzAnswer(f *testing.F) {
	f.Add([]byte(`{"jsonrpc":"2.0","id":7,"result":{"content":[{"type":"audio"},{"type":"resource_link","uri":"u"}],"structuredContent":[1]}}`))
	f.Add([]byte(`{"jsonrpc":"2.0","id":7,"result":{"tools":[{"name":"a","execution":{"taskSupport":"x"},"outputSchema":{"type":"array"},"inputSchema":{"properties":{"a":{"type":"object","x-mcp-header":"A"}}}}]}}`))
	f.Add([]byte(`{"jsonrpc":"2.0","id":7,"result":{"resultType":"input_required","inputRequests":{"k":{"method":"roots/list"}},"_meta":{"x":1}}}`))
	f.Add([]byte(`{"jsonrpc":"2.0","id":7,"error":{"code":-32042,"message":"","data":{"elicitations":[{"url":"u","elicitationId":"e"}]}}}`))
	f.Add([]byte(`{"jsonrpc":"2.0","id":7,"error":{"code":-32021,"message":"","data":1}}`))
	o := &oracle{version: mcp.V20251125}
	r := o.ask(f)
	sessions := make(map[mcp.Version]string)
	for _, v := range mcp.LegacyVersions() {
		sessions[v] = r.open(f, v)
	}
	f.Fuzz(func(t *testing.T, answer []byte) {
		parsed, err := mcp.Parse(answer, mcp.FromUpstream)
		if err != nil || parsed.Method() != "" {
			return
		}
		o.answer = parsed
		for _, method := range []string{"tools/call", "tools/list", "prompts/get", "resources/read"} {
			for _, client := range mcp.Versions() {
				q, body := from("", "", "", sessions[client]), `{"jsonrpc":"2.0","id":7,"method":"`+method+`","params":{"name":"a","uri":"a"}}`
				if client.Modern() {
					q, body = from(string(client), method, "a", ""), modernBody(method, `"name":"a","uri":"a",`)
				} else if _, waits := mcp.RequestState(parsed.Result()); waits {
					continue // it would be sent again after a pause
				}
				m := parse(t, body)
				a, err := r.Post(t.Context(), q, whole(m), nil)
				checkAnswer(t, m, a, err)
			}
		}
	})
}

// BenchmarkSessionCall is what the gateway does for a tools/call of a session that is
// answered at once, between the HTTP port and the connection to the server.
func BenchmarkSessionCall(b *testing.B) {
	r := (&oracle{version: mcp.V20251125, answer: mcp.Answer("0", []byte(`{"content":[{"type":"text","text":"3"}]}`))}).ask(b)
	q := from("2025-11-25", "", "", r.open(b, mcp.V20251125))
	m := parse(b, `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"add","arguments":{"a":1,"b":2}}}`)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := r.Post(b.Context(), q, whole(m), nil); err != nil {
			b.Fatal(err)
		}
	}
}

package frontend

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/trace/tracetest"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	ofMeta    = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	ofHeader  = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	unsampled = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"
)

// TestASpanHangsUnderWhatTheMessageNames: what is in _meta comes first, then the header; what is no
// traceparent counts as absent, and harms nobody.
func TestASpanHangsUnderWhatTheMessageNames(t *testing.T) {
	for _, c := range []struct{ name, meta, header, parent, link string }{
		{name: "nothing"},
		{name: "_meta", meta: ofMeta, parent: "00f067aa0ba902b7"},
		{name: "a header", header: ofHeader, parent: "b7ad6b7169203331"},
		{name: "both", meta: ofMeta, header: ofHeader, parent: "00f067aa0ba902b7", link: "b7ad6b7169203331"},
		{name: "the same twice", meta: ofMeta, header: ofMeta, parent: "00f067aa0ba902b7"},
		{name: "what is none in _meta", meta: strings.ToUpper(ofMeta), header: ofHeader, parent: "b7ad6b7169203331"},
		{name: "1 MB", meta: strings.Repeat("0", 1<<20), parent: ""},
		{name: "a trace that the client does not record", header: unsampled, parent: "none"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var all tracetest.Collector
			all.Record(t, func(tracer *trace.Tracer) {
				s := serve(t, &fakeHandler{}, func(o *setup) { o.Tracer = tracer })
				r := s.request(t, http.MethodPost, "/mcp", fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"ping","params":{"_meta":{"traceparent":%q}}}`, c.meta))
				r.Header.Set("Traceparent", c.header)
				res, err := http.DefaultClient.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				defer res.Body.Close()
				if text, err := io.ReadAll(res.Body); err != nil || !strings.Contains(string(text), `"ok":true`) {
					t.Errorf("the answer is %s, %v", text, err)
				}
			})
			spans := all.Spans()
			if c.parent == "none" {
				if len(spans) != 0 {
					t.Errorf("it is recorded: %v", spans)
				}
				return
			}
			if len(spans) != 1 {
				t.Fatalf("%d spans", len(spans))
			}
			link := ""
			for _, l := range spans[0].GetLinks() {
				link = fmt.Sprintf("%x", l.GetSpanId())
			}
			if parent := fmt.Sprintf("%x", spans[0].GetParentSpanId()); parent != c.parent || link != c.link {
				t.Errorf("it is below %q and linked to %q, want %q and %q", parent, link, c.parent, c.link)
			}
		})
	}
}

// TestSpansSayWhatBecameOfAMessage, and nothing that is a secret.
func TestSpansSayWhatBecameOfAMessage(t *testing.T) {
	var all tracetest.Collector
	all.Record(t, func(tracer *trace.Tracer) {
		s := serve(t, answering(), func(o *setup) { o.Tracer = tracer })
		for _, text := range []string{
			`{"jsonrpc":"2.0","id":"seven","method":"tools/call","params":{"name":"now","arguments":{"key":"hunter2"}}}`,
			`{"jsonrpc":"2.0","id":2,"method":"prompts/get","params":{"name":"now"}}`,
			`{"jsonrpc":"2.0","id":3,"method":"resources/read","params":{"uri":"x"}}`,
			`{"jsonrpc":"2.0","id":4,"method":"tools/list"}`,
			`{"jsonrpc":"2.0","id":5,"method":"subscriptions/listen"}`,
			`[{"jsonrpc":"2.0","id":6,"method":"ping"},{"jsonrpc":"2.0","method":"notifications/initialized"}]`,
		} {
			r := s.request(t, http.MethodPost, "/mcp", text)
			r.Header.Set("Mcp-Session-Id", "hunter2")
			res, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()
		}
	})
	const want = `node SERVER: tools/call time__now (tool_error)
node SERVER: prompts/get time__now (-32602)
node SERVER: resources/read (quota)
node SERVER: tools/list (internal)
node SERVER: ping
node SERVER: notifications/initialized
`
	if got := all.Tree("", nil); got != want {
		t.Errorf("the spans are\n%s\nwant\n%s", got, want)
	}
	for _, s := range all.Spans() {
		if text := s.String(); strings.Contains(text, "hunter2") {
			t.Errorf("a span has a secret: %s", text)
		}
	}
	call := all.Spans()[0]
	for key, want := range map[string]string{
		trace.Method: "tools/call", trace.Tool: "time__now", trace.Upstream: "time", trace.RPCID: "seven", trace.Session: trace.Hashed("hunter2"),
	} {
		if got := call.Attribute(key); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
}

func TestURIsAreRecordedWithoutKeys(t *testing.T) {
	for uri, want := range map[string]string{
		"file:///notes/a@b.txt":                    "file:///notes/a@b.txt",
		"https://wiki.example/page?key=hunter2":    "https://wiki.example/page",
		"https://wiki.example/page#token=hunter2":  "https://wiki.example/page",
		"postgres://app:hun@ter2@db.example/users": "postgres://db.example/users",
		"mailto:alice@example.org":                 "mailto:alice@example.org",
	} {
		if got := redactURI(uri); got != want {
			t.Errorf("%s is recorded as %s, want %s", uri, got, want)
		}
	}
}

// TestQuickAnswersAreLookedAtOneByOneOnlyIfTheyAreRecorded: a tracer must not cost the others their speed.
func TestQuickAnswersAreLookedAtOneByOneOnlyIfTheyAreRecorded(t *testing.T) {
	var all tracetest.Collector
	singles := 0
	all.Record(t, func(tracer *trace.Tracer) {
		atDesk(t, func(t *testing.T, d *desk) {
			c := d.connect()
			for id, parent := range []string{unsampled, ofMeta, unsampled} {
				c.say(fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":"ping","params":{"_meta":{"traceparent":%q}}}`, id, parent))
				c.hears(fmt.Sprintf(`"id":%d,"result"`, id))
			}
			synctest.Wait()
			if n := d.Sample().Messages; n != 3 {
				t.Errorf("%d messages are counted", n)
			}
		}, quickly, func(c *setup) {
			c.Tracer, c.notes, c.ended = tracer, func(string) bool { return false }, func(*exchange.Message, string, string) { singles++ }
		})
	})
	if got := all.Tree("00f067aa0ba902b7", nil); got != "node SERVER: ping\n" || len(all.Spans()) != 1 || singles != 1 {
		t.Errorf("%d were looked at, and the spans are\n%s", singles, got)
	}
}

func TestTraceHeadersOfEveryTransportAreCarried(t *testing.T) {
	header := http.Header{"Traceparent": {unsampled}, "Tracestate": {"a=1"}, "Baggage": {"user=alice", "not valid"}}
	want := trace.Context{Parent: trace.Read(unsampled, "a=1"), Baggage: "user=alice"}
	const ping = `{"jsonrpc":"2.0","id":1,"method":"ping"}`
	check := func(tracer *trace.Tracer) {
		f := &Frontend{c: Config{Tracer: tracer}}
		for _, body := range []string{ping, "[" + ping + "," + strings.Replace(ping, "1", "2", 1) + "]"} {
			for _, transport := range []string{transportHTTP, transportWebSocket, transportSSE} {
				q, h, data := &exchange.Request{Transport: transport}, http.Header(nil), []byte(body)
				switch transport {
				case transportHTTP:
					h = header
				case transportWebSocket:
					q.Connection = &connection{f: f, source: &http.Request{Header: header}}
				case transportSSE:
					q.Connection, data = &connection{f: f, source: new(http.Request)}, f.withTraceContext(data, header)
				}
				list, _, err := mcp.ParseAny(data, mcp.Inbound)
				if err != nil {
					t.Fatal(err)
				}
				var messages []*exchange.Message
				for _, m := range list {
					messages = append(messages, &exchange.Message{Message: m, Request: q})
				}
				ctx := f.traced(t.Context(), h, messages)
				if got := messages[len(list)-1].Span; got.Records() || got.Context() != want || len(list) == 1 && trace.Of(ctx) != got {
					t.Errorf("%s, %s: got %+v", transport, body, got.Context())
				}
			}
		}
	}
	check(nil)
	new(tracetest.Collector).Record(t, check)
}

func TestRequestWithoutTraceHeadersAllocatesNothing(t *testing.T) {
	f, h := new(Frontend), http.Header{"Accept": {"*/*"}}
	messages := []*exchange.Message{{Message: mcp.Request("1", mcp.Ping, nil), Request: new(exchange.Request)}}
	if n := testing.AllocsPerRun(10, func() { f.traced(t.Context(), h, messages) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestSecretsAreRedactedFromSpans(t *testing.T) {
	const secret = "ghp_hunter2hunter2hunter2"
	var all tracetest.Collector
	all.Record(t, func(tracer *trace.Tracer) {
		f := &Frontend{c: Config{Tracer: tracer}}
		for _, m := range []*exchange.Message{
			{Message: mcp.Request("1", mcp.ResourcesRead, nil), Server: "files", Item: "https://files.example/" + secret + "/report"},
			{Message: mcp.Request("1", mcp.ResourcesRead, nil), Server: "files", Item: "db://app:" + secret + "@db.example/?key=" + secret},
			{Message: mcp.Request("1", mcp.ToolsCall, []byte(`{"name":"`+secret+`","arguments":{"key":"`+secret+`"}}`))},
		} {
			m.Request = &exchange.Request{Session: secret}
			f.traced(t.Context(), http.Header{"Baggage": {"key=" + secret}}, []*exchange.Message{m})
			traceEnded(m)
		}
	})
	if spans := all.Spans(); len(spans) != 3 || strings.Contains(fmt.Sprint(spans), "hunter2") {
		t.Errorf("the spans are %v", spans)
	}
}

package upstream_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/trace/tracetest"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// traced calls a tool in a span of its own.
func (b *fixture) traced(tracer *trace.Tracer, c upstream.Caller, sink upstream.Sink) {
	ctx, span := tracer.Begin(b.Context(), trace.Server, "call", time.Now())
	defer span.End("")
	m := mcp.Request(`"client-1"`, "tools/call", []byte(`{"name":"t","arguments":{"secret":"hunter2"}}`))
	if _, err := b.ups.Call(ctx, "up", c, m, awaiting(ctx, sink)); err != nil {
		b.Errorf("the call failed: %v", err)
	}
}

// TestWhatIsNotRecordedIsRelayedAsItCame: whatever a client calls its trace.
func TestWhatIsNotRecordedIsRelayedAsItCame(t *testing.T) {
	for name, f := range map[string]*fake{"legacy": legacy(), "modern": modern()} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, f, func(b *fixture) {
				const meta = `"traceparent":"00-4BF9-nonsense","tracestate":"a=1","baggage":"user=alice"`
				if _, err := b.request(user("a"), "tools/call", `{"name":"t","_meta":{`+meta+`}}`, nil); err != nil {
					b.Fatal(err)
				}
				h := f.seen("tools/call")[0]
				if got := h.param("_meta"); !strings.Contains(got, meta) {
					b.Errorf("_meta is %s", got)
				}
				for _, header := range []string{"Traceparent", "Tracestate", "Baggage"} {
					if got := h.in.Header.Get(header); got != "" {
						b.Errorf("there is a header %s: %s", header, got)
					}
				}
			})
		})
	}
}

// TestSpansSayWhatACallWaitedFor, and the upstream learns of the span of its request.
func TestSpansSayWhatACallWaitedFor(t *testing.T) {
	for _, c := range []struct {
		name string
		run  func(t *testing.T, tracer *trace.Tracer)
		want string
	}{
		{"nothing", func(t *testing.T, tracer *trace.Tracer) {
			f := legacy()
			inBubble(t, f, func(b *fixture) {
				b.ok(user("a"), nil)
				b.traced(tracer, user("a"), nil)
				h := f.seen("tools/call")[1]
				if parent := h.in.Header.Get("Traceparent"); parent == "" || h.param("_meta", "traceparent") != `"`+parent+`"` {
					b.Errorf("the header is %q, _meta %s", parent, h.param("_meta"))
				}
			})
		}, `node SERVER: call
  node CLIENT: tools/call t
`},
		{"a session", func(t *testing.T, tracer *trace.Tracer) {
			inBubble(t, legacy(), func(b *fixture) { b.traced(tracer, user("a"), nil) })
		}, `node SERVER: call
  node CLIENT: server/discover (-32000)
  node CLIENT: initialize
  node CLIENT: tools/call t
`},
		{"a place in the pool", func(t *testing.T, tracer *trace.Tracer) {
			f := legacy()
			f.script("tools/call", func(h *fakeRequest) {
				time.Sleep(time.Second)
				h.result(`{}`)
			})
			inBubble(t, f, func(b *fixture) {
				b.change(func(r *record.Upstream) { r.Pool = record.Pool{Size: 1} })
				done := make(chan struct{})
				go func() {
					defer close(done)
					b.ok(user("a"), nil)
				}()
				synctest.Wait()
				b.traced(tracer, user("a"), nil)
				<-done
			})
		}, `node SERVER: call
  - waits for a place in the pool
  node CLIENT: tools/call t
`},
		{"a program", func(t *testing.T, tracer *trace.Tracer) {
			node, _, _ := stdioNodes(t, record.Upstream{})
			ctx, span := tracer.Begin(t.Context(), trace.Server, "call", time.Now())
			defer span.End("")
			if _, err := node.Call(ctx, "kid", user("a"), mcp.Request(`1`, "tools/call", []byte(`{"name":"pid"}`)), awaiting(ctx, nil)); err != nil {
				t.Error(err)
			}
		}, `node SERVER: call
  - waits for the program to start
  node CLIENT: tools/call pid
`},
		{"another URL", func(t *testing.T, tracer *trace.Tracer) {
			twoURLs(t, legacy(), func(b *fixture, _ *fake, stop func()) {
				b.change(func(u *record.Upstream) { u.HealthCheck.Interval = 3_600_000 })
				b.ok(user("a"), nil)
				stop()
				b.traced(tracer, user("a"), nil)
			})
		}, `node SERVER: call
  - goes to the next URL
  node CLIENT: tools/call t (unreachable)
  node CLIENT: tools/call t (unreachable)
  node CLIENT: tools/call t (unreachable)
  node CLIENT: initialize
  node CLIENT: tools/call t
`},
		{"the rest of a stream", func(t *testing.T, tracer *trace.Tracer) {
			f := legacy()
			var call *fakeRequest
			f.script("tools/call", func(h *fakeRequest) {
				call = h
				h.stream(numbered("e1", ""))
			})
			f.script("GET", func(h *fakeRequest) { h.stream(call.answer(`{}`)) })
			inBubble(t, f, func(b *fixture) {
				b.ok(user("a"), nil)
				b.traced(tracer, user("a"), nil)
			})
		}, `node SERVER: call
  node CLIENT: tools/call t
    - resumes the stream
`},
		{"its client", func(t *testing.T, tracer *trace.Tracer) {
			f := legacy()
			answered := make(chan struct{}, 2)
			f.script("answer", func(h *fakeRequest) {
				h.WriteHeader(http.StatusAccepted)
				answered <- struct{}{}
			})
			f.script("tools/call", func(h *fakeRequest) {
				h.stream(event(`{"jsonrpc":"2.0","id":1,"method":"elicitation/create","params":{}}`))
				<-answered
				h.send(h.answer(`{}`))
			})
			s := &sink{ask: func(context.Context, *mcp.Message) (*mcp.Message, error) { return mcp.Answer("1", nil), nil }}
			inBubble(t, f, func(b *fixture) {
				b.ok(user("a"), s)
				b.traced(tracer, user("a"), s)
			})
		}, `node SERVER: call
  - waits for the client's answer to a question
  node CLIENT: tools/call t
`},
	} {
		t.Run(c.name, func(t *testing.T) {
			var all tracetest.Collector
			all.Record(t, func(tracer *trace.Tracer) { c.run(t, tracer) })
			if got := all.Tree("", nil); got != c.want {
				t.Errorf("the trace is\n%s\nwant\n%s", got, c.want)
			}
			for _, s := range all.Spans() {
				if strings.Contains(s.String(), "hunter2") {
					t.Errorf("a span has an argument: %s", s)
				}
			}
		})
	}
}

func TestUnrecordedTraceContextReachesTheUpstream(t *testing.T) {
	const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-00"
	span := trace.Span{}.Carry(trace.Context{Parent: trace.Read(parent, "a=1"), Baggage: "user=alice"})
	for name, f := range map[string]*fake{"legacy": legacy(), "modern": modern()} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, f, func(b *fixture) {
				ctx := span.In(b.Context())
				for i := range 2 { // the second call finds an idle connection
					if _, err := b.ups.Call(ctx, "up", user("a"), mcp.Request(`1`, "tools/call", []byte(`{"name":"t"}`)), awaiting(ctx, nil)); err != nil {
						b.Fatal(err)
					}
					h := f.seen("tools/call")[i]
					for key, want := range map[string]string{"traceparent": parent, "tracestate": "a=1", "baggage": "user=alice"} {
						if h.in.Header.Get(key) != want || h.param("_meta", key) != `"`+want+`"` {
							b.Errorf("call %d: the header %s is %q, and _meta is %s", i, key, h.in.Header.Get(key), h.param("_meta"))
						}
					}
				}
				b.ok(user("a"), nil)
				if h := f.seen("tools/call")[2].in.Header; h.Get("Traceparent")+h.Get("Baggage") != "" {
					b.Errorf("the next call has the headers %v", h)
				}
			})
		})
	}
}

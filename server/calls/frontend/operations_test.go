package frontend

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/trace/tracetest"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/nodestats"
)

// TestTheHistogramLeadsToTraces of requests that are recorded, and only of those.
func TestTheHistogramLeadsToTraces(t *testing.T) {
	list, _, err := mcp.ParseAny([]byte(`{"jsonrpc":"2.0","id":1,"method":"ping"}`), mcp.Inbound)
	if err != nil {
		t.Fatal(err)
	}
	registry := prometheus.NewRegistry()
	o := newOperations(registry, func(string, string) bool { return true })
	o.observe(mcp.Ping, &exchange.Message{Message: list[0], Request: new(exchange.Request), Took: time.Second})
	var span trace.Span
	new(tracetest.Collector).Record(t, func(tracer *trace.Tracer) {
		_, span = tracer.Begin(t.Context(), trace.Server, "ping", time.Now())
		o.observe(mcp.Ping, &exchange.Message{Message: list[0], Request: new(exchange.Request), Took: time.Millisecond, Span: span})
	})
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, b := range families[0].GetMetric()[0].GetHistogram().GetBucket() {
		for _, l := range b.GetExemplar().GetLabel() {
			found = append(found, l.GetName()+"="+l.GetValue())
		}
	}
	if want := []string{"trace_id=" + span.TraceID()}; !slices.Equal(found, want) {
		t.Errorf("exemplars %q, want %q", found, want)
	}
}

// Each request is counted once, under its tool and its server; the names of strangers do not make
// series without end, and those of an upstream that is gone end with it.
func TestOperationsAreCountedUnderBoundedNames(t *testing.T) {
	list, _, err := mcp.ParseAny([]byte(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"x"}}`), mcp.Inbound)
	if err != nil {
		t.Fatal(err)
	}
	o := newOperations(prometheus.NewRegistry(), func(_, tool string) bool { return tool != "made-up" })
	call := func(server, tool string, outcome exchange.Outcome) {
		o.observe(mcp.ToolsCall, &exchange.Message{Message: list[0], Request: new(exchange.Request), Server: server, Item: tool, Outcome: outcome, Took: 3 * time.Millisecond})
	}
	call("crm", "made-up", exchange.Outcome{Result: exchange.Failed, Error: "-32602"}) // takes nobody's place
	for i := range MaxNamed + 50 {
		call("crm", fmt.Sprintf("tool-%d", i), exchange.Outcome{})
		call("crm", fmt.Sprintf("tool-%d", i), exchange.Outcome{Result: exchange.Failed, Error: fmt.Sprint(-40_000 - i)})
	}
	call("files", "read", exchange.Outcome{Result: exchange.ToolError, Error: "tool_error"})
	f := &Frontend{operations: o, streams: newStreams(nil, new(Config))}
	a := f.Sample()
	if n := uint64(2*(MaxNamed+50) + 2); a.Messages != n || a.Errors != MaxNamed+50+1 || a.ToolErrors != 1 {
		t.Errorf("%d messages, %d errors, %d of tools", a.Messages, a.Errors, a.ToolErrors)
	}
	if len(a.Tools) != MaxNamed+2 || len(a.Servers) != 2 {
		t.Errorf("%d tools and %d servers have numbers, want %d and 2", len(a.Tools), len(a.Servers), MaxNamed+2)
	}
	others := slices.IndexFunc(a.Tools, func(u nodestats.Used) bool { return u.Name == "crm___other" })
	if others < 0 || a.Tools[others].Calls != 2*50+1 || a.Tools[others].Errors != 50+1 {
		t.Errorf("what has no name of its own: %+v", a.Tools)
	}
	if n := testutil.CollectAndCount(o.seconds); n > 2*(MaxNamed+1)+2 {
		t.Errorf("the histogram has %d series", n)
	}
	for result, want := range map[string]float64{"tool_error": 1, "lost": 0} { // a server that starts late has its own series
		if got := testutil.ToFloat64(o.calls.WithLabelValues("files___other", result)); got != want {
			t.Errorf("files has %v calls with the result %s, want %v", got, result, want)
		}
	}
	f.Forget("crm")
	call("files", "read", exchange.Outcome{Result: exchange.ToolError, Error: "tool_error"})
	if a := f.Sample(); len(a.Tools) != 1 || a.Tools[0].Name != "files__read" || a.Tools[0].Calls != 1 || len(a.Servers) != 1 {
		t.Errorf("crm is gone and has left its places, and there are %+v and %+v", a.Tools, a.Servers)
	}
	if n := testutil.CollectAndCount(o.seconds); n > 5 {
		t.Errorf("crm is gone, and the histogram has %d series", n)
	}
}

// Users are counted whether they have a session or not; very many do not take more and more room.
func TestUsersAreCountedWhileTheySend(t *testing.T) {
	var u users
	send := func(n int) {
		u.of(record.Principal{Issuer: "corp", Subject: fmt.Sprint(n)}).Note(time.Second, n == 0)
	}
	for n := range maxUsers + 5 {
		send(n)
	}
	if list := u.take(); len(list) != maxUsers+1 || list[maxUsers] != (nodestats.Used{Name: otherName, Calls: 5}) {
		t.Errorf("%d users, the last is %+v", len(list), list[len(list)-1])
	}
	send(0)
	send(0)
	if list := u.take(); !slices.Equal(list, []nodestats.Used{{Name: "corp#0", Calls: 2, Errors: 2}}) {
		t.Errorf("one has gone on: %+v", list)
	}
	send(maxUsers + 1)
	if list := u.take(); len(list) != 1 || list[0].Name == otherName {
		t.Errorf("the others have left their places: %+v", list)
	}
}

// BenchmarkNote is all that a call pays for being counted: too little to be seen beside the noise of whole calls.
func BenchmarkNote(b *testing.B) {
	list, _, err := mcp.ParseAny([]byte(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"x"}}`), mcp.Inbound)
	if err != nil {
		b.Fatal(err)
	}
	o := newOperations(prometheus.NewRegistry(), func(string, string) bool { return true })
	caller := exchange.Caller{Principal: record.Principal{Issuer: "https://id.example.org/realms/corp", Subject: "alice"}}
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		m := &exchange.Message{Message: list[0], Request: &exchange.Request{Caller: caller}, Server: "crm", Item: "search", Took: time.Millisecond}
		for pb.Next() {
			o.observe(mcp.ToolsCall, m)
		}
	})
}

package upstream

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

func TestUnrecordedTraceContextCrossesNodes(t *testing.T) {
	want := trace.Context{Parent: trace.Read("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", "a=1"), Baggage: "user=alice"}
	var q peerproto.Operation
	data, err := record.Marshal(&peerproto.Operation{Span: spanOf(trace.Span{}.Carry(want).In(t.Context()))})
	if err == nil {
		err = record.Unmarshal(data, &q)
	}
	if err != nil || q.Span.Parent != "" {
		t.Fatalf("the operation has %+v, which the other node would record: %v", q.Span, err)
	}
	ctx, _ := (&forwarder{ups: new(Upstreams)}).startSpan(t.Context(), &q)
	if got := trace.Of(ctx).Context(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

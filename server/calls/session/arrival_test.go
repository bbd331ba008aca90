package session

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func newRequest(session string, id mcp.ID) *exchange.Message {
	q := &exchange.Request{Session: session, Caller: exchange.Caller{Principal: alice}}
	return &exchange.Message{Message: mcp.Request(id, mcp.ToolsCall, nil), Request: q, Began: time.Now()}
}

func cancelArrival(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	l := a.get(id, alice)
	waiting, slowToRead, foreign := newRequest(id, "1"), newRequest(id, "2"), newRequest(id, "1")
	foreign.Request.Caller.Principal.Subject = "another user"
	ctx, disconnect := context.WithCancel(w.ctx)
	a.Arrive(ctx, waiting.Request, waiting)
	a.Arrive(ctx, foreign.Request, foreign)
	if disconnect(); waiting.Cancellation.Settle() != nil {
		t.Error("a disconnect canceled the request")
	}
	time.Sleep(2 * cancelMemory)
	w.node("b").deliver(id, cancellation("1"))
	w.node("b").deliver(id, cancellation("2"))
	time.Sleep(2 * cancelMemory)
	a.Arrive(ctx, slowToRead.Request, slowToRead)
	for _, m := range []*exchange.Message{waiting, slowToRead} {
		c, err := a.OpenCall(m.Cancellation, l, m.ID(), new(wire), CallOptions{})
		if err != nil {
			t.Fatal(err)
		}
		wantCancelled(t, c, true)
		c.Finish(nil)
		a.Leave(m)
	}
	if a.Leave(foreign); len(a.shard(l.Record.ID).arrivals) > 0 {
		t.Error("a request is still listed")
	}
}

func holdArrival(t *testing.T, w *world) {
	a := w.node("a")
	id := a.begin(alice, mcp.V20250618)
	m := newRequest(id, "1")
	a.Arrive(w.ctx, m.Request, m)
	defer a.Leave(m)
	release := a.Hold(m.Request, mcp.Notification(mcp.Cancelled, []byte(`{"requestId":1}`)))
	settled := make(chan error)
	go func() { settled <- m.Cancellation.Settle() }()
	time.Sleep(cancelPeerTimeout)
	a.deliver(id, cancellation("1"))
	release()
	if err := <-settled; !errors.Is(err, Cancelled{}) {
		t.Errorf("Settle returned %v", err)
	}
}

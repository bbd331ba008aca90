package upstream

import (
	"bytes"
	"context"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/peerproto"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files")

// A wireSample is a body between nodes, with every field set, and the operation that
// it belongs to.
type wireSample struct {
	name string
	body any
}

func wireSamples() []wireSample {
	caller := peerproto.Caller{
		Principal: record.Principal{Issuer: "https://idp.example", Subject: "alice"}, Session: "session-1",
		Capabilities: []byte(`{"roots":{}}`), ClientInfo: []byte(`{"name":"ide"}`),
		Attachment: &record.Attachment{Alias: "files", Protocol: "2025-11-25", Session: []byte("s1"), Site: 1},
		Version:    "2025-11-25", Modern: true, LogLevel: "warning",
	}
	return []wireSample{
		{"290-open", &peerproto.Operation{Alias: "files", Caller: caller}},
		{"290-open-answer", &peerproto.OpenResponse{Initialize: []byte(`{}`), Version: "2025-11-25"}},
		{"291-call", &peerproto.Operation{Alias: "files", Caller: caller, Message: []byte(`{"jsonrpc":"2.0","id":1,"method":"tools/list"}`), ID: 7}},
		{"291-call-traced", &peerproto.Operation{Alias: "files", Span: peerproto.Span{Parent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01", State: "a=1"}}},
		{"293-listen", &peerproto.Operation{Alias: "files", Caller: caller, ID: 8, Watch: peerproto.Watch{Tools: true, Prompts: true, Resources: true, URIs: []string{"note://a"}, Asks: true}}},
		{"295-tell", &peerproto.Update{ID: 7, Kind: peerproto.UpdateMessage, Message: []byte(`{"jsonrpc":"2.0","method":"m"}`)}},
		{"295-tell-standing", &peerproto.Update{ID: 8, Kind: peerproto.UpdateStreamOpen, Refused: []string{"note://a"}}},
		{"297-part", &peerproto.Chunk{Body: 9, Offset: 2, Size: 4, Data: []byte("cd")}},
		{"298-processes", &peerproto.StatusRequest{Alias: "files", Lines: 10}},
		{"298-processes-answer", &[]Process{{Slot: "0", PID: 4711, Restarts: 2, Failures: 1, Since: 1_700_000_000_000, LastExit: "exit status 1", Standby: true, Resident: 64 << 20}}},
		{"299-log-answer", &Log{Lines: []LogLine{{Slot: "0", At: 1_700_000_000_000, Text: "ready"}}, Earlier: 3}},
		{"300-health-answer", &[]Health{{Target: "https://x.example/mcp", InUse: true, Failing: true, Failures: 3, Since: 1_700_000_000_000, Heard: 1_600_000_000_000, Reason: "connection refused"}}},
		{"302-reclaim", &peerproto.ReclaimRequest{Alias: "files", User: caller.Principal}},
		{"302-reclaim-answer", &peerproto.ReclaimResponse{Reclaimed: true}},
	}
}

// The first byte of a body between nodes; see docs/format/peer.md.
const inlineBody, chunkedBodyRef = 0, 1

const goldenOps = "testdata/golden/operations.txt"

func TestBodiesBetweenNodesAreWhatTheyWere(t *testing.T) {
	var page strings.Builder
	for _, s := range wireSamples() {
		data, err := record.Encode(s.body)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&page, "%s\n    %s\n", s.name, hex.EncodeToString(data))
		back := reflect.New(reflect.TypeOf(s.body).Elem()).Interface()
		if err := record.Decode(data, back); err != nil || !reflect.DeepEqual(s.body, back) {
			t.Errorf("%s is read back as %+v, %v", s.name, back, err)
		}
	}
	if *rewrite {
		if err := os.WriteFile(goldenOps, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(goldenOps)
	if err != nil || page.String() != string(want) {
		t.Errorf("the bodies are now\n%s%v; new fields may only be added, absent when they are zero", page.String(), err)
	}
}

// TestAnOperationAtANodeThatHasStoppedIsTriedElsewhere has one whose sender has not
// heard yet that the processes there are another node's.
func TestAnOperationAtANodeThatHasStoppedIsTriedElsewhere(t *testing.T) {
	handlers := make(handlerMap)
	u := NewTest(TestConfig{
		Lookup: func(alias string) (record.Upstream, error) {
			return record.Upstream{Alias: alias, Transport: record.TransportStdio}, nil
		},
		Children: TestChildren{Self: "n1", Peers: handlers, Claims: struct{ Claims }{}},
	})
	u.close()
	body, err := record.Encode(&peerproto.Operation{Alias: "files"})
	if err != nil {
		t.Fatal(err)
	}
	for _, op := range []uint16{peerop.UpstreamOpen, peerop.UpstreamCall, peerop.UpstreamNotify, peerop.UpstreamListen} {
		data, err := handlers[op](t.Context(), peer.From{Node: "n2"}, append([]byte{inlineBody}, body...))
		if response := new(peerproto.CallResponse); op == peerop.UpstreamCall && err == nil {
			if err = record.DecodeMessage(data[1:], response); err == nil {
				err = response.Err()
			}
		}
		if !misrouted(err) {
			t.Errorf("operation %d: %v", op, err)
		}
	}
}

// A blockingPeers responds to calls, and blocks other operations until they are canceled.
type blockingPeers struct{ handlerMap }

func (blockingPeers) Call(ctx context.Context, _ string, op uint16, _ []byte) ([]byte, error) {
	if op == peerop.UpstreamListen || op == peerop.UpstreamRequest || op == peerop.UpstreamOpen || op == peerop.UpstreamNotify {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	answer, err := record.Encode(peerproto.CallResponse{Message: []byte(`{"jsonrpc":"2.0","id":1,"result":{}}`)})
	return append([]byte{inlineBody}, answer...), err
}

func TestStreamsFromProcessesElsewhereLeaveRoomForCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := NewTest(TestConfig{Children: TestChildren{Self: "n1", Peers: blockingPeers{make(handlerMap)}}})
		up, there := &upstream{common: &common{rec: record.Upstream{Alias: "files"}}}, record.Claim{Node: "n2"}
		up.latest.Store(new(settings))
		ctx, cancel := context.WithCancel(t.Context())
		var listening sync.WaitGroup
		for range maxForwardedCalls + 1 {
			listening.Go(func() { _ = u.forwarder.listen(ctx, up, there, &listener{caller: new(Caller)}) })
		}
		synctest.Wait()
		if _, err := u.forwarder.call(ctx, up, there.Node, newDelivery(Caller{}, mcp.Request("1", mcp.ToolsCall, nil))); err != nil {
			t.Errorf("a call: %v", err)
		}
		cancel()
		listening.Wait()
	})
}

func TestSessionsAndNotificationsElsewhereLeaveRoom(t *testing.T) {
	up, there := &upstream{common: &common{rec: record.Upstream{Alias: "files"}}}, record.Claim{Node: "n2"}
	up.latest.Store(new(settings))
	for name, send := range map[string]func(context.Context, *forwarder) error{
		"a session": func(ctx context.Context, r *forwarder) error {
			_, err := r.open(ctx, up, there, new(Caller))
			return err
		},
		"a notification": func(ctx context.Context, r *forwarder) error {
			return r.notify(ctx, up, there, new(Caller), mcp.Notification(mcp.Progress, nil))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			u := NewTest(TestConfig{Children: TestChildren{Self: "n1", Peers: blockingPeers{make(handlerMap)}}})
			ctx, cancel := context.WithCancel(t.Context())
			var waiting sync.WaitGroup
			for range maxForwardedCalls {
				waiting.Go(func() { _ = send(ctx, u.forwarder) })
			}
			synctest.Wait()
			late, giveUp := context.WithTimeout(ctx, time.Second)
			defer giveUp()
			if err := send(late, u.forwarder); fault.Of(err) != fault.Overloaded {
				t.Errorf("%s more: %v", name, err)
			}
			cancel()
			waiting.Wait()
		})
	}
}

func TestQuestionsToClientsElsewhereLeaveRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := NewTest(TestConfig{Children: TestChildren{Self: "n1", Peers: blockingPeers{make(handlerMap)}}})
		ctx, cancel := context.WithCancel(t.Context())
		far := &remoteSink{forwarder: u.forwarder, node: "n2", operation: 1, who: capacity.Holder{Upstream: "files"}, ctx: ctx}
		var asking sync.WaitGroup
		for range maxForwardedServerRequests {
			asking.Go(func() { _, _ = far.Ask(ctx, mcp.Request("1", mcp.ElicitationCreate, nil)) })
		}
		synctest.Wait()
		if _, err := far.Ask(ctx, mcp.Request("2", mcp.ElicitationCreate, nil)); fault.Of(err) != fault.Overloaded {
			t.Errorf("one question more: %v", err)
		}
		cancel()
		asking.Wait()
	})
}

// FuzzOperations gives what another node may send to what reads it: a fault or an
// answer, never a panic, and what was drawn from the budget comes back.
func FuzzOperations(f *testing.F) {
	for _, s := range wireSamples() {
		data, err := record.Encode(s.body)
		if err != nil {
			f.Fatal(err)
		}
		for op := peerop.UpstreamOpen; op <= peerop.UpstreamReclaim; op++ {
			f.Add(op, append([]byte{inlineBody}, data...))
		}
	}
	f.Add(peerop.UpstreamCall, append([]byte{chunkedBodyRef}, make([]byte, 8)...))
	f.Add(peerop.UpstreamChunk, []byte{})
	check := func(t *testing.T, op uint16, body []byte) {
		budget := &countingBudget{}
		handlers := make(handlerMap)
		NewTest(TestConfig{
			Budget: budget,
			Lookup: func(alias string) (record.Upstream, error) {
				return record.Upstream{}, fault.New(fault.NotFound, "no upstream %q", alias)
			},
			Children: TestChildren{Self: "n1", Peers: handlers},
		})
		h := handlers[op]
		if h == nil {
			return
		}
		answer, err := h(t.Context(), peer.From{Node: "n2"}, bytes.Clone(body))
		if err != nil {
			if fault.Of(err) == fault.Internal {
				t.Errorf("operation %d: %v", op, err)
			}
			return
		}
		if op != peerop.UpstreamChunk && (len(answer) == 0 || answer[0] != inlineBody) {
			t.Errorf("operation %d answers % x", op, answer)
		}
		time.Sleep(time.Hour) // an unconsumed chunked body expires
		synctest.Wait()
		if budget.held != 0 {
			t.Errorf("operation %d keeps %d bytes of the budget", op, budget.held)
		}
	}
	f.Fuzz(func(t *testing.T, op uint16, body []byte) {
		synctest.Test(t, func(t *testing.T) { check(t, op, body) })
	})
}

// A handlerMap records the handlers of a node. Calls to other nodes fail.
type handlerMap map[uint16]peer.Handler

func (s handlerMap) Handle(op uint16, h peer.Handler) { s[op] = h }

func (handlerMap) Call(context.Context, string, uint16, []byte) ([]byte, error) {
	return nil, fault.New(fault.Unreachable, "nobody is there")
}

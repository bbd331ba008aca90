package peerproto

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/upstream/internal/membudget"
)

// noPeers records the handlers of a node. Calls to other nodes fail.
type noPeers map[uint16]peer.Handler

func (p noPeers) Handle(op uint16, h peer.Handler) { p[op] = h }

func (noPeers) Call(context.Context, string, uint16, []byte) ([]byte, error) {
	return nil, fault.New(fault.Unreachable, "no other node exists")
}

func TestOperationNumbersStartAtTheFirstFreeNumber(t *testing.T) {
	if firstOp != raftnode.FirstOp {
		t.Errorf("firstOp is %d, want %d", firstOp, raftnode.FirstOp)
	}
}

// TestAnOperationWhoseAnswerDoesNotArriveIsNotRepeated has an answer that is too large
// for one frame, and no way back.
func TestAnOperationWhoseAnswerDoesNotArriveIsNotRepeated(t *testing.T) {
	handlers := make(noPeers)
	e := NewEndpoint("n1", handlers, membudget.Meter{Budget: semaphore.NewWeighted(16 << 20)}, 16<<20)
	const op = OpHealth + 1
	Handle(e, op, func(context.Context, peer.From, *Operation) ([]byte, error) { return make([]byte, maxInlineBody), nil })
	body, err := record.Encode(&Operation{Alias: "files"})
	if err != nil {
		t.Fatal(err)
	}
	_, err = handlers[op](t.Context(), peer.From{Node: "n2"}, append([]byte{bodyInline}, body...))
	if err = forwardingError("n1", err); fault.Of(err) != fault.OutcomeUnknown {
		t.Errorf("it is answered by %v", err)
	}
}

// TestUnclaimedChunkedBodyReleasesItsMemory has a caller that leaves while a large
// answer comes.
func TestUnclaimedChunkedBodyReleasesItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget, handlers := semaphore.NewWeighted(16<<20), make(noPeers)
		NewEndpoint("n1", handlers, membudget.Meter{Budget: budget}, 16<<20)
		body, err := record.Encode(&Chunk{Body: 9, Size: 16 << 20, Data: []byte("ab")})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := handlers[OpChunk](t.Context(), peer.From{Node: "n2"}, body); err != nil || budget.TryAcquire(1) {
			t.Fatalf("a chunked body costs nothing, %v", err)
		}
		time.Sleep(chunkedBodyTTL)
		synctest.Wait()
		if !budget.TryAcquire(16 << 20) {
			t.Errorf("its memory is held after %v", chunkedBodyTTL)
		}
	})
}

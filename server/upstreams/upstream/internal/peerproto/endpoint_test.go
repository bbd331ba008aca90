package peerproto

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

// noPeers records the handlers of a node. Calls to other nodes fail.
type noPeers map[uint16]peer.Handler

func (p noPeers) Handle(op uint16, h peer.Handler) { p[op] = h }

func (noPeers) Call(context.Context, string, uint16, []byte) ([]byte, error) {
	return nil, fault.New(fault.Unreachable, "no other node exists")
}

// TestAnOperationWhoseAnswerDoesNotArriveIsNotRepeated has an answer that is too large
// for one frame, and no way back.
func TestAnOperationWhoseAnswerDoesNotArriveIsNotRepeated(t *testing.T) {
	handlers := make(noPeers)
	e := NewEndpoint("n1", handlers, membudget.Meter{Budget: semaphore.NewWeighted(16 << 20)}, 16<<20)
	const op = 301
	Op[Operation, []byte](op).Handle(e, func(context.Context, peer.From, *Operation) ([]byte, error) { return make([]byte, maxInlineBody), nil })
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
		if _, err := handlers[peerop.UpstreamChunk](t.Context(), peer.From{Node: "n2"}, body); err != nil || budget.TryAcquire(1) {
			t.Fatalf("a chunked body costs nothing, %v", err)
		}
		time.Sleep(chunkedBodyTTL)
		synctest.Wait()
		if !budget.TryAcquire(16 << 20) {
			t.Errorf("its memory is held after %v", chunkedBodyTTL)
		}
	})
}

// loopback runs a node's own handlers. Like a peer connection, it buffers a request until the response.
type loopback struct {
	noPeers
	buffer *semaphore.Weighted
}

func (l loopback) Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error) {
	if size := int64(len(body)); size > 16<<10 && op != peerop.UpstreamChunk { // the others use other connections
		if !l.buffer.TryAcquire(size) {
			return nil, fault.New(fault.Overloaded, "the buffer is full")
		}
		defer l.buffer.Release(size)
	}
	return l.noPeers[op](ctx, peer.From{Node: node}, body)
}

func TestHungRequestsDoNotFillTheBufferOfAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		e := NewEndpoint("n1", loopback{make(noPeers), semaphore.NewWeighted(16 * size)}, membudget.Meter{Budget: semaphore.NewWeighted(4 * size)}, 2*size)
		finish := make(chan struct{})
		op := Op[[]byte, int](OpCall)
		op.Handle(e, func(_ context.Context, _ peer.From, q *[]byte) (int, error) {
			<-finish
			return len(*q), nil
		})
		var calls sync.WaitGroup
		for range 20 {
			calls.Go(func() {
				if got, err := op.Call(t.Context(), e, "n1", new(make([]byte, size))); got != size {
					t.Errorf("the handler got %d bytes: %v", got, err)
				}
			})
		}
		synctest.Wait()
		close(finish)
		calls.Wait()
	})
}

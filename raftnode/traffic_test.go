package raftnode

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/raftnode/peer"
)

func TestHungClientTrafficBlocksNoOtherClass(t *testing.T) {
	const read, reply, cancel, renew, call, listen, end, update, ask, chunk, admin = 256, 257, 258, 288, 291, 293, 294, 295, 296, 297, 342
	type load struct {
		op          uint16
		calls, size int
	}
	for name, test := range map[string]struct{ hung, passing []load }{
		"all forwarding slots": {
			hung:    []load{{call, 480, 16 << 10}, {listen, 352, 1}, {ask, 160, 1}, {update, 831, 1}, {read, 64, 1}},
			passing: []load{{update, 1, 1}, {chunk, 1, 2 << 20}, {end, 1, 1}},
		},
		"all call slots": {
			hung: []load{{call, 1024, 1}, {update, 1024, 1}, {read, 1024, 1}, {end, 1024, 1}},
		},
		"all request bytes": {
			hung:    []load{{call, 8, 2 << 20}, {update, 8, 2 << 20}},
			passing: []load{{call, 1, 16 << 10}, {update, 1, 1}, {chunk, 1, 2 << 20}, {reply, 1, 2 << 20}, {end, 1, 1}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := form(t, nil)
				defer c.closeAll()
				from, to := c.follower(), c.leader()
				ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
				defer stop()
				var running atomic.Int64
				for op := FirstOp; op <= admin; op++ {
					to.node.Handle(op, func(ctx context.Context, _ peer.From, body []byte) ([]byte, error) {
						if body[0] == 1 {
							running.Add(1)
							<-ctx.Done()
						}
						return nil, nil
					})
				}
				for _, l := range test.hung {
					body := make([]byte, l.size)
					body[0] = 1
					for range l.calls {
						go func() { _, _ = from.node.Call(ctx, to.name, l.op, body) }()
					}
					time.Sleep(100 * time.Millisecond)
					synctest.Wait()
					if got := running.Swap(0); got != int64(l.calls) {
						t.Errorf("operation %d: %d of %d calls run", l.op, got, l.calls)
					}
				}
				if _, err := from.tryPut("key", time.Second); err != nil {
					t.Errorf("write: %v", err)
				}
				if err := from.tryRead(ctx, ReadOptions{Mode: Linearizable}); err != nil {
					t.Errorf("read: %v", err)
				}
				for _, l := range append([]load{{reply, 1, 1}, {cancel, 1, 1}, {renew, 1, 1}, {admin, 1, 1}}, test.passing...) {
					if _, err := from.node.Call(ctx, to.name, l.op, make([]byte, l.size)); err != nil {
						t.Errorf("operation %d with %d bytes: %v", l.op, l.size, err)
					}
				}
			})
		})
	}
}

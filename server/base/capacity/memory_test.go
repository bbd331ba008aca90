package capacity

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeResponsesTakeTurnsWithinTheMemoryLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1200 << 10
		n := NewNode(Resources{Requests: 8192, Memory: minMemory})
		var clients sync.WaitGroup
		for i := range 500 {
			clients.Go(func() {
				u := n.NewUsage(t.Context(), Holder{User: User{Subject: fmt.Sprint(i)}}, nil)
				defer u.Release()
				_ = u.AwaitResponse(u, size) // HoldResponse repeats the error
				if err := u.HoldResponse(size + 100); err != nil || n.RetainedBytes() > minMemory/4 {
					t.Errorf("client %d: %v, with %d bytes in use", i, err, n.RetainedBytes())
				}
				time.Sleep(3 * time.Second) // the client reads
			})
		}
		clients.Wait()
	})
}

func TestUnreadListsLeaveRoomForResultsAndEndOtherWaits(t *testing.T) {
	for _, size := range []int64{600 << 10, 1200 << 10} {
		synctest.Test(t, func(t *testing.T) {
			n := NewNode(Resources{Requests: 8192, Memory: minMemory})
			ctx, cancel := context.WithTimeout(t.Context(), 3*listStall)
			defer cancel()
			request := func(user string) *Usage { return n.NewUsage(ctx, Holder{User: User{Subject: user}}, nil) }
			var clients sync.WaitGroup
			for i := range 500 {
				clients.Go(func() {
					u := request(fmt.Sprint(i))
					err := u.AwaitResponse(u, size)
					if ctx.Err() != nil {
						t.Errorf("client %d has waited without a limit: %v", i, err)
					}
					if held := u.HoldResponse(100); (held == nil) != (err == nil) {
						t.Errorf("client %d: the wait returned %v, but its response got %v", i, err, held)
					}
				})
			}
			synctest.Wait()
			if err := request("ann").HoldResult("wiki", size); err != nil {
				t.Errorf("a result beside waiting lists: %v", err)
			}
			clients.Wait()
			if err := request("bob").AwaitResult(ctx, "wiki", size); err != nil {
				t.Errorf("a result after rejected lists: %v", err)
			}
		})
	}
}

package capacity

import (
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
				u.AwaitResponse(u, size)
				if err := u.HoldResponse(size + 100); err != nil || n.RetainedBytes() > minMemory/4 {
					t.Errorf("client %d: %v, with %d bytes in use", i, err, n.RetainedBytes())
				}
				time.Sleep(3 * time.Second) // the client reads
			})
		}
		clients.Wait()
	})
}

package capacity

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A fullParent grants nothing, and counts the attempts.
type fullParent struct{ attempts int }

func (p *fullParent) TryAcquire() bool { p.attempts++; return false }
func (*fullParent) Release()           {}

func TestFullLimiterDoesNotExamineEveryWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiters = 200
		parent := new(fullParent)
		l := NewLimiter(Bounds{Limit: Dials, Common: 10, Wait: time.Minute, Parent: parent})
		ctx, cancel := context.WithCancel(t.Context())
		var waiting sync.WaitGroup
		for i := range waiters {
			waiting.Go(func() {
				if l.Acquire(ctx, new(Hold), Holder{User: User{Subject: strconv.Itoa(i)}}, 1) == nil {
					t.Error("a hold was granted without the parent")
				}
			})
		}
		synctest.Wait()
		cancel()
		waiting.Wait()
		if parent.attempts > 10*waiters {
			t.Errorf("%d attempts for %d waiters, want a few for each", parent.attempts, waiters)
		}
	})
}

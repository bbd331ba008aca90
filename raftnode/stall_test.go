package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

func TestOnlyWritesDuringAnOperationShowThatOthersCanTakeOver(t *testing.T) {
	for _, othersPause := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			var log stall
			var evidence takeoverEvidence
			other := report{Serving: true, Writes: 1}
			operation := func(length time.Duration, otherWrites bool) (voters int) {
				for began := time.Now(); time.Since(began) < length; {
					time.Sleep(500 * time.Millisecond)
					if log.report(began, time.Since(began)); otherWrites {
						other.Writes++
					}
					oldest, stalled := log.current()
					voters = evidence.working(oldest, stalled, logstore.DefaultDeadline, []report{other})
				}
				return voters
			}
			for range 6 {
				operation(time.Second, true)
			}
			if voters := operation(5*time.Second, !othersPause); (voters == 0) != othersPause {
				t.Errorf("other disks paused: %v, but %d voters count as working", othersPause, voters)
			}
		})
	}
}

func TestAPauseThatReachesOneDiskFirstShowsNoTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var evidence takeoverEvidence
		other := report{Serving: true, Writes: 1}
		for began := time.Now(); time.Since(began) < 30*time.Second; {
			time.Sleep(conditionInterval)
			stalled := time.Since(began)
			if stalled < logstore.DefaultDeadline {
				other.Writes++
			}
			if evidence.working(began, stalled, logstore.DefaultDeadline, []report{other}) != 0 {
				t.Fatalf("after %v, a voter counts as working although its disk paused before the deadline", stalled)
			}
		}
	})
}

package raftnode

import (
	"testing"
	"testing/synctest"
	"time"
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
					voters = evidence.working(oldest, stalled, []report{other})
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

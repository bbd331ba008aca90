package audit

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/bubble"
)

// A node's first event needs the leader, and the supervisor allows a worker five seconds to stop.
func TestStopDoesNotWaitForALeader(t *testing.T) {
	bubble.Run(t, func(t *testing.T) {
		w := newWorld(t, &record.AuditSettings{Calls: true}, "n1")
		w.leaderless.Store(true)
		w.nodes["n1"].calls(1)
		w.nodes["n1"].calls(1) // stays in the queue
		began := time.Now()
		w.end()
		if took := time.Since(began); took != finalWriteTimeout {
			t.Errorf("Run returned after %v of virtual time, want %v", took, finalWriteTimeout)
		}
	})
}

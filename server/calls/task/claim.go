package task

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// MaxClaimResult limits the response that a claim stores, in bytes.
const MaxClaimResult = 1 << 20

// maxClaimRound leaves room for the other fields of a checkpoint.
const maxClaimRound = record.MaxTaskState - 4<<10

// SenderChanged is the stored reason of a claim that has no result because its requests had different senders.
const SenderChanged = "sender_changed"

// unsentFor is how long a node watches for a claim whose commit may still be in flight.
const unsentFor = time.Minute

// A Claim is the right to send one request of a call. Its holder must call Finish, Fail or Release
// exactly once.
type Claim struct {
	Stop     context.CancelCauseFunc // ends Context
	Instance receipt.Instance        // stored with an input_required result

	claims      *Claims
	run         *Run
	ctx         context.Context
	user        record.Principal
	destination record.ID
	from        Checkpoint // the round that the request continues, or zero
	inputBy     time.Time  // the deadline of that round
	mixed       bool       // see Checkpoint.Mixed
}

// Context ends when no repeat can receive the response anymore, for example because the node stops.
func (c *Claim) Context() context.Context { return c.ctx }

// Finish stores the upstream's response. It does not wait for the commit, because a repeat does.
func (c *Claim) Finish(response *mcp.Message) {
	switch {
	case response.NeedsInput():
		round := response.Result()
		if len(round) > MaxInputBytes { // the upstream asks a repeat again
			round = mcp.WithoutField(round, "inputRequests")
		}
		if len(round) > maxClaimRound {
			c.Fail("state_too_large")
			return
		}
		credentials, _ := response.ID().Text() // see docs/format/tasks.md
		c.suspend(Checkpoint{Round: string(round), Destination: c.destination, Instance: c.Instance, Credentials: credentials, Mixed: c.mixed}, c.claims.inputTimeout)
	case c.mixed: // the result can belong to either sender
		c.Fail(SenderChanged)
	case len(response.Bytes()) > MaxClaimResult:
		c.Fail(record.TaskTooLarge)
	default:
		c.settle(func(ctx context.Context) { c.run.End(ctx, c.user, response) })
	}
}

// Fail records that the call may have run, and why it has no response.
func (c *Claim) Fail(reason string) {
	t := c.claims.Tasks
	end := &fsm.EndTask{ID: c.run.id, Owner: t.self.Process, Status: record.TaskFailed, Reason: reason}
	c.settle(func(ctx context.Context) {
		err := persist(ctx, func() error { return t.commitWithRoom(ctx, c.user, end, 0) })
		c.run.close(err != nil)
	})
}

// Release lets an identical call send the request. Call it only if the upstream certainly did not
// process the request.
func (c *Claim) Release() {
	if !c.from.IsZero() {
		c.suspend(c.from, max(time.Until(c.inputBy), time.Millisecond)) // rejected replies must not extend the wait
		return
	}
	t := c.claims.Tasks
	ctx, cancel := context.WithTimeout(c.claims.lifetime(), leaderWait)
	defer cancel()
	if _, err := t.commit(ctx, &fsm.PurgeTasks{Unsent: []record.TaskID{c.run.id}}); err != nil {
		t.queueUnsent(c.run.id)
	}
	c.run.close(false)
	c.Stop(nil)
}

// suspend gives up the claim until a request has the input for round. Exactly one such request adopts it.
func (c *Claim) suspend(round Checkpoint, within time.Duration) {
	done := make(chan struct{})
	c.settle(func(ctx context.Context) {
		defer close(done)
		c.run.disown(ctx, round, within)
	})
	select {
	case <-done:
	case <-time.After(leaderWait): // the next round waits like a repeat
	}
}

// settle runs end, which must close the Run, in the background.
func (c *Claim) settle(end func(context.Context)) {
	if c.Stop(nil); !c.claims.spawn(end) {
		end(c.claims.lifetime())
	}
}

// queueUnsent schedules the removal of a claim that may exist, although its call was not sent.
func (t *Tasks) queueUnsent(id record.TaskID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.unsent) < maxQueued {
		t.unsent[id] = time.Now()
	}
}

// removeUnsent removes the queued claims that exist. After an error, the next call tries again.
func (t *Tasks) removeUnsent(ctx context.Context) {
	t.mu.Lock()
	queued := maps.Clone(t.unsent)
	t.mu.Unlock()
	if len(queued) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	view, _, err := t.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return
	}
	var stored []record.TaskID
	for id, since := range queued {
		if _, err := view.Task(0, id); fault.Of(err) != fault.NotFound {
			stored = append(stored, id)
		} else if time.Since(since) > unsentFor {
			t.mu.Lock()
			delete(t.unsent, id)
			t.mu.Unlock()
		}
	}
	view.Close()
	for batch := range slices.Chunk(stored, fsm.MaxPurgeBatch) {
		if _, err := t.commit(ctx, &fsm.PurgeTasks{Unsent: batch}); err != nil {
			return
		}
	}
}

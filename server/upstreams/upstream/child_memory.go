package upstream

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// minIdleForMemory is how long a user's process must have been idle before it stops to free memory.
const minIdleForMemory = 5 * time.Minute

// detailFullNode is the detail key that names a node without memory for a process, including across nodes.
const detailFullNode = "full_node"

// reserveMemory reserves memory for the process of k, and stops idle processes if necessary. If that fails, it
// releases the claim, so that the caller can try another node.
func (up *upstream) reserveMemory(ctx context.Context, k sessionKey) (*process.Reservation, error) {
	cs, o, user := up.ups.children, &up.ups.hosting, ""
	if k.mode != modeShared && k.principal != record.Catalog {
		user = record.OwnerOf(k.principal)
	}
	for {
		reservation, err := o.runner.Reserve(up.rec.Alias, user)
		if err == nil {
			return reservation, nil
		}
		f := fault.New(fault.Overloaded, "cannot start a process of upstream %q: the stdio servers on node %s use their %d MiB of memory", up.rec.Alias, o.self, o.runner.Budget()>>20).
			WithStep(fault.StepConfigure).
			WithHint("the request did not run; try again in a few minutes, or raise upstreams.process_memory")
		owner := ""
		if errors.Is(err, process.ErrUserMemory) {
			owner = user
			f = fault.New(fault.Quota, "cannot start a process of upstream %q: you already use half of the %d MiB for stdio servers on node %s", up.rec.Alias, o.runner.Budget()>>20, o.self).
				WithStep(fault.StepConfigure).
				WithHint("the request did not run; end sessions that you do not use, or raise upstreams.process_memory")
		}
		if !cmp.Or(cs.neighbors, cs).stopLongestIdle(ctx, owner) {
			o.runner.KillOversized() // so that a retry succeeds
			cs.stopAndRelease(ctx, up.claimName(k))
			return nil, f.WithDetail(detailFullNode, o.self).After(5 * time.Second)
		}
	}
}

// stopLongestIdle stops the process of owner, or of any user if owner is "", that has been idle longest on this node.
// It reports whether one has been idle for minIdleForMemory.
func (cs *childManager) stopLongestIdle(ctx context.Context, owner string) bool {
	var longest *stdio.Child
	for _, c := range cs.table.Running() {
		_, slot, _ := record.ParseChildClaim(c.Slot.Name)
		if record.SharedSlot(slot) || owner != "" && record.SlotOwner(slot) != owner || c.Calls() > 0 || c.IsDraining() || c.Slot.Starting() != nil {
			continue
		}
		if longest == nil || c.Idle() > longest.Idle() {
			longest = c
		}
	}
	if longest == nil || !longest.DrainIfIdle(cs.minIdle) {
		return false
	}
	longest.Slot.Log.Say("mcpraft: stopping, because the process is idle and the node needs its memory; the next call starts it")
	cs.stopAndRelease(ctx, longest.Slot.Name)
	return true
}

// fullNode returns the node that err reports to have no memory for a process, or "".
func fullNode(err error) string {
	if f := fault.As(err); f != nil {
		return f.Details[detailFullNode]
	}
	return ""
}

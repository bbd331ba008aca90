package upstream

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// minIdleForMemory is how long a user's process must have been idle before it stops to free memory or tasks.
const minIdleForMemory = 5 * time.Minute

// detailFullNode is the detail key that names a node without room for a process, including across nodes.
const detailFullNode = "full_node"

// tenantOf returns the tenant of the process for k.
func (up *upstream) tenantOf(k sessionKey) process.Tenant {
	tenant := process.Tenant{Upstream: up.rec.Alias}
	if k.mode != modeShared && k.principal != record.Catalog {
		tenant.User = k.principal
		tenant.Holder = k.holder
	}
	return tenant
}

// reserveResources reserves memory and tasks for the process of k. If necessary, it stops idle processes, and then an
// oversized process. If that fails, it releases the claim, so that the caller can try another node.
func (up *upstream) reserveResources(ctx context.Context, k sessionKey) (*process.Reservation, error) {
	cs := up.ups.children
	runner := up.ups.hosting.runner
	tenant := up.tenantOf(k)
	for {
		reservation, err := runner.Reserve(tenant)
		if err == nil {
			return reservation, nil
		}
		if hold, ok := errors.AsType[*process.Eviction](err); ok {
			return nil, up.heldError(k, hold)
		}
		owner := ""
		if errors.Is(err, process.ErrUserMemory) || errors.Is(err, process.ErrUserTasks) {
			owner = record.OwnerOf(tenant.User)
		}
		if cmp.Or(cs.neighbors, cs).stopLongestIdle(ctx, owner) || runner.EvictOversized(err) {
			continue
		}
		cs.stopAndRelease(ctx, up.claimName(k))
		return nil, up.shortageError(err).WithStep(fault.StepConfigure).WithDetail(detailFullNode, up.ups.hosting.self).After(5 * time.Second)
	}
}

// shortageError explains an error of Reserve about memory or tasks.
func (up *upstream) shortageError(err error) *fault.Error {
	const raiseTasks = "raise the node's limit, such as TasksMax or the container's PID limit"
	alias := up.rec.Alias
	node := up.ups.hosting.self
	mebibytes := up.ups.hosting.runner.Budget() >> 20
	switch {
	case errors.Is(err, process.ErrUserMemory):
		return fault.New(fault.Quota, "cannot start a process of upstream %q: you already use half of the %d MiB for stdio servers on node %s", alias, mebibytes, node).
			WithHint("the request did not run; end sessions that you do not use, or raise upstreams.process_memory")
	case errors.Is(err, process.ErrUserTasks):
		return fault.New(fault.Quota, "cannot start a process of upstream %q: you already use half of the processes and threads for stdio servers on node %s", alias, node).
			WithHint("the request did not run; end sessions that you do not use, or %s", raiseTasks)
	case errors.Is(err, process.ErrNoTasks):
		return fault.New(fault.Overloaded, "cannot start a process of upstream %q: node %s is near its limit on processes and threads", alias, node).
			WithHint("the request did not run; try again in a few minutes, or %s", raiseTasks)
	}
	return fault.New(fault.Overloaded, "cannot start a process of upstream %q: the stdio servers on node %s use their %d MiB of memory", alias, node, mebibytes).
		WithHint("the request did not run; try again in a few minutes, or raise upstreams.process_memory")
}

// heldError returns the error for a process whose files prevent its start. Another node would not have those files.
func (up *upstream) heldError(k sessionKey, cause *process.Eviction) error {
	f := fault.New(fault.Quota, "cannot start a process of upstream %q: node %s stopped it, because %s", up.rec.Alias, up.ups.hosting.self, cause.Reason).
		WithHint("the request did not run; %s", up.diskAdvice(cause)).
		WithDetail("upstream", up.rec.Alias)
	if k.mode == modeShared { // its supervisor must back off
		up.ups.children.table.Slot(up.claimName(k)).RecordFailure("it stays stopped, because " + cause.Reason)
	}
	return f
}

func (up *upstream) diskAdvice(e *process.Eviction) string {
	if e.OutsideHome {
		return "an administrator can enlarge the disk, or delete those files"
	}
	return "an administrator can enlarge the disk, or list the files and --discard them with: mcpraft upstreams files " + up.rec.Alias
}

// evictedError returns the error for a call whose process was killed for its use of a resource.
func (up *upstream) evictedError(e *process.Eviction) error {
	advice := "to see its output, run: mcpraft upstreams logs " + up.rec.Alias
	if e.Trouble == process.OverDisk {
		advice = up.diskAdvice(e)
	}
	return fault.New(fault.OutcomeUnknown, "the process of upstream %q ended before it responded: the node stopped it, because %s", up.rec.Alias, e.Reason).
		WithDetail(callcause.Detail, callcause.ProcessExited).
		WithReason(fault.ReasonMayHaveRun).
		WithHint("the call may have been executed; %s", advice).
		WithDetail("upstream", up.rec.Alias)
}

// stopLongestIdle stops the process of owner, or of any user if owner is "", that has been idle longest on this node.
// It reports whether one has been idle for minIdleForMemory.
func (cs *childManager) stopLongestIdle(ctx context.Context, owner string) bool {
	var longest *stdio.Child
	for _, c := range cs.table.Running() {
		_, slot, _ := record.ParseChildClaim(c.Slot.Name)
		otherOwner := record.SharedSlot(slot) || owner != "" && record.SlotOwner(slot) != owner
		busy := c.Calls() > 0 || c.IsDraining() || c.Slot.Starting() != nil
		if otherOwner || busy {
			continue
		}
		if longest == nil || c.Idle() > longest.Idle() {
			longest = c
		}
	}
	if longest == nil || !longest.DrainIfIdle(cs.minIdle) {
		return false
	}
	longest.Slot.Log.Say("mcpraft: stopping, because the process is idle and the node needs room for another; the next call starts it")
	cs.stopAndRelease(ctx, longest.Slot.Name)
	return true
}

// fullNode returns the node that err reports to have no room for a process, or "".
func fullNode(err error) string {
	if f := fault.As(err); f != nil {
		return f.Details[detailFullNode]
	}
	return ""
}

package upstream

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// A change to one claim or process reconciles only its slot. All claims are reconciled after a change to an
// upstream or to the lease, and at an interval.

const (
	// reconcileInterval is how often all claims are reconciled.
	reconcileInterval = 5 * time.Second

	// unusedClaimTimeout is how long a claim may be held while nothing uses it.
	unusedClaimTimeout = time.Minute
)

// requestReconcile makes reconcileLoop reconcile the slot of the named claim.
func (cs *childManager) requestReconcile(claim string) {
	cs.requested.Add(claim)
	wait.Wake(cs.reconcileNow)
}

// requestFullReconcile makes reconcileLoop reconcile all claims.
func (cs *childManager) requestFullReconcile() {
	cs.requested.AddAll()
	wait.Wake(cs.reconcileNow)
}

// reconcileLoop reconciles this node's processes and connections with its claims, until ctx ends.
func (cs *childManager) reconcileLoop(ctx context.Context) {
	hosting := &cs.ups.hosting
	if hosting.claims == nil {
		return
	}
	tick := aligned.NewTicker(reconcileInterval)
	defer tick.Stop()
	for {
		due := false
		select {
		case <-cs.reconcileNow:
		case <-hosting.changes.Changes():
		case <-tick.C:
			due = true
		case <-ctx.Done():
			return
		}
		names, all := cs.takeChanges()
		r := &reconciliation{manager: cs}
		if all || due {
			r.reconcileAll(ctx)
		} else {
			r.reconcileSlots(ctx, names)
		}
		r.releases.Wait()
		if hosting.runner.OverBudget() && cs.stopLongestIdle(ctx, "") {
			wait.Wake(cs.reconcileNow)
		}
	}
}

// takeChanges returns the claims that need a reconciliation, and wakes their listeners.
func (cs *childManager) takeChanges() (names []string, all bool) {
	changed, allChanged := cs.ups.hosting.changes.TakeChanges()
	requested, allRequested := cs.requested.Take()
	if allChanged || allRequested {
		cs.demand.NotifyAll()
		return nil, true
	}
	names = slices.Concat(changed, requested)
	for _, name := range names {
		cs.demand.Notify(name)
	}
	return names, false
}

// A reconciliation is one pass of reconcileLoop.
type reconciliation struct {
	manager *childManager

	// releases has at most one goroutine for each claim. They run concurrently, because a process can take
	// seconds to stop.
	releases supervise.Crew

	// used caches the claims that have a session, by upstream. It is nil unless the pass covers all claims.
	used map[*upstream]map[string]bool
}

func (r *reconciliation) reconcileAll(ctx context.Context) {
	cs := r.manager
	own, err := cs.ups.hosting.claims.Own()
	if err != nil {
		cs.ups.config.Logger.Debug("cannot read process locks", "error", err)
		return
	}
	for _, name := range cs.table.Names() {
		cs.table.RemoveIfLost(name, cs.claimLost)
	}
	cs.disconnectLost()
	r.used = make(map[*upstream]map[string]bool)
	for _, claim := range own {
		r.reconcileClaim(ctx, claim)
	}
}

// reconcileSlots reconciles the slots of the named claims. A slot has the claims of a child and of its standby.
func (r *reconciliation) reconcileSlots(ctx context.Context, names []string) {
	cs := r.manager
	seen := make(map[string]bool)
	for _, name := range names {
		alias, slot, ok := record.ParseChildClaim(name)
		if !ok {
			alias, slot, _ = record.ParseStandbyClaim(name)
		}
		child := record.ChildClaim(alias, slot)
		if seen[child] {
			continue
		}
		seen[child] = true
		cs.table.RemoveIfLost(child, cs.claimLost)
		if slot == record.ConnectionsSlot {
			cs.disconnectLost()
		}
		for _, each := range []string{child, record.StandbyClaim(alias, slot)} {
			if claim, err := cs.ups.hosting.claims.Known(each); err == nil {
				r.reconcileClaim(ctx, claim)
			}
		}
	}
}

// reconcileClaim reconciles a claim if this node holds it.
func (r *reconciliation) reconcileClaim(ctx context.Context, claim record.Claim) {
	cs := r.manager
	if _, held := cs.ups.hosting.claims.Held(claim.Name); !held {
		return
	}
	if alias, slot, ok := record.ParseStandbyClaim(claim.Name); ok {
		r.reconcileStandby(ctx, alias, slot, claim)
		return
	}
	alias, slot, ok := record.ParseChildClaim(claim.Name)
	if !ok {
		return
	}
	if slot == record.ConnectionsSlot {
		cs.reconcileConnections(ctx, alias, claim)
		return
	}
	up, err := cs.ups.find(alias)
	if kind := fault.Of(err); kind == fault.NotFound || kind == fault.Unavailable {
		r.releases.Go(func() { cs.stopAndRelease(ctx, claim.Name) })
	}
	if err != nil {
		return
	}
	sl := cs.table.Slot(claim.Name)
	switch {
	case !up.processes || !up.wantsSlot(slot) || up.isMisplaced(slot) || up.cannotStart(sl):
		r.releaseWhenDrained(ctx, sl)
	case up.settings().StartsOnDemand():
	case record.SharedSlot(slot):
		cs.startSupervisor(ctx, up, claim)
	case r.isUnused(up, sl, claim):
		r.releaseWhenDrained(ctx, sl)
	}
}

// releaseWhenDrained drains the process of a slot, and releases its claim if no call is running.
// Otherwise the reconciliation after the drain releases it.
func (r *reconciliation) releaseWhenDrained(ctx context.Context, sl *stdio.Slot) {
	select {
	case <-sl.Drain():
		r.releases.Go(func() { r.manager.stopAndRelease(ctx, sl.Name) })
	default:
	}
}

// isUnused reports whether a claim is older than unusedClaimTimeout, and has no usable process and no session on
// this node. Only a pass over all claims finds such a claim, because it has to read all sessions.
func (r *reconciliation) isUnused(up *upstream, sl *stdio.Slot, claim record.Claim) bool {
	if r.used == nil || time.Since(claim.Acquired.Time()) < unusedClaimTimeout || sl.Starting() != nil {
		return false
	}
	if _, running := sl.Accepting(); running {
		return false
	}
	if r.used[up] == nil {
		r.used[up] = up.claimsWithSessions()
	}
	return !r.used[up][claim.Name]
}

func (up *upstream) claimsWithSessions() map[string]bool {
	up.mu.Lock()
	keys := slices.Collect(maps.Keys(up.sessions))
	up.mu.Unlock()
	names := make(map[string]bool, len(keys))
	for _, k := range keys {
		names[up.claimName(k)] = true
	}
	return names
}

// wantsSlot reports whether the current upstream record calls for the slot.
func (up *upstream) wantsSlot(slot string) bool {
	shared := sharesChildren(&up.rec)
	if shared != record.SharedSlot(slot) {
		return false
	}
	if !shared {
		return up.rec.SessionMode == modePerSession || !strings.HasPrefix(slot, sessionSlotPrefix)
	}
	for n := range up.maxChildren() {
		if (sessionKey{mode: modeShared, slot: uint32(n)}).childSlot() == slot {
			return true
		}
	}
	return false
}

// claimLost reports whether neither the named claim nor its standby claim is assigned to this node,
// regardless of the lease.
func (cs *childManager) claimLost(name string) bool {
	alias, slot, _ := record.ParseChildClaim(name)
	for _, name := range []string{name, record.StandbyClaim(alias, slot)} {
		claim, err := cs.ups.hosting.claims.Known(name)
		if err == nil && claim.Node == cs.ups.hosting.self || err != nil && fault.Of(err) != fault.NotFound {
			return false
		}
	}
	return true
}

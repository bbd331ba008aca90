package upstream

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
)

const (
	// fenceInterval is how often processes are checked against this node's lease. Other nodes take
	// over its claims one lease duration after the lease expires.
	fenceInterval = 250 * time.Millisecond

	releaseTimeout = 5 * time.Second

	// handOffPollInterval is how often a supervisor checks whether a claim has finished moving to
	// another node.
	handOffPollInterval = 50 * time.Millisecond

	// failedStartDelay paces the moves of a process that starts on no node. Each move resets its backoff.
	failedStartDelay = 250 * time.Millisecond
)

// fenceLoop kills processes that run without a claim, until ctx ends. It is separate from
// reconcileLoop, which can block for a long time while releasing a claim without a leader.
func (cs *childManager) fenceLoop(ctx context.Context) {
	if cs.ups.hosting.claims == nil {
		return
	}
	for wait.Sleep(ctx, aligned.Next(fenceInterval)) == nil {
		cs.table.KillFenced(cs.holdsClaim)
	}
}

// stopAndRelease stops the process of a claim, if any, and then releases the claim.
func (cs *childManager) stopAndRelease(ctx context.Context, name string) {
	token, held := cs.ups.hosting.claims.Held(name)
	if !held {
		return
	}
	sl := cs.table.Slot(name)
	cs.stopForHandOff(ctx, sl)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if err := cs.ups.hosting.claims.Release(ctx, name, token); err != nil {
		sl.Unblock()
		cs.ups.config.Logger.Warn("cannot release a process lock", "claim", name, "error", err)
		return
	}
	cs.table.Remove(sl)
}

// startSupervisor starts a supervisor, which keeps a shared process running while this node holds
// the claim with the same token.
func (cs *childManager) startSupervisor(ctx context.Context, up *upstream, claim record.Claim) {
	_, slot, _ := record.ParseChildClaim(claim.Name)
	cs.startLoop(ctx, claim, func() bool { return cs.superviseOnce(ctx, up.rec.Alias, slot, claim) })
}

// startLoop starts a goroutine that calls once until it returns false. It does nothing if the claim
// already has such a goroutine.
func (cs *childManager) startLoop(ctx context.Context, claim record.Claim, once func() bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.supervised[claim.Name] {
		return
	}
	cs.supervised[claim.Name] = true
	started := cs.ups.spawn(func() {
		defer func() {
			cs.mu.Lock()
			delete(cs.supervised, claim.Name)
			cs.mu.Unlock()
			cs.requestReconcile(claim.Name) // a new supervisor may be needed
		}()
		for ctx.Err() == nil && once() {
		}
	})
	if !started {
		delete(cs.supervised, claim.Name)
	}
}

// superviseOnce starts the process and waits until it exits, the upstream is retired or ctx ends.
// It reports whether the supervisor should continue.
func (cs *childManager) superviseOnce(ctx context.Context, alias, slot string, claim record.Claim) bool {
	claims := cs.ups.hosting.claims
	if token, held := claims.Held(claim.Name); !held || token != claim.Token {
		return false
	}
	up, err := cs.ups.find(alias)
	if err != nil || !up.processes || !up.wantsSlot(slot) || up.settings().StartsOnDemand() {
		return false // reconcileLoop releases a claim that is no longer needed
	}
	k, ok := sharedKey(slot)
	if !ok {
		return false
	}
	s := up.acquireSession(k)
	defer s.release()
	st, err := s.ensureOpen(ctx, new(Caller), false)
	if misrouted(err) { // the claim is moving; continue in case the move fails
		return wait.Sleep(ctx, handOffPollInterval) == nil
	}
	if err != nil {
		up.log.Warn("process not usable", "claim", claim.Name, "error", err)
		return wait.Sleep(ctx, failedStartDelay) == nil && cs.applyRecovery(ctx, up, claim)
	}
	select {
	case <-st.channel.mux.Done():
		planned := up.ctx.Err() != nil || st.channel.childLink().child.IsDraining()
		return planned || cs.applyRecovery(ctx, up, claim)
	case <-up.ctx.Done():
		return true
	case <-ctx.Done():
		return false
	}
}

// applyRecovery applies the upstream's recovery policy after a failure. It reports whether to
// restart the process on this node.
func (cs *childManager) applyRecovery(ctx context.Context, up *upstream, claim record.Claim) bool {
	if ctx.Err() != nil {
		return false
	}
	if !up.settings().MovesOnFailure() {
		return true
	}
	if token, held := cs.ups.hosting.claims.Held(claim.Name); !held || token != claim.Token {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	if err := cs.move(ctx, up, claim); err != nil {
		up.log.Warn("cannot move the process; restarting it on the same node", "claim", claim.Name, "error", err)
		return true
	}
	return false
}

// move stops the process of a claim and transfers the claim to another node.
func (cs *childManager) move(ctx context.Context, up *upstream, claim record.Claim) error {
	sl := cs.table.Slot(claim.Name)
	cs.stopForHandOff(ctx, sl)
	if err := cs.ups.hosting.claims.Move(ctx, claim.Name, claim.Token, up.rec.Command); err != nil {
		sl.Unblock()
		return err
	}
	cs.table.Remove(sl)
	return nil
}

// handOffTime is the time that Leave reserves for handing off claims.
const handOffTime = 2 * time.Second

// Leave stops this node's processes before shutdown and hands off their claims. Connections move to
// another node immediately. Each process first gets time to finish its calls from all nodes, while
// new calls wait for its replacement. Shared processes then move to other nodes, and isolated
// processes start elsewhere on demand. Claims that cannot be handed off before ctx ends are taken
// over after the lease expires.
func (u *Upstreams) Leave(ctx context.Context) { u.LeaveWhile(ctx, func() bool { return false }) }

// LeaveWhile is like Leave, for a node that can still have calls to send. While hasOwnCalls returns true, a busy
// process accepts new calls from this node, because the next process might start only after they are abandoned.
func (u *Upstreams) LeaveWhile(ctx context.Context, hasOwnCalls func() bool) {
	u.children.stopping.Store(true)
	u.HandOver(ctx, hasOwnCalls)
}

// PauseProcesses lets no process start on this node for the time d. It replaces the time of an earlier call.
func (u *Upstreams) PauseProcesses(d time.Duration) {
	u.children.pausedUntil.Store(new(time.Now().Add(d)))
}

// leaving reports whether no process is allowed to start.
func (cs *childManager) leaving() bool {
	until := cs.pausedUntil.Load()
	return cs.stopping.Load() || until != nil && time.Now().Before(*until)
}

// HandOver is like LeaveWhile, for a node that may stay. Call PauseProcesses first. If the pause ends, the node
// retains the processes that are still busy.
func (u *Upstreams) HandOver(ctx context.Context, hasOwnCalls func() bool) {
	claims := u.hosting.claims
	if claims == nil {
		return
	}
	calls, cancel := ctx, context.CancelFunc(func() {})
	if end, ok := ctx.Deadline(); ok {
		calls, cancel = context.WithDeadline(ctx, end.Add(-handOffTime))
	}
	defer cancel()
	own, err := claims.Own()
	if err != nil {
		u.config.Logger.Warn("cannot read process locks", "error", err)
		return
	}
	var wg sync.WaitGroup
	for _, claim := range own {
		wg.Go(func() { u.children.handOff(ctx, calls, claim, hasOwnCalls) })
	}
	wg.Wait()
	// A call can outlast the claim on its connection, for example if the upstream was disabled.
	for u.children.leaving() && u.forwarder.running.Load() > 0 && wait.Sleep(calls, handOffPollInterval) == nil {
	}
}

// handOff hands off one claim once it has no running calls, or the calls context ends.
func (cs *childManager) handOff(ctx, calls context.Context, claim record.Claim, hasOwnCalls func() bool) {
	if alias, slot, ok := record.ParseStandbyClaim(claim.Name); ok {
		cs.releaseStandby(ctx, alias, slot, claim)
		return
	}
	alias, slot, _ := record.ParseChildClaim(claim.Name)
	if slot == record.ConnectionsSlot {
		cs.handOffConnections(ctx, calls, alias, claim)
		return
	}
	sl := cs.table.Slot(claim.Name)
	// A drain is permanent, so a node that may stay relies on awaitHandOff to hold new calls.
	for cs.leaving() && (hasOwnCalls() || !cs.stopping.Load()) {
		if running, _ := sl.Accepting(); running == 0 || wait.Sleep(calls, handOffPollInterval) != nil {
			break
		}
	}
	if !cs.leaving() {
		return
	}
	select {
	case <-sl.Drain():
	case <-calls.Done():
	}
	up, err := cs.ups.find(alias)
	if err == nil && record.SharedSlot(slot) && up.wantsSlot(slot) {
		if err := cs.move(ctx, up, claim); err == nil {
			return
		}
	}
	cs.stopAndRelease(ctx, claim.Name)
}

// awaitHandOff delays a new call from another node while the process for k accepts only this node's calls.
func (up *upstream) awaitHandOff(ctx context.Context, k sessionKey) error {
	for cs := up.ups.children; up.processes && cs.leaving(); {
		if _, ok := cs.table.Slot(up.claimName(k)).Accepting(); !ok {
			break
		}
		if wait.Sleep(ctx, handOffPollInterval) != nil {
			return errNotHeld(up.claimName(k))
		}
	}
	return nil
}

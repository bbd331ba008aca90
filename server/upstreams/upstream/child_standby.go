package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// wantsStandby reports whether the current upstream record calls for a standby for the slot.
func (up *upstream) wantsStandby(slot string) bool {
	return up.processes && up.settings().Recovery == record.RecoverTakeover && up.wantsSlot(slot)
}

// reconcileStandby reconciles a standby claim.
func (r *reconciliation) reconcileStandby(ctx context.Context, alias, slot string, claim record.Claim) {
	cs := r.manager
	up, err := cs.ups.find(alias)
	_, owns := cs.ups.hosting.claims.Held(record.ChildClaim(alias, slot))
	switch {
	case err != nil && fault.Of(err) != fault.NotFound && fault.Of(err) != fault.Unavailable:
	case err != nil || !up.wantsStandby(slot) || up.cannotStart(cs.table.Slot(record.ChildClaim(alias, slot))):
		r.releases.Go(func() { cs.releaseStandby(ctx, alias, slot, claim) })
	case owns:
		if sl := cs.table.Slot(record.ChildClaim(alias, slot)); !sl.HasStandby() && sl.Starting() == nil {
			// The standby was promoted, so another node may start a new standby.
			r.releases.Go(func() { cs.release(ctx, claim) })
		}
	default:
		cs.startLoop(ctx, claim, func() bool { return cs.runStandbyOnce(ctx, alias, slot, claim) })
	}
}

// runStandbyOnce starts a standby and waits until it exits or is promoted, the upstream is retired,
// or ctx ends. It reports whether to continue.
func (cs *childManager) runStandbyOnce(ctx context.Context, alias, slot string, claim record.Claim) bool {
	claims := cs.ups.hosting.claims
	token, held := claims.Held(claim.Name)
	_, owns := claims.Held(record.ChildClaim(alias, slot))
	up, err := cs.ups.find(alias)
	k, ok := sharedKey(slot)
	if !held || token != claim.Token || owns || err != nil || !ok || !up.wantsStandby(slot) {
		return false
	}
	end := cs.table.Slot(up.claimName(k)).BeginStart()
	st, c, err := up.initializeChild(ctx, k, claim.Name, new(Caller))
	var ready *stdio.Standby
	if err == nil {
		ready = c.Slot.OfferStandby(c, st)
	}
	end()
	if misrouted(err) { // the claim is moving
		return wait.Sleep(ctx, handOffPollInterval) == nil
	}
	if err != nil {
		up.log.Warn("standby not usable", "claim", claim.Name, "error", err)
		return ctx.Err() == nil
	}
	if ready == nil {
		return true
	}
	up.log.Info("standby is ready", "claim", claim.Name, "pid", c.Proc.PID())
	select {
	case <-ready.Promoted():
		return false
	case <-st.channel.mux.Done():
		return true
	case <-up.ctx.Done():
	case <-ctx.Done():
	}
	if c.Slot.WithdrawStandby(ready) {
		st.channel.close()
	}
	return ctx.Err() == nil
}

// promote makes the standby for k the slot's primary process and returns its session. It returns
// nil if there is no usable standby.
func (up *upstream) promote(k sessionKey) *sessionState {
	cs, name := up.ups.children, up.claimName(k)
	token, held := up.ups.hosting.claims.Held(name)
	sl := cs.table.Slot(name)
	if !held {
		return nil
	}
	s, age := sl.Promote(token, func(s *stdio.Standby) bool {
		ch := s.Session.(*sessionState).channel
		return ch.up == up && !ch.ended()
	})
	if s == nil {
		return nil
	}
	up.metrics.tookOver()
	up.log.Info("standby has taken over", "claim", name, "pid", s.Child.Proc.PID(), "token", token, "waited", age.Round(time.Millisecond).String())
	cs.requestReconcile(name) // to release the standby claim
	return s.Session.(*sessionState)
}

// releaseStandby stops the standby of a slot and releases its claim.
func (cs *childManager) releaseStandby(ctx context.Context, alias, slot string, claim record.Claim) {
	sl := cs.table.Slot(record.ChildClaim(alias, slot))
	sl.StopStandby()
	cs.release(ctx, claim)
	if _, owns := cs.ups.hosting.claims.Held(sl.Name); !owns {
		cs.table.Remove(sl)
	}
}

func (cs *childManager) release(ctx context.Context, claim record.Claim) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if err := cs.ups.hosting.claims.Release(ctx, claim.Name, claim.Token); err != nil {
		cs.ups.config.Logger.Warn("cannot release a process lock", "claim", claim.Name, "error", err)
	}
}

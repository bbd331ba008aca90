package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// wantsStandby reports whether the current upstream record calls for a standby for the slot.
func (up *upstream) wantsStandby(slot string) bool {
	return up.stdio() && up.rec.Recovery == record.RecoverTakeover && up.wants(slot)
}

// seeStandby reconciles a standby claim.
func (cs *children) seeStandby(ctx context.Context, alias, slot string, claim record.Claim) {
	up, err := cs.ups.find(alias)
	_, owns := cs.ups.o.Children.Claims.Held(record.ChildClaim(alias, slot))
	switch {
	case err != nil && fault.Of(err) != fault.NotFound && fault.Of(err) != fault.Unavailable:
	case err != nil || !up.wantsStandby(slot):
		cs.dismiss(ctx, alias, slot, claim)
	case owns:
		if sl := cs.slot(record.ChildClaim(alias, slot)); sl.standing() == nil && sl.starting() == nil {
			cs.release(ctx, claim) // promoted, so another node may start a new standby
		}
	default:
		cs.startLoop(ctx, claim, func() bool { return cs.standOnce(ctx, alias, slot, claim) })
	}
}

// standOnce starts a standby and waits until it exits or is promoted, the upstream is retired, or
// ctx ends. It reports whether to continue.
func (cs *children) standOnce(ctx context.Context, alias, slot string, claim record.Claim) bool {
	claims := cs.ups.o.Children.Claims
	token, held := claims.Held(claim.Name)
	_, owns := claims.Held(record.ChildClaim(alias, slot))
	up, err := cs.ups.find(alias)
	k, ok := sharedKey(slot)
	if !held || token != claim.Token || owns || err != nil || !ok || !up.wantsStandby(slot) {
		return false
	}
	end := cs.slot(up.claim(k)).begin()
	st, c, err := up.initializeChild(ctx, k, claim.Name, new(Caller))
	ready := &standby{state: st, taken: make(chan struct{})}
	stands := err == nil && c.slot.stand(c, ready)
	end()
	if notDone(err) { // the claim is moving
		return sleep(ctx, handOver) == nil
	}
	if err != nil {
		up.log.Warn("standby not usable", "claim", claim.Name, "error", err)
		return ctx.Err() == nil
	}
	if !stands {
		return true
	}
	up.log.Info("standby is ready", "claim", claim.Name, "pid", c.proc.PID())
	select {
	case <-ready.taken:
		return false
	case <-st.channel.mux.Done():
		return true
	case <-up.living.Done():
	case <-ctx.Done():
	}
	if c.slot.unstand(ready) {
		st.channel.close()
	}
	return ctx.Err() == nil
}

// promote makes the standby for k the slot's primary process and returns its session. It returns
// nil if there is no usable standby.
func (up *upstream) promote(k key) *state {
	cs, name := up.ups.children, up.claim(k)
	token, held := up.ups.o.Children.Claims.Held(name)
	sl := cs.slot(name)
	sl.mu.Lock()
	defer sl.mu.Unlock()
	s := sl.warm
	if s == nil || !held || sl.barred || s.state.channel.up != up || s.state.channel.broken() {
		return nil
	}
	sl.warm = nil
	sl.child.hold.Store(&hold{name, token})
	close(s.taken)
	up.metrics.tookOver()
	up.log.Info("standby has taken over", "claim", name, "pid", sl.child.proc.PID(), "token", token, "waited", time.Since(sl.begun).Round(time.Millisecond).String())
	cs.look() // to release the standby claim
	return s.state
}

// dismiss stops the standby of a slot and releases its claim.
func (cs *children) dismiss(ctx context.Context, alias, slot string, claim record.Claim) {
	sl := cs.slot(record.ChildClaim(alias, slot))
	sl.mu.Lock()
	c := sl.child
	sl.warm = nil
	sl.mu.Unlock()
	if c != nil && c.standby() {
		c.ending.Store(true)
		c.proc.Stop()
		sl.gone(c)
	}
	cs.release(ctx, claim)
	if _, owns := cs.ups.o.Children.Claims.Held(sl.name); !owns {
		cs.forget(sl)
	}
}

func (cs *children) release(ctx context.Context, claim record.Claim) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseLimit)
	defer cancel()
	if err := cs.ups.o.Children.Claims.Release(ctx, claim.Name, claim.Token); err != nil {
		cs.ups.o.Logger.Warn("cannot release a process lock", "claim", claim.Name, "error", err)
	}
}

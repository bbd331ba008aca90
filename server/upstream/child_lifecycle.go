package upstream

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

const (
	// tendEvery is how often claims are reconciled with processes, in addition to after each
	// change.
	tendEvery = 5 * time.Second

	// fenceEvery is how often processes are checked against this node's lease. Other nodes take
	// over its claims one lease duration after the lease expires.
	fenceEvery = 250 * time.Millisecond

	// unusedAfter is how long a claim may be held while nothing uses it.
	unusedAfter = time.Minute

	releaseLimit = 5 * time.Second

	// handOver is how often a keeper checks whether a claim has finished moving to another node.
	handOver = 50 * time.Millisecond
)

// look triggers a reconciliation by tend.
func (cs *children) look() {
	select {
	case cs.kick <- struct{}{}:
	default:
	}
}

// tend reconciles this node's processes and connections with its claims, until ctx ends.
func (cs *children) tend(ctx context.Context) {
	if cs.ups.o.Children.Claims == nil {
		return
	}
	tick := time.NewTicker(tendEvery)
	defer tick.Stop()
	for {
		select {
		case <-cs.kick:
		case <-cs.ups.o.Children.Changes:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		own, err := cs.ups.o.Children.Claims.Own()
		if err != nil {
			cs.ups.o.Logger.Debug("cannot read process locks", "error", err)
			continue
		}
		cs.table.RemoveLost(cs.lost)
		cs.disconnectLost()
		for _, claim := range own {
			cs.see(ctx, claim)
		}
	}
}

// fence kills processes that run without a claim, until ctx ends. It is separate from tend, which
// can block for a long time while releasing a claim without a leader.
func (cs *children) fence(ctx context.Context) {
	if cs.ups.o.Children.Claims == nil {
		return
	}
	for sleep(ctx, fenceEvery) == nil {
		cs.table.KillFenced(cs.holds)
	}
}

// see reconciles one of this node's claims.
func (cs *children) see(ctx context.Context, claim record.Claim) {
	if _, held := cs.ups.o.Children.Claims.Held(claim.Name); !held {
		return
	}
	if alias, slot, ok := record.ParseStandbyClaim(claim.Name); ok {
		cs.seeStandby(ctx, alias, slot, claim)
		return
	}
	alias, slot, ok := record.ParseChildClaim(claim.Name)
	if !ok {
		return
	}
	if slot == record.ConnectionsSlot {
		cs.seeConnections(ctx, alias, claim)
		return
	}
	up, err := cs.ups.find(alias)
	switch {
	case err != nil && fault.Of(err) != fault.NotFound && fault.Of(err) != fault.Unavailable:
	case err != nil || !up.stdio() || !up.wants(slot):
		cs.giveUp(ctx, claim.Name)
	case record.SharedSlot(slot):
		cs.keep(ctx, up, claim)
	case up.unused(claim):
		cs.giveUp(ctx, claim.Name)
	}
}

// wants reports whether the current upstream record calls for the slot.
func (up *upstream) wants(slot string) bool {
	shared := up.rec.SessionMode == "" || up.rec.SessionMode == modeShared
	if shared != record.SharedSlot(slot) {
		return false
	}
	if !shared {
		return true
	}
	for n := range up.mostChildren() {
		if (key{mode: modeShared, slot: uint32(n)}).childSlot() == slot {
			return true
		}
	}
	return false
}

// unused reports whether a claim is older than unusedAfter and has no session or starting process
// on this node.
func (up *upstream) unused(claim record.Claim) bool {
	if time.Since(claim.Acquired.Time()) < unusedAfter || up.ups.children.table.Slot(claim.Name).Starting() != nil {
		return false
	}
	up.mu.Lock()
	defer up.mu.Unlock()
	for k := range up.sessions {
		if up.claim(k) == claim.Name {
			return false
		}
	}
	return true
}

// giveUp stops the process of a claim, if any, and then releases the claim.
func (cs *children) giveUp(ctx context.Context, name string) {
	token, held := cs.ups.o.Children.Claims.Held(name)
	if !held {
		return
	}
	sl := cs.table.Slot(name)
	sl.BlockAndStop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseLimit)
	defer cancel()
	if err := cs.ups.o.Children.Claims.Release(ctx, name, token); err != nil {
		sl.Unblock()
		cs.ups.o.Logger.Warn("cannot release a process lock", "claim", name, "error", err)
		return
	}
	cs.table.Remove(sl)
}

// lost reports whether neither the named claim nor its standby claim is assigned to this node,
// regardless of the lease.
func (cs *children) lost(name string) bool {
	alias, slot, _ := record.ParseChildClaim(name)
	for _, name := range []string{name, record.StandbyClaim(alias, slot)} {
		claim, err := cs.ups.o.Children.Claims.Known(name)
		if err == nil && claim.Node == cs.ups.o.Children.Self || err != nil && fault.Of(err) != fault.NotFound {
			return false
		}
	}
	return true
}

// keep starts a keeper, which keeps a shared process running while this node holds the claim with
// the same token.
func (cs *children) keep(ctx context.Context, up *upstream, claim record.Claim) {
	_, slot, _ := record.ParseChildClaim(claim.Name)
	cs.startLoop(ctx, claim, func() bool { return cs.keepOnce(ctx, up.rec.Alias, slot, claim) })
}

// startLoop starts a goroutine that calls once until it returns false. It does nothing if the claim
// already has such a goroutine.
func (cs *children) startLoop(ctx context.Context, claim record.Claim, once func() bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.kept[claim.Name] {
		return
	}
	cs.kept[claim.Name] = true
	begun := cs.ups.own(func() {
		defer func() {
			cs.mu.Lock()
			delete(cs.kept, claim.Name)
			cs.mu.Unlock()
			cs.look() // a new keeper may be needed
		}()
		for ctx.Err() == nil && once() {
		}
	})
	if !begun {
		delete(cs.kept, claim.Name)
	}
}

// keepOnce starts the process and waits until it exits, the upstream is retired or ctx ends. It
// reports whether the keeper should continue.
func (cs *children) keepOnce(ctx context.Context, alias, slot string, claim record.Claim) bool {
	claims := cs.ups.o.Children.Claims
	if token, held := claims.Held(claim.Name); !held || token != claim.Token {
		return false
	}
	up, err := cs.ups.find(alias)
	if err != nil || !up.stdio() || !up.wants(slot) {
		return false // tend releases the claim
	}
	k, ok := sharedKey(slot)
	if !ok {
		return false
	}
	s := up.session(k)
	defer s.leave()
	st, err := s.current(ctx, new(Caller), false)
	if notDone(err) { // the claim is moving; continue in case the move fails
		return sleep(ctx, handOver) == nil
	}
	if err != nil {
		up.log.Warn("process not usable", "claim", claim.Name, "error", err)
		return cs.recover(ctx, up, claim)
	}
	select {
	case <-st.channel.mux.Done():
		return cs.recover(ctx, up, claim)
	case <-up.living.Done():
		return true
	case <-ctx.Done():
		return false
	}
}

// recover applies the upstream's recovery policy after a failure. It reports whether to restart the
// process on this node.
func (cs *children) recover(ctx context.Context, up *upstream, claim record.Claim) bool {
	if ctx.Err() != nil {
		return false
	}
	if up.rec.Recovery != record.RecoverRelocate && up.rec.Recovery != record.RecoverTakeover {
		return true
	}
	if token, held := cs.ups.o.Children.Claims.Held(claim.Name); !held || token != claim.Token {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, releaseLimit)
	defer cancel()
	if err := cs.move(ctx, up, claim); err != nil {
		up.log.Warn("cannot move the process; restarting it on the same node", "claim", claim.Name, "error", err)
		return true
	}
	return false
}

// move stops the process of a claim and transfers the claim to another node.
func (cs *children) move(ctx context.Context, up *upstream, claim record.Claim) error {
	sl := cs.table.Slot(claim.Name)
	sl.BlockAndStop()
	if err := cs.ups.o.Children.Claims.Move(ctx, claim.Name, claim.Token, up.rec.Command); err != nil {
		sl.Unblock()
		return err
	}
	cs.table.Remove(sl)
	return nil
}

// leaveTime is the time that Leave reserves for handing off claims.
const leaveTime = 2 * time.Second

// Leave stops this node's processes before shutdown and hands off their claims. Connections move to
// another node immediately. Each process first gets time to finish its calls from all nodes, while
// new calls wait for its replacement. Shared processes then move to other nodes, and isolated
// processes start elsewhere on demand. Claims that cannot be handed off before ctx ends are taken
// over after the lease expires.
func (u *Upstreams) Leave(ctx context.Context) {
	claims := u.o.Children.Claims
	if claims == nil {
		return
	}
	u.children.leaving.Store(true)
	calls, cancel := ctx, context.CancelFunc(func() {})
	if end, ok := ctx.Deadline(); ok {
		calls, cancel = context.WithDeadline(ctx, end.Add(-leaveTime))
	}
	defer cancel()
	own, err := claims.Own()
	if err != nil {
		u.o.Logger.Warn("cannot read process locks", "error", err)
		return
	}
	var wg sync.WaitGroup
	for _, claim := range own {
		wg.Go(func() { u.children.leave(ctx, calls, claim) })
	}
	wg.Wait()
}

// leave hands off one claim once it has no running calls, or the context named calls ends.
func (cs *children) leave(ctx, calls context.Context, claim record.Claim) {
	if alias, slot, ok := record.ParseStandbyClaim(claim.Name); ok {
		cs.dismiss(ctx, alias, slot, claim)
		return
	}
	alias, slot, _ := record.ParseChildClaim(claim.Name)
	if slot == record.ConnectionsSlot {
		cs.leaveConnections(ctx, calls, alias, claim)
		return
	}
	cs.table.Slot(claim.Name).Drain(calls)
	up, err := cs.ups.find(alias)
	if err == nil && record.SharedSlot(slot) && up.wants(slot) {
		if err := cs.move(ctx, up, claim); err == nil {
			return
		}
	}
	cs.giveUp(ctx, claim.Name)
}

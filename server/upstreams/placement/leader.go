package placement

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/raftnode"
)

// forgetAfter is when a process's last renewal is discarded. It is long enough that the process
// still counts as expired afterward.
const forgetAfter = 10 * takeAfter

// terms holds the current term while this node leads, and nil otherwise.
type terms struct{ now atomic.Pointer[term] }

// A term is the leader's placement state for one Raft term. Placement decisions are serialized, so
// that the counts behind a decision still hold when its command is applied.
type term struct {
	p      *Placement
	number raftnode.Term
	ctx    context.Context
	begun  time.Time

	deciding chan struct{} // serializes placement decisions, which commit; a mutex would stop virtual time

	mu    sync.Mutex
	heard map[record.ID]lastRenewal // last renewal, by process
}

// A lastRenewal records when a process last renewed its lease.
type lastRenewal struct {
	at      time.Time
	leaving bool // the process is about to stop and gets no new claims
}

// lead is the leader task. It periodically reassigns the claims of lost nodes.
func (p *Placement) lead(ctx context.Context, number raftnode.Term) error {
	t := &term{p: p, number: number, ctx: ctx, begun: time.Now(), deciding: make(chan struct{}, 1), heard: make(map[record.ID]lastRenewal)}
	p.terms.now.Store(t)
	defer p.terms.now.CompareAndSwap(t, nil)
	tick := aligned.NewTicker(renewEvery)
	defer tick.Stop()
	for wait.For(ctx, tick.C) == nil {
		if err := t.review(ctx); err != nil && ctx.Err() == nil {
			p.log.Warn("cannot review the process locks of lost nodes", "error", err)
		}
	}
	return nil
}

func (p *Placement) leads() (*term, error) {
	if t := p.terms.now.Load(); t != nil && t.ctx.Err() == nil {
		return t, nil
	}
	return nil, fault.New(fault.NoLeader, "node %s is not the leader", p.c.Self).After(askEvery)
}

// renewed handles a lease renewal on the leader. It confirms leadership after receiving the
// request, so no other leader can have reassigned the claims before then.
func (p *Placement) renewed(ctx context.Context, q renewRequest) (renewResponse, error) {
	t, err := p.leads()
	if err != nil {
		return renewResponse{}, err
	}
	if !t.recordRenewal(q, false) {
		// The process's claims may be in the middle of being reassigned. Wait for that, so that the
		// lease covers only the claims that remain.
		t.deciding <- struct{}{}
		t.recordRenewal(q, true)
		<-t.deciding
	}
	view, _, err := p.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return renewResponse{}, err
	}
	defer view.Close()
	if t.ctx.Err() != nil {
		return renewResponse{}, fault.New(fault.NoLeader, "node %s has just lost leadership", p.c.Self)
	}
	return renewResponse{Index: view.Meta().Index}, nil
}

// recordRenewal extends a process's lease. It returns false if the renewal is so late that the
// process's claims may be being reassigned, unless locked reports that the caller holds t.deciding.
func (t *term) recordRenewal(q renewRequest, locked bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !locked && t.silent(q.Process) > takeAfter {
		return false
	}
	t.heard[q.Process] = lastRenewal{at: time.Now(), leaving: q.Leaving}
	return true
}

// silent returns the time since the process last renewed, or since the term began if it has not.
// t.mu must be held.
func (t *term) silent(process record.ID) time.Duration {
	if s, ok := t.heard[process]; ok {
		return time.Since(s.at)
	}
	return time.Since(t.begun)
}

// gone reports whether the claim's holder can no longer act on it. The caller must hold t.deciding, and
// must act on the result before releasing it.
func (t *term) gone(view *fsm.View, claim record.Claim) bool {
	if m, err := view.Member(claim.Node); err == nil && m.Process != claim.Process && t.lastRenewalOf(m.Process) {
		return true // the new process holds the data directory lock, so the old one has exited
	}
	t.mu.Lock()
	silent := t.silent(claim.Process) > takeAfter
	t.mu.Unlock()
	return silent && (claim.Process != t.p.c.Process || !t.p.alone())
}

func (t *term) lastRenewalOf(process record.ID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, ok := t.heard[process]
	return ok
}

// lives reports whether a member has a lease and can be assigned claims.
func (t *term) lives(m record.Member) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, ok := t.heard[m.Process]
	return ok && !s.leaving && time.Since(s.at) < Lease
}

// requirementOf returns what a node must offer to hold the named claim, whose process runs command.
func requirementOf(view *fsm.View, name, command string) (record.Requirement, error) {
	alias, _, _ := record.ParseChildClaim(name)
	u, err := view.Upstream(0, alias)
	if command == "" || fault.Of(err) == fault.NotFound {
		return record.Requirement{Command: command}, nil
	}
	u.Command = command
	return u.Requirement(), err
}

// choose returns the live member with the fewest children among those that meet need, excluding
// avoid. The members in full come last.
func (t *term) choose(view *fsm.View, need record.Requirement, avoid string, full ...string) (record.Member, error) {
	load := make(map[string]int)
	for claim, err := range view.Claims(record.ChildPrefix) {
		if err != nil {
			return record.Member{}, err
		}
		load[claim.Node]++
	}
	for _, node := range full {
		load[node] = math.MaxInt
	}
	var candidates, unfit []record.Member
	offered := 0
	for m, err := range view.Members() {
		if err != nil {
			return record.Member{}, err
		}
		if !need.MetBy(&m) {
			unfit = append(unfit, m)
			continue
		}
		offered++
		if m.Node != avoid && t.lives(m) {
			candidates = append(candidates, m)
		}
	}
	if len(candidates) == 0 {
		if err := need.SandboxError(unfit, offered > 0); err != nil {
			return record.Member{}, err
		}
		return record.Member{}, noNodeError(need.Command, offered)
	}
	return slices.MinFunc(candidates, func(a, b record.Member) int {
		return cmp.Or(cmp.Compare(load[a.Node], load[b.Node]), strings.Compare(a.Node, b.Node))
	}), nil
}

// successor returns the member that should take over a child: the standby's node if it is live, or
// else the result of choose.
func (t *term) successor(view *fsm.View, name, command, avoid string, full ...string) (record.Member, error) {
	need, err := requirementOf(view, name, command)
	if err != nil {
		return record.Member{}, err
	}
	alias, slot, _ := record.ParseChildClaim(name)
	if node, err := boundNode(view, alias, slot); err != nil {
		return record.Member{}, err
	} else if node != "" {
		return t.boundMember(view, alias, node, need, avoid)
	}
	standby, err := view.Claim(record.StandbyClaim(alias, slot))
	if err == nil && standby.Node != avoid {
		m, err := view.Member(standby.Node)
		if err == nil && m.Process == standby.Process && need.MetBy(&m) && t.lives(m) {
			return m, nil
		}
	}
	return t.choose(view, need, avoid, full...)
}

func noNodeError(command string, offered int) *fault.Error {
	if command == "" {
		return fault.New(fault.Unavailable, "no node is available to hold the connections").After(time.Second)
	}
	if offered == 0 {
		return fault.New(fault.Unsupported, "no node has the command %q", command).
			WithReason(fault.ReasonNoCommand).
			WithStep(fault.StepAddCommand).
			WithHint("add it to upstreams.commands in the configuration of each node that should run it")
	}
	return fault.New(fault.Unavailable, "no other node with the command %q is available", command).After(time.Second)
}

// placed handles a placeRequest on the leader.
func (p *Placement) placed(ctx context.Context, q placeRequest) (placeResponse, error) {
	t, err := p.leads()
	if err != nil {
		return placeResponse{}, err
	}
	alias, slot, ok := record.ParseChildClaim(q.Name)
	if !ok {
		return placeResponse{}, fault.New(fault.Invalid, "invalid process name %q", q.Name)
	}
	t.deciding <- struct{}{}
	defer func() { <-t.deciding }()
	view, _, err := p.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return placeResponse{}, err
	}
	defer view.Close()
	claim, err := view.Claim(q.Name)
	switch {
	case fault.Of(err) == fault.NotFound && q.Token == 0:
		if err := within(view, alias, slot, q.Limit); err != nil {
			return placeResponse{}, err
		}
		return t.give(ctx, view, q, record.Claim{Name: q.Name})
	case err != nil:
		return placeResponse{}, err
	case q.Token == claim.Token, q.Token == 0 && t.gone(view, claim):
		return t.give(ctx, view, q, claim)
	default:
		return placeResponse{Claim: claim}, nil
	}
}

// within returns an error if another child would exceed the upstream's limit or the principal's
// share. A principal gets at most half of the pool, so that it cannot lock others out. The
// catalog's child is not counted, because it always exists and would fill a pool of size one.
//
// Children from before a change of the pool or the isolation can still be draining. They do not keep a
// shared child from starting, and shared children do not count against isolated children.
func within(view *fsm.View, alias, wanted string, limit int) error {
	owner, catalogue := record.SlotOwner(wanted), record.OwnerOf(record.Catalog)
	if index, err := strconv.Atoi(wanted); owner == catalogue || err == nil && index < limit {
		return nil
	}
	n, owned := 0, 0
	for claim, err := range view.Claims(record.ChildClaim(alias, "")) {
		if err != nil {
			return err
		}
		_, slot, _ := record.ParseChildClaim(claim.Name)
		of := record.SlotOwner(slot)
		if of == catalogue || record.SharedSlot(slot) != record.SharedSlot(wanted) {
			continue
		}
		n++
		if owner != "" && of == owner {
			owned++
		}
	}
	each := (limit + 1) / 2
	switch {
	case owned >= each:
		return fault.New(fault.Quota, "upstream %q: you already use %d of the %d processes in its pool, which is the per-user limit", alias, owned, limit).
			WithHint("the request did not run; try again after you end sessions that you do not use, or allow more processes: mcpraft upstreams set %s --pool-size %d", alias, 2*limit).WithDetail("upstream", alias).After(time.Second)
	case n < limit:
		return nil
	}
	return fault.New(fault.Overloaded, "upstream %q: all %d processes of its pool are in use", alias, limit).
		WithHint("the request did not run; try again after sessions have ended, or allow more processes: mcpraft upstreams set %s --pool-size %d", alias, 2*limit).WithDetail("upstream", alias).After(time.Second)
}

// give assigns a claim to the best node. t.deciding must be held.
func (t *term) give(ctx context.Context, view *fsm.View, q placeRequest, claim record.Claim) (placeResponse, error) {
	to, err := t.successor(view, q.Name, q.Command, q.From, q.Full...)
	if err != nil {
		return placeResponse{}, err
	}
	return t.giveTo(ctx, claim, to)
}

func (t *term) giveTo(ctx context.Context, claim record.Claim, to record.Member) (placeResponse, error) {
	given := record.Claim{Name: claim.Name, Node: to.Node, Process: to.Process}
	revision, err := t.propose(ctx, &fsm.AcquireClaim{Claim: given, Replaces: claim.Token})
	if err != nil {
		return placeResponse{}, err
	}
	given.Token = revision
	t.p.log.Info("child process placed", "claim", given.Name, "node", given.Node, "token", given.Token, "from", claim.Node)
	return placeResponse{Claim: given}, nil
}

func (t *term) propose(ctx context.Context, c fsm.Command) (revision uint64, err error) {
	r, err := t.p.node.Propose(ctx, raftnode.Request{Actor: t.p.c.Actor, Term: uint64(t.number), Command: c})
	return r.Outcome.Revision, err
}

// review revokes the claims of lost nodes. Shared children are reassigned immediately. Other claims
// are released, because their callers' state was lost with the node.
func (t *term) review(ctx context.Context) error {
	t.deciding <- struct{}{}
	defer func() { <-t.deciding }()
	view, _, err := t.p.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	t.forget()
	for claim, err := range view.Claims(record.ChildPrefix) {
		if err != nil {
			return err
		}
		if !t.gone(view, claim) {
			continue
		}
		if err := t.replace(ctx, view, claim); err != nil {
			return err
		}
	}
	return t.standbys(ctx, view)
}

// standbys releases the standby claims of lost nodes, and assigns a standby on another node to each
// child whose upstream requires one. A live node releases its own standby claim once it has taken
// over or is no longer needed.
func (t *term) standbys(ctx context.Context, view *fsm.View) error {
	for claim, err := range view.Claims(record.StandbyPrefix) {
		if err == nil && t.gone(view, claim) {
			_, err = t.propose(ctx, &fsm.ReleaseClaim{Name: claim.Name, Token: claim.Token})
		}
		if err != nil {
			return err
		}
	}
	for claim, err := range view.Claims(record.ChildPrefix) {
		if err == nil {
			err = t.second(ctx, view, claim)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// second assigns a standby to a child if its upstream requires one and none exists.
func (t *term) second(ctx context.Context, view *fsm.View, claim record.Claim) error {
	alias, slot, _ := record.ParseChildClaim(claim.Name)
	u, err := view.Upstream(0, alias)
	wanted := err == nil && !u.Disabled && u.Recovery == record.RecoverTakeover && record.SharedSlot(slot)
	if !wanted || t.gone(view, claim) {
		return nil
	}
	name := record.StandbyClaim(alias, slot)
	if _, err := view.Claim(name); fault.Of(err) != fault.NotFound {
		return err
	}
	to, err := t.choose(view, u.Requirement(), claim.Node)
	if err != nil {
		return nil //nolint:nilerr // no other node can run a standby
	}
	_, err = t.giveTo(ctx, record.Claim{Name: name}, to)
	return err
}

// forget discards the renewals of processes that exited long ago.
func (t *term) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.heard, func(_ record.ID, s lastRenewal) bool {
		return time.Since(s.at) > forgetAfter && time.Since(t.begun) > forgetAfter
	})
}

func (t *term) replace(ctx context.Context, view *fsm.View, claim record.Claim) error {
	alias, slot, _ := record.ParseChildClaim(claim.Name)
	u, err := view.Upstream(0, alias)
	wanted := err == nil && !u.Disabled && u.Transport == record.TransportStdio
	if !wanted || !record.SharedSlot(slot) {
		_, err := t.propose(ctx, &fsm.ReleaseClaim{Name: claim.Name, Token: claim.Token})
		return err
	}
	to, err := t.successor(view, claim.Name, u.Command, "")
	if err != nil && fault.As(err).Details[record.DetailSandbox] != "" {
		// Without a holder, calls reach choose and fail with its reason.
		_, err := t.propose(ctx, &fsm.ReleaseClaim{Name: claim.Name, Token: claim.Token})
		return err
	}
	if err != nil {
		return nil //nolint:nilerr // the claim stays with its node, which may return
	}
	_, err = t.giveTo(ctx, claim, to)
	return err
}

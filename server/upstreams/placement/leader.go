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
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/internal/wait/aligned"
	"github.com/mcpraft/mcpraft/internal/wait/keyed"
	"github.com/mcpraft/mcpraft/raftnode"
)

// forgetAfter is when a process's last renewal is discarded. It is long enough that the process
// still counts as expired afterward.
const forgetAfter = 10 * takeAfter

// commitBatch is the number of claims that the leader assigns or releases concurrently, so that they share a commit.
const commitBatch = 128

// terms holds the current term while this node leads, and nil otherwise.
type terms struct{ now atomic.Pointer[term] }

// A term is the leader's placement state for one Raft term. Placement decisions are serialized, and each
// counts the claims of earlier decisions, whether or not they are committed yet.
type term struct {
	p      *Placement
	number raftnode.Term
	ctx    context.Context
	begun  time.Time

	deciding chan struct{} // serializes placement decisions, which commit; a mutex would stop virtual time
	census   *census       // nil until the first decision; see read
	placing  chan struct{} // limits the requests that are being decided or committed

	changed          keyed.Pending // claims that census has yet to read
	upstreamsChanged atomic.Bool

	mu         sync.Mutex
	heard      map[record.ID]lastRenewal // last renewal, by process
	committing map[string]record.Claim   // new claims without a token, by name; see placed
}

// A lastRenewal records when a process last renewed its lease.
type lastRenewal struct {
	at      time.Time
	leaving bool // the process is about to stop and gets no new claims
}

// lead is the leader task. It periodically reassigns the claims of lost nodes.
func (p *Placement) lead(ctx context.Context, number raftnode.Term) error {
	t := &term{
		p:          p,
		number:     number,
		ctx:        ctx,
		begun:      time.Now(),
		deciding:   make(chan struct{}, 1),
		placing:    make(chan struct{}, commitBatch),
		heard:      make(map[record.ID]lastRenewal),
		committing: make(map[string]record.Claim),
	}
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

// read returns a view of the state, and updates t.census. t.deciding must be held.
func (t *term) read(ctx context.Context) (*fsm.View, error) {
	// The view must be opened afterward, so that it includes these changes.
	names, all := t.changed.Take()
	upstreamsChanged := t.upstreamsChanged.Swap(false)
	t.mu.Lock()
	committing := slices.Collect(maps.Values(t.committing))
	t.mu.Unlock()
	view, _, err := t.p.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		t.census = nil
		return nil, err
	}
	if all || t.census == nil {
		t.census, err = takeCensus(view)
	} else {
		err = t.census.update(view, names)
	}
	if err != nil {
		t.census = nil
		view.Close()
		return nil, err
	}
	for _, claim := range committing {
		if _, committed := t.census.claims[claim.Name]; !committed {
			t.census.put(claim)
		}
	}
	if upstreamsChanged {
		clear(t.census.takeover)
	}
	return view, nil
}

// gone reports whether h can no longer act on its claims. The caller must hold t.deciding, and
// must act on the result before releasing it.
func (t *term) gone(view *fsm.View, h holder) bool {
	if m, err := view.Member(h.node); err == nil && m.Process != h.process && t.lastRenewalOf(m.Process) {
		return true // the new process holds the data directory lock, so the old one has exited
	}
	t.mu.Lock()
	silent := t.silent(h.process) > takeAfter
	t.mu.Unlock()
	return silent && (h.process != t.p.c.Process || !t.p.alone())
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
	load := maps.Clone(t.census.load)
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

// placed handles a placeRequest on the leader. A new claim on an isolated child is committed after the decision,
// so that many users can start their processes without waiting for each other's commits.
func (p *Placement) placed(ctx context.Context, q placeRequest) (placeResponse, error) {
	t, err := p.leads()
	if err != nil {
		return placeResponse{}, err
	}
	select {
	case t.placing <- struct{}{}:
		defer func() { <-t.placing }()
	case <-ctx.Done():
		return placeResponse{}, errNotPlaced()
	}
	claim, err := t.decide(ctx, q)
	if err != nil || claim.Token != 0 {
		return placeResponse{Claim: claim}, err
	}
	defer func() {
		t.mu.Lock()
		delete(t.committing, claim.Name)
		t.mu.Unlock()
		// The census must not count a claim whose commit has failed.
		t.changed.Add(claim.Name)
	}()
	claim, err = t.commit(ctx, claim, record.Claim{})
	return placeResponse{Claim: claim}, err
}

// errNotPlaced returns the error for a claim that is not known to have a holder yet.
func errNotPlaced() error {
	return fault.New(fault.Unavailable, "the leader has not assigned the process to a node in time").
		WithHint("the request did not run; try again, and check the cluster with: mcpraft status").After(time.Second)
}

// decide returns the claim for q. If that claim has no token, it is in t.committing, and the caller must commit it.
func (t *term) decide(ctx context.Context, q placeRequest) (record.Claim, error) {
	alias, slot, ok := record.ParseChildClaim(q.Name)
	if !ok {
		return record.Claim{}, fault.New(fault.Invalid, "invalid process name %q", q.Name)
	}
	t.deciding <- struct{}{}
	defer func() { <-t.deciding }()
	view, err := t.read(ctx)
	if err != nil {
		return record.Claim{}, err
	}
	defer view.Close()
	old, err := view.Claim(q.Name)
	isNew := fault.Of(err) == fault.NotFound && q.Token == 0
	switch {
	case isNew:
		if claim, counted := t.census.claims[q.Name]; counted && claim.Token == 0 {
			// Another request is committing it.
			return record.Claim{}, errNotPlaced()
		}
		if err := t.within(alias, slot, q.Limit); err != nil {
			return record.Claim{}, err
		}
	case err != nil:
		return record.Claim{}, err
	case q.Token == old.Token:
	case q.Token != 0 || !t.gone(view, holderOf(old)):
		return old, nil
	}
	to, err := t.successor(view, q.Name, q.Command, q.From, q.Full...)
	if err != nil {
		return record.Claim{}, err
	}
	if !isNew || record.SharedSlot(slot) {
		return t.give(ctx, q.Name, old, to)
	}
	claim := record.Claim{Name: q.Name, Node: to.Node, Process: to.Process}
	t.census.put(claim)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.committing[claim.Name] = claim
	return claim, nil
}

// within returns an error if another child would exceed the upstream's limit or the principal's
// share. A principal gets at most half of the pool, so that it cannot lock others out. The
// catalog's child is not counted, because it always exists and would fill a pool of size one.
//
// Children from before a change of the pool or the isolation can still be draining. They do not keep a
// shared child from starting, and shared children do not count against isolated children.
func (t *term) within(alias, wanted string, limit int) error {
	owner := record.SlotOwner(wanted)
	if index, err := strconv.Atoi(wanted); owner == catalogOwner || err == nil && index < limit {
		return nil
	}
	shared := record.SharedSlot(wanted)
	n := t.census.pools[pool{alias, shared, ""}]
	owned := 0
	if owner != "" {
		owned = t.census.pools[pool{alias, shared, owner}]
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

// give assigns the named claim to a member. old is the zero value if the claim is new. t.deciding must be held.
func (t *term) give(ctx context.Context, name string, old record.Claim, to record.Member) (record.Claim, error) {
	claim, err := t.commit(ctx, record.Claim{Name: name, Node: to.Node, Process: to.Process}, old)
	if err != nil {
		return record.Claim{}, err
	}
	t.census.put(claim)
	return claim, nil
}

// commit replaces old with claim, and returns claim with its token.
func (t *term) commit(ctx context.Context, claim, old record.Claim) (record.Claim, error) {
	revision, err := t.propose(ctx, &fsm.AcquireClaim{Claim: claim, Replaces: old.Token})
	if err != nil {
		return record.Claim{}, err
	}
	claim.Token = revision
	t.p.log.Info("child process placed", "claim", claim.Name, "node", claim.Node, "token", claim.Token, "from", old.Node)
	return claim, nil
}

func (t *term) propose(ctx context.Context, c fsm.Command) (revision uint64, err error) {
	r, err := t.p.node.Propose(ctx, raftnode.Request{Actor: t.p.c.Actor, Term: uint64(t.number), Command: c})
	return r.Outcome.Revision, err
}

// review revokes the claims of lost nodes, and assigns standbys.
func (t *term) review(ctx context.Context) error {
	t.deciding <- struct{}{}
	defer func() { <-t.deciding }()
	view, err := t.read(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	t.forget()
	if err := t.revoke(ctx, view, t.lostClaims(view)); err != nil {
		return err
	}
	for _, claim := range t.lackingStandbys(view) {
		if err := t.second(ctx, view, claim); err != nil {
			return err
		}
	}
	return nil
}

// lostClaims returns the committed claims whose holders are gone, sorted by name.
func (t *term) lostClaims(view *fsm.View) []record.Claim {
	var lost []record.Claim
	for h, names := range t.census.byHolder {
		if !t.gone(view, h) {
			continue
		}
		for name := range names {
			if claim := t.census.claims[name]; claim.Token != 0 {
				lost = append(lost, claim)
			}
		}
	}
	slices.SortFunc(lost, compareNames)
	return lost
}

func compareNames(a, b record.Claim) int { return strings.Compare(a.Name, b.Name) }

// revoke reassigns the shared children among lost. It releases the other claims, because their callers' state was
// lost with the node.
func (t *term) revoke(ctx context.Context, view *fsm.View, lost []record.Claim) error {
	var unwanted []record.Claim
	for _, claim := range lost {
		if !t.census.shared[claim.Name] {
			unwanted = append(unwanted, claim)
			continue
		}
		if err := t.replace(ctx, view, claim); err != nil {
			return err
		}
	}
	for batch := range slices.Chunk(unwanted, commitBatch) {
		errs := supervise.Map(batch, func(claim record.Claim) error { return t.release(ctx, claim) })
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

func (t *term) release(ctx context.Context, claim record.Claim) error {
	_, err := t.propose(ctx, &fsm.ReleaseClaim{Name: claim.Name, Token: claim.Token})
	return err
}

// lackingStandbys returns the claims of the children that should have a standby and have none, sorted by name. A
// live node releases its own standby claim once it has taken over or is no longer needed.
func (t *term) lackingStandbys(view *fsm.View) []record.Claim {
	var lacking []record.Claim
	for name := range t.census.shared {
		alias, slot, _ := record.ParseChildClaim(name)
		if !t.census.wantsStandbys(view, alias) {
			continue
		}
		if _, exists := t.census.claims[record.StandbyClaim(alias, slot)]; !exists {
			lacking = append(lacking, t.census.claims[name])
		}
	}
	slices.SortFunc(lacking, compareNames)
	return lacking
}

// second assigns a standby to the child of claim, on another node.
func (t *term) second(ctx context.Context, view *fsm.View, claim record.Claim) error {
	if t.gone(view, holderOf(claim)) {
		return nil
	}
	alias, slot, _ := record.ParseChildClaim(claim.Name)
	u, err := view.Upstream(0, alias)
	if err != nil {
		return err
	}
	to, err := t.choose(view, u.Requirement(), claim.Node)
	if err != nil {
		return nil //nolint:nilerr // no other node can run a standby
	}
	_, err = t.give(ctx, record.StandbyClaim(alias, slot), record.Claim{}, to)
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

// replace reassigns the claim on a shared child whose holder is gone.
func (t *term) replace(ctx context.Context, view *fsm.View, claim record.Claim) error {
	alias, _, _ := record.ParseChildClaim(claim.Name)
	u, err := view.Upstream(0, alias)
	wanted := err == nil && !u.Disabled && u.Transport == record.TransportStdio
	if !wanted {
		return t.release(ctx, claim)
	}
	to, err := t.successor(view, claim.Name, u.Command, "")
	if err != nil && fault.As(err).Details[record.DetailSandbox] != "" {
		// Without a holder, calls reach choose and fail with its reason.
		return t.release(ctx, claim)
	}
	if err != nil {
		return nil //nolint:nilerr // the claim stays with its node, which may return
	}
	_, err = t.give(ctx, claim.Name, claim, to)
	return err
}

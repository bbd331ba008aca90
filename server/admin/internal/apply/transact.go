package apply

import (
	"context"
	"crypto/sha256"
	"errors"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// singleOwner names the plan of one request while the cluster cannot commit it as such. It owns nothing.
const singleOwner = "request"

// Transact plans the steps of the request r, whose options are o, and commits all of them or none. It returns
// the outcome of the commit, which is zero if the steps change nothing.
func (h *Handlers) Transact(ctx context.Context, c *operation.Call, o adminapi.WriteOptions, r operation.Request, steps func(*objects.Planner) error) (fsm.Outcome, adminapi.Info, error) {
	key, err := h.idempotencyOf(c, o, r)
	if err != nil {
		return fsm.Outcome{}, adminapi.Info{}, err
	}
	t := &transaction{h: h, call: c, key: key, steps: steps, tried: make(map[string][]byte)}
	for attempt := 0; ; attempt++ {
		err := h.withTrials(ctx, c, t.tried, func() error { return t.attempt(ctx) })
		lost, ok := errors.AsType[*lostRace](err)
		if !ok {
			return t.outcome, t.info, err
		}
		if attempt == operation.MaxConflictRetries {
			return fsm.Outcome{}, t.info, lost.error
		}
	}
}

// idempotencyOf returns the idempotency record of r, or nil. Its hash is keyed, because r can contain secrets.
func (h *Handlers) idempotencyOf(c *operation.Call, o adminapi.WriteOptions, r operation.Request) (*fsm.Idempotency, error) {
	if o.IdempotencyKey == "" {
		return nil, nil //nolint:nilnil // the request has no key
	}
	key, err := c.Idempotency(o.IdempotencyKey, r)
	if err != nil {
		return nil, err
	}
	mac := h.Keys.MAC("request digest", key.Hash[:])
	if mac == nil {
		return nil, fault.New(fault.Unavailable, "cannot make the change: this node has not loaded the cluster's keys").
			WithHint("try again, or use another node")
	}
	key.Hash = sha256.Sum256(mac)
	return key, nil
}

// A transaction is one request that can change several objects.
type transaction struct {
	h     *Handlers
	call  *operation.Call
	key   *fsm.Idempotency
	steps func(*objects.Planner) error
	tried map[string][]byte

	outcome fsm.Outcome
	info    adminapi.Info
}

// attempt plans the steps against the current state, and commits them.
func (t *transaction) attempt(ctx context.Context) error {
	c := t.call
	base, read, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer base.Close()
	t.info = adminapi.Info{Index: read.Index, Timeline: read.Timeline}
	if t.key != nil { // a repeated request would not pass its checks again
		t.outcome, err = base.EarlierOutcome(0, c.Caller.Principal, t.key)
		t.info.Replayed = t.outcome.Replayed
		if err != nil || t.outcome.Replayed {
			return err
		}
	}
	p, err := t.h.planRequest(ctx, c, base, new(adminapi.ApplySpec), t.tried, t.steps)
	if err != nil {
		return err
	}
	defer p.View.Close()
	if len(p.Untried) > 0 {
		return untried(p.Untried)
	}
	steps, _ := p.Draft.Steps()
	if len(steps) == 0 {
		return nil
	}
	return t.commit(p)
}

// planRequest plans the steps of one request against base, without a commit. In a dry run, no step has an effect
// outside the plan. The caller must close the plan's View.
func (h *Handlers) planRequest(ctx context.Context, c *operation.Call, base *fsm.View, spec *adminapi.ApplySpec, tried map[string][]byte, steps func(*objects.Planner) error) (*applier, error) {
	policy, err := c.Access.Current(ctx)
	if err != nil {
		return nil, err
	}
	p := &applier{h: h, Planner: &objects.Planner{
		Ctx: ctx, Call: c, Spec: spec, Single: true, Base: base, Policy: policy, Tried: tried,
		Kinds: h.AllKinds, Routes: h.Operations, Names: h.Names, Denied: h.Denied,
	}}
	p.Begin()
	err = steps(p.Planner)
	if err == nil {
		err = h.Upstreams.TryChangedVariables(p.Planner)
	}
	if err != nil {
		p.View.Close()
		return nil, err
	}
	return p, nil
}

// commit proposes the plan of p.
func (t *transaction) commit(p *applier) error {
	c := t.call
	origin := record.Origin{Address: c.Remote, Agent: c.Agent, Action: c.Route.Op.Name, Forced: len(p.Drift) > 0}
	proposal := planProposal{
		command: &fsm.ApplyChanges{Single: true, Drift: p.Drift},
		origin:  origin,
		key:     t.key,
	}
	receipt, err := p.propose(proposal)
	if err != nil {
		return err
	}
	t.outcome = receipt.Outcome
	t.info = adminapi.Info{
		Index:    receipt.Index,
		Timeline: c.Timelines.Of(receipt.Timeline),
		Replayed: receipt.Outcome.Replayed && t.key != nil,
	}
	return nil
}

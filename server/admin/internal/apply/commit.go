package apply

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A lostRace is the error for a plan that was computed from an outdated state.
type lostRace struct {
	error
	sameOwner bool
}

// A planProposal describes how a plan is committed. Its command lacks the steps.
type planProposal struct {
	command *fsm.ApplyChanges
	origin  record.Origin
	term    uint64           // 0 for any
	key     *fsm.Idempotency // can be nil
}

// commit proposes a plan of documents. last is the apply that preceded it.
func (p *applier) commit(last *record.Applied, digest string, term uint64) (adminapi.Info, error) {
	c := p.Call
	command := &fsm.ApplyChanges{Owner: p.Spec.Owner, IfRevision: last.Revision, Directory: p.Directory}
	origin := record.Origin{Address: c.Remote, Agent: c.Agent, Plan: digest}
	if p.Reverts != "" { // the plan owns nothing, so its owner can tell the audit log what it reverts
		command.Owner = "revert-" + p.Reverts
		origin.Action = adminapi.OpRevert.String()
	}
	if p.Spec.Patch {
		command = &fsm.ApplyChanges{Single: true, Drift: p.Drift}
		origin.Forced = len(p.Drift) > 0
	}
	receipt, err := p.propose(planProposal{command: command, origin: origin, term: term})
	if lost, ok := err.(*lostRace); ok && !p.Spec.Patch { //nolint:errorlint // propose does not wrap it
		lost.sameOwner = appliedSince(p.Ctx, c, command.Owner, last.Revision)
	}
	if err != nil {
		return adminapi.Info{}, err
	}
	return adminapi.Info{Index: receipt.Index, Timeline: c.Timelines.Of(receipt.Timeline)}, nil
}

// propose commits the steps of p, and returns after this node enforces them.
func (p *applier) propose(proposal planProposal) (receipt raftnode.Receipt, err error) {
	c, ctx, command := p.Call, p.Ctx, proposal.command
	p.Stored.Steps, command.Version = p.Draft.Steps()
	encoded, err := record.Encode(&p.Stored)
	if err != nil {
		return receipt, err
	}
	if len(encoded) > fsm.MaxPlanBytes {
		return receipt, tooManyChanges(fmt.Sprintf("%d bytes, the limit is %d", len(encoded), fsm.MaxPlanBytes))
	}
	request := raftnode.Request{Actor: c.Caller.Principal, RequestID: c.RequestID, Term: proposal.term, Origin: proposal.origin}
	staged := operation.Staging{Propose: func(page fsm.Command) error {
		staging := request
		staging.Command = page
		_, err := c.Replica.Propose(ctx, staging)
		return err
	}}
	defer func() {
		isUnused := err != nil && fault.Of(err) != fault.OutcomeUnknown
		if isUnused || receipt.Outcome.Replayed {
			staged.Discard()
		}
	}()
	command.Tail, err = staged.Store(encoded)
	if err != nil {
		return receipt, err
	}
	command.Staged = staged.Id
	command.Pages = staged.Pages
	if err := p.runBeforeApply(command.Version); err != nil {
		return receipt, err
	}
	request.Command = command
	request.Idempotency = proposal.key
	if command.Single && p.Base.Meta().ClusterVersion < fsm.SinglePlansSince {
		receipt, err = p.proposeAsApply(request, command)
	} else {
		receipt, err = c.Replica.Propose(ctx, request)
	}
	switch receipt.Outcome.Kind {
	case fault.Precondition, fault.Conflict, fault.NotFound:
		return receipt, &lostRace{error: err}
	}
	if err != nil {
		return receipt, err
	}
	c.Audited = true
	c.AwaitIndex(ctx, receipt.Index)
	c.AwaitRules(ctx, receipt.Index)
	for _, do := range p.AfterApply {
		do(ctx)
	}
	if err := failpoint.Eval("admin/answer"); err != nil {
		return receipt, fault.New(fault.OutcomeUnknown, "the response to the change was lost: %w", err)
	}
	return receipt, nil
}

// runBeforeApply makes the writes that must precede a plan, unless the cluster lacks the version for its steps.
func (p *applier) runBeforeApply(version uint32) error {
	if p.Base.Meta().ClusterVersion < version {
		return nil
	}
	for _, do := range p.BeforeApply {
		if err := do(p.Ctx); err != nil {
			return err
		}
	}
	return nil
}

// proposeAsApply commits the plan of one request below fsm.SinglePlansSince, where every plan must name the latest
// apply. The plan does not depend on that apply, so it is proposed again for as long as other plans come first.
func (p *applier) proposeAsApply(request raftnode.Request, single *fsm.ApplyChanges) (raftnode.Receipt, error) {
	c, ctx := p.Call, p.Ctx
	if !p.h.singles.Take(ctx, 1) { // only the nodes compete
		return raftnode.Receipt{}, fault.New(fault.Overloaded, "this node is busy with other changes").WithHint("try again")
	}
	defer p.h.singles.Release()
	last, err := lastApplied(ctx, c)
	if err != nil {
		return raftnode.Receipt{}, err
	}
	for {
		command := *single
		command.Single = false
		command.Drift = nil
		command.Owner = singleOwner
		command.IfRevision = last.Revision
		request.Command = &command
		receipt, rejection := c.Replica.Propose(ctx, request)
		if receipt.Outcome.Kind != fault.Precondition {
			return receipt, rejection
		}
		last, err = lastApplied(ctx, c)
		if err != nil {
			return raftnode.Receipt{}, err
		}
		if last.Revision == command.IfRevision { // a step was rejected
			return receipt, rejection
		}
	}
}

func lastApplied(ctx context.Context, c *operation.Call) (record.Applied, error) {
	view, _, err := c.Replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
	if err != nil {
		return record.Applied{}, err
	}
	defer view.Close()
	return view.Applied(0)
}

// appliedSince reports whether the latest apply is by owner and is newer than revision. It returns
// true if the state cannot be read.
func appliedSince(ctx context.Context, c *operation.Call, owner string, revision uint64) bool {
	last, err := lastApplied(ctx, c)
	return err != nil || last.Revision != revision && last.Owner == owner
}

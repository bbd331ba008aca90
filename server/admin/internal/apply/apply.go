package apply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/packages"
)

const (
	maxApplies      = 2 // planned concurrently on a node; others wait
	maxApplyRetries = 4 // after a race with another change
)

// actionDiff is the action of the audit event for a dry run.
const actionDiff = "config.diff"

func (h *Handlers) apply(ctx context.Context, c *operation.Call, r *adminapi.ApplyRequest) (adminapi.Plan, adminapi.Info, error) {
	spec := r.ApplySpec
	if spec.DryRun {
		c.Action = actionDiff
	}
	err := operation.RejectOptions(r.WriteOptions, true, true, "an apply is idempotent, and plan takes the place of a revision")
	switch {
	case err != nil:
	case spec.Patch:
		err = checkPatchOptions(&spec)
	case spec.Resume && (len(spec.Documents) > 0 || spec.Owner != ""):
		err = fault.New(fault.Invalid, "resume cannot be used with documents or owner: it applies the state directory")
	case spec.Resume && !c.IsAdmin():
		err = fault.New(fault.Forbidden, "permission denied: only a full administrator can apply the state directory").WithHint("ask an administrator")
	case spec.Resume && h.Directory == nil:
		err = fault.New(fault.Unsupported, "node %s has no state directory", h.Node).
			WithStep(fault.StepConfigure).
			WithHint("set state.dir on every node, or apply files with -f")
	case spec.Resume:
	case spec.Owner == record.DirectoryOwner && !spec.DryRun:
		err = fault.New(fault.Invalid, "owner %s is reserved for the state directory", spec.Owner).WithHint("to apply the directory now, run: mcpraft apply --resume")
	case spec.Prune && spec.Owner == "":
		err = fault.New(fault.Invalid, "prune requires an explicit owner").WithHint("add --owner NAME; objects that were applied without it have the owner %s", adminapi.DefaultOwner)
	case len(spec.Documents) == 0 && !spec.AllowEmpty:
		err = fault.New(fault.Invalid, "there are no documents").WithHint("to remove all objects of an owner, add --prune --allow-empty")
	default:
		spec.Owner = cmp.Or(spec.Owner, adminapi.DefaultOwner)
		err = record.ValidOwner(spec.Owner)
	}
	if err != nil {
		return adminapi.Plan{}, adminapi.Info{}, err
	}
	return h.applyWithRetries(ctx, c, &spec, 0, "")
}

// ApplyDirectory applies the state directory for the caller of c. The change is rejected if term has ended.
func (h *Handlers) ApplyDirectory(ctx context.Context, c *operation.Call, term uint64, adopt bool) (adminapi.Plan, error) {
	plan, _, err := h.applyWithRetries(ctx, c, &adminapi.ApplySpec{Resume: true, Adopt: adopt}, term, "")
	return plan, err
}

// applyWithRetries plans again if a concurrent change has invalidated the plan. It does not if that
// change was an apply of the same owner, because the retry would silently undo it. reverts is as in
// objects.Planner.
func (h *Handlers) applyWithRetries(ctx context.Context, c *operation.Call, spec *adminapi.ApplySpec, term uint64, reverts string) (adminapi.Plan, adminapi.Info, error) {
	tried := make(map[string][]byte)
	for attempt := 0; ; attempt++ {
		var plan adminapi.Plan
		var info adminapi.Info
		err := h.withTrials(ctx, c, tried, func() (err error) {
			plan, info, err = h.applyOnce(ctx, c, *spec, term, reverts, tried)
			return err
		})
		lost, ok := errors.AsType[*lostRace](err)
		if !ok {
			plan.Warnings = append(plan.Warnings, c.Warnings...)
			return plan, info, err
		}
		if attempt == maxApplyRetries || lost.sameOwner {
			return adminapi.Plan{}, info, fault.New(fault.Conflict, "cannot apply because of a concurrent change: %v", lost.error).
				WithHint("nothing was changed; %s", reviewHint(reverts)).WithDetail(adminapi.DetailConcurrent, "true")
		}
	}
}

// withTrials calls plan until it needs no further trial. It adds the results of the trials to tried.
func (h *Handlers) withTrials(ctx context.Context, c *operation.Call, tried map[string][]byte, plan func() error) error {
	for {
		err := plan()
		needed, ok := errors.AsType[untried](err)
		if !ok {
			return err
		}
		locks, err := h.Upstreams.AwaitTrials(ctx, c, needed)
		if err != nil {
			return err
		}
		for i := range needed {
			tried[needed[i].Key()] = locks[i]
		}
	}
}

func reviewHint(reverts string) string {
	if reverts != "" {
		return "to review the new plan, run: mcpraft audit revert " + reverts + " --dry-run"
	}
	return "run mcpraft diff with the same files and flags, and review the new plan"
}

// untried is the error for a plan whose trials have not passed yet. The apply waits for them without its slot.
type untried []packages.Trial

func (untried) Error() string { return "the plan needs trials" }

func (h *Handlers) applyOnce(ctx context.Context, c *operation.Call, spec adminapi.ApplySpec, term uint64, reverts string, tried map[string][]byte) (none adminapi.Plan, info adminapi.Info, err error) {
	if !h.applies.Take(ctx, maxApplies) {
		return none, info, fault.New(fault.Overloaded, "this node is busy with other applies").After(time.Second)
	}
	defer h.applies.Release()
	missing, err := h.prepareImpact(ctx, c, &spec)
	if err != nil {
		return none, info, err
	}
	// The view comes first. If another leader applies newer files afterward, this plan is rejected.
	base, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return none, info, err
	}
	defer base.Close()
	policy, err := c.Access.Current(ctx)
	if err != nil {
		return none, info, err
	}
	if rules, err := base.Access(0); err != nil || rules.Revision != policy.Revision {
		return none, info, cmp.Or[error](err, &lostRace{error: errors.New("the access rules keep changing")})
	}
	c.Rights = policy.Of(&c.Caller)
	template := objects.Planner{Ctx: ctx, Call: c, Spec: &spec, Reverts: reverts, Kinds: h.AllKinds, Routes: h.Operations, Names: h.Names, Denied: h.Denied, Base: base, Policy: policy, Tried: tried}
	if spec.Resume {
		spec.Owner, spec.Prune = record.DirectoryOwner, true
		if spec.Documents, template.Directory, err = h.Directory.Agreed(ctx); err != nil {
			return none, info, err
		}
	}
	p := &applier{Planner: new(template), h: h}
	if err := p.build(); err != nil {
		return none, info, err
	}
	result := p.Result
	if spec.Plan != "" && spec.Plan != result.Digest {
		return none, info, fault.New(fault.Precondition, "the plan has changed since it was reviewed: its digest is not %.64s", spec.Plan).
			WithHint("nothing was changed; %s", reviewHint(reverts))
	}
	if spec.Impact != 0 {
		result.Impact, err = p.impact(missing)
		return result, info, err
	}
	last, err := base.Applied(0)
	if err != nil {
		return none, info, err
	}
	recorded := p.Directory == nil || bytes.Equal(last.Directory.Hash, p.Directory) && last.Directory.Timeline == base.Meta().Timeline
	if spec.DryRun || p.isEmpty() && recorded {
		return result, info, nil
	}
	if len(p.Untried) > 0 {
		return none, info, untried(p.Untried)
	}
	if template.Discover = p.changedLogins(); len(template.Discover) > 0 {
		p = &applier{Planner: new(template), h: h} // plan again, now with the settings of the real providers
		if err := p.build(); err != nil {
			return none, info, err
		}
	}
	if info, err = p.commit(&last, result.Digest, term); err != nil {
		return none, info, err
	}
	result.Applied = true
	return result, info, nil
}

// isEmpty reports whether applying the plan would write nothing.
func (p *applier) isEmpty() bool { return len(p.Result.Changes)+len(p.Stored.Own) == 0 }

// changedLogins returns the login credentials that the plan writes with predicted settings.
func (p *applier) changedLogins() map[string]bool {
	names := make(map[string]bool)
	for _, d := range p.Documents {
		if spec, ok := d.Value.(*adminapi.CredentialDocument); ok && d.Changed && upstreams.IsDiscovered(&spec.CredentialSpec) {
			names[d.Name] = true
		}
	}
	return names
}

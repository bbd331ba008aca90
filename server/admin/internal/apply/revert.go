package apply

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// An inverse is what one command did to one object, as the audit log has it.
type inverse struct {
	record.ObjectID
	of            *objects.Kind
	event         *record.ChangeRow
	before, after *objects.Stored // nil if the object did not exist
}

// revert applies the old values of a change as documents. It never changes an owner.
func (h *Handlers) revert(ctx context.Context, c *operation.Call, r *adminapi.RevertRequest) (none adminapi.Plan, info adminapi.Info, err error) {
	if r.DryRun {
		c.Action = actionDiff
	}
	if err := operation.RejectOptions(r.WriteOptions, true, true, "a change is reverted only once, and plan takes the place of a revision"); err != nil {
		return none, info, err
	}
	spec := &adminapi.ApplySpec{Force: r.Force, DryRun: r.DryRun, Plan: r.Plan, Impact: r.Impact}
	plan, info, err := h.applyWithRetries(ctx, c, spec, 0, r.ID)
	if err != nil {
		return none, info, objects.Prefixed("cannot revert "+r.ID, err)
	}
	return plan, info, nil
}

// declareRevert sets the documents and the removals that undo the change of the event p.Reverts.
func (p *applier) declareRevert() error {
	if p.Reverts == "" {
		return nil
	}
	events, err := p.h.Names.Audit.Change(p.Ctx, p.Base, p.Reverts)
	if err != nil {
		return err
	}
	p.Spec.Documents = nil
	p.revertsCommand = slices.ContainsFunc(events, isUpstreamCommand)
	var hiding []record.ChangeRow
	for i := range events {
		before, after, err := fsm.Changed(&events[i])
		if err := cmp.Or(err, checkEvent(&events[i], before, after)); err != nil {
			return err
		}
		switch r := cmp.Or(after, before).(type) {
		case *record.HidingRule:
			hiding = append(hiding, events[i])
		case *record.Applied:
			if events[i].Origin.Action == fsm.ActionApply {
				p.Warn("pruned objects return without an owner; declare them in the files of owner %s again, and apply with --adopt", r.Owner)
			}
		default:
			if err := p.declareInverse(&events[i], before, after); err != nil {
				return err
			}
		}
	}
	if len(hiding) > 0 {
		if err := p.declareHiddenTools(hiding); err != nil {
			return err
		}
	}
	if len(p.Spec.Documents)+len(p.removals) == 0 {
		return fault.New(fault.Conflict, "the audit log has no earlier value that could be restored").
			WithHint("the change set only secrets or what was already set, or its old values have expired; to see it, run: mcpraft audit show %s", p.Reverts)
	}
	return nil
}

// declareInverse declares the old value of one event. It ignores an event that only accompanies others.
func (p *applier) declareInverse(event *record.ChangeRow, before, after any) error {
	for _, k := range p.h.AllKinds {
		v := &inverse{of: k, event: event, before: k.FromEvent(before), after: k.FromEvent(after)}
		if v.before == nil && v.after == nil {
			continue
		}
		if k.Naming == adminapi.Singleton && v.before == nil {
			v.before = k.FromEvent(defaultOf(after))
		}
		v.ObjectID = record.ObjectID{Kind: k.Name, Name: cmp.Or(v.before, v.after).Name}
		now, err := k.Get(p.Base, v.Name)
		if err != nil {
			return err
		}
		if p.leavesSecret(v, now) {
			p.Warn("%s retains its current secret", v.ObjectID)
			continue
		}
		for _, step := range []func(*inverse, *objects.Stored) error{p.checkUnowned, p.checkRestorable, p.checkUnchanged} {
			if err := step(v, now); err != nil {
				return err
			}
		}
		p.declare(v, now)
	}
	return nil
}

// defaultOf returns the settings that applied before the first record like stored was written.
func defaultOf(stored any) any {
	switch stored.(type) {
	case *record.SessionSettings:
		return new(record.DefaultSessionSettings())
	case *record.Firewall:
		return new(record.Firewall)
	}
	return new(record.AuditSettings)
}

func (p *applier) checkUnowned(v *inverse, _ *objects.Stored) error {
	owner := p.Owners[v.ObjectID].Owner
	if owner == "" {
		return nil
	}
	next := "put the old value in those files, and run mcpraft apply"
	if owner == record.DirectoryOwner {
		next = "put the old value in the files in state.dir, or undo a forced change with mcpraft apply --resume"
	}
	return fault.New(fault.Conflict, "%s belongs to the files of owner %s", v.ObjectID, owner).WithDetail(adminapi.DetailOwner, owner).
		WithHint("%s; to see the old value, run: mcpraft audit show %s", next, eventID(v.event))
}

// checkUnchanged requires the object to be as the change left it. It compares values, so that several
// changes can be reverted from the latest to the earliest.
func (p *applier) checkUnchanged(v *inverse, now *objects.Stored) error {
	losesSecret := now != nil && v.after != nil && v.of.Secret != nil && now.Revision != v.event.Revision &&
		v.of.Secret(p.Planner, now) != v.of.Secret(p.Planner, v.after) && !p.retainsHidden(v)
	switch {
	case sameSpec(now, v.after) && !losesSecret:
		return nil
	case sameSpec(now, v.before) && !losesSecret:
		return fault.New(fault.Conflict, "%s has changed again, and is already as it was before", v.ObjectID).WithHint("%s", laterChangesHint(v.event))
	}
	return changedAgain(v.ObjectID, v.event)
}

func changedAgain(id record.ObjectID, event *record.ChangeRow) error {
	return fault.New(fault.Conflict, "%s has changed again", id).WithHint("revert the later changes first, or set the old value with a command; %s", laterChangesHint(event))
}

func laterChangesHint(event *record.ChangeRow) string {
	return "to list the later changes, run: mcpraft audit ls --changes --since " + adminapi.TimeAt(event.Date()).String()
}

func sameSpec(x, y *objects.Stored) bool {
	return x == y || x != nil && y != nil && bytes.Equal(x.Spec, y.Spec)
}

// declare adds the document or the removal that replaces now with v.before.
func (p *applier) declare(v *inverse, now *objects.Stored) {
	if v.before != nil && p.Call.HasPassed(expiryOf(v)) {
		p.Warn("%s is not restored, because it expired at %v", v.ObjectID, expiryOf(v))
		v.before = nil
	}
	switch {
	case sameSpec(v.before, now):
	case v.before == nil:
		p.removals = append(p.removals, v.ObjectID)
	default:
		p.Spec.Documents = append(p.Spec.Documents, adminapi.Document{Kind: v.Kind, Name: v.Name, Spec: v.before.Spec, Source: eventID(v.event)})
	}
}

// expiryOf returns when the old value of a grant or a block ends, or 0.
func expiryOf(v *inverse) adminapi.Time {
	switch v.Kind {
	case record.KindGrant:
		return roles.EndOf(new(adminapi.GrantSpecOf(objects.RecordOf[record.Grant](v.before))))
	case record.KindBlock:
		return adminapi.TimeAt(objects.RecordOf[record.Block](v.before).Until)
	}
	return 0
}

// removeCreated calls remove for the objects of kind k that the reverted change created.
func (p *applier) removeCreated(k *objects.Kind, remove func(old *objects.Stored) error) error {
	for _, id := range p.removals {
		if id.Kind != k.Name {
			continue
		}
		old, err := k.Get(p.View, id.Name)
		if err == nil {
			err = remove(old)
		}
		if err != nil {
			return objects.Prefixed("cannot remove "+id.String(), err)
		}
		p.Result.Changes = append(p.Result.Changes, adminapi.PlannedChange{Action: adminapi.PlanRemove, Kind: id.Kind, Name: id.Name, Before: old.Spec})
	}
	return nil
}

// checkReferrers rejects the removal of an object that a later change has begun to use.
func (p *applier) checkReferrers() error {
	for _, id := range p.removals {
		if p.Spec.Force || !slices.Contains([]string{record.KindCredential, record.KindUpstream, record.KindVirtual}, id.Kind) {
			continue
		}
		if users, err := p.View.Referrers(id); err != nil {
			return err
		} else if len(users) > 0 {
			return fault.New(fault.Conflict, "%s uses %s", users[0], id).WithHint("change or remove %s first; to revert anyway, add --force", users[0])
		}
	}
	return nil
}

func eventID(e *record.ChangeRow) string { return auditstore.ID(auditstore.Changes, e.Number) }

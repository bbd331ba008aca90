package apply

import (
	"cmp"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/upstreams/toolrules"
)

// checkRevertedUpstreams runs after the plan's steps, because they can restore rules and remove credentials.
func (p *applier) checkRevertedUpstreams() error {
	if len(p.upstreams) == 0 {
		return nil
	}
	rules, err := toolrules.ReadRestrictions(p.View)
	if err != nil {
		return err
	}
	for _, v := range p.upstreams {
		if err := cmp.Or(p.checkLostReview(v, &rules), p.warnUnusedCredentials(v)); err != nil {
			return err
		}
	}
	return nil
}

// checkLostReview rejects the return of a removed upstream that could have had held or rejected definitions, and
// warns about the return of a pin. A plan cannot restore a review.
func (p *applier) checkLostReview(v *inverse, rules *toolrules.Restrictions) error {
	pin, laterPin := objects.RecordOf[record.Upstream](v.before).Pin, objects.RecordOf[record.Upstream](v.after).Pin
	pinned := pin == record.PinChanges || pin == record.PinEverything
	review := "run: mcpraft tools review " + v.Name + " --all"
	if v.after != nil {
		if v.before != nil && pin != laterPin && (pinned || laterPin == record.PinOff) {
			p.Warn("the pin of %s returns without its earlier review, so definitions that were held can be served; to check them, %s", v.ObjectID, review)
		}
		return nil
	}
	rejected, err := p.hadRejections(v)
	couldHold := pinned || pin != record.PinOff && rules.Reaches(v.Name)
	switch {
	case err != nil || !rejected && !couldHold:
		return err
	case !p.Spec.Force:
		return fault.New(fault.Conflict, "%s would return without its earlier review, so definitions that were held or rejected could be served", v.ObjectID).
			WithHint("add --force, and then reject those definitions; to list them, %s", review)
	}
	p.Warn("%s returns without its earlier review; to check its definitions, %s", v.ObjectID, review)
	return nil
}

// hadRejections reports whether the last review of an upstream before its removal had rejected definitions.
func (p *applier) hadRejections(v *inverse) (bool, error) {
	if p.rejected == nil {
		events, _, err := p.h.Names.Audit.StoredChanges(p.Ctx, p.Base, audit.Filter{Action: adminapi.OpJudge.String(), Until: v.event.At.Time().UnixMicro() + 1})
		if err != nil {
			return false, err
		}
		p.rejected = make(map[string]bool)
		for i := range events {
			_, after, _ := fsm.Changed(&events[i])
			review, known := after.(*record.Review)
			p.rejected[events[i].On] = !known || len(review.Rejected) > 0
		}
	}
	return p.rejected[v.event.On], nil
}

// warnUnusedCredentials names the credentials that only the undone value of an upstream used. They are not
// removed, because other changes created them, and their secrets could not be restored.
func (p *applier) warnUnusedCredentials(v *inverse) error {
	for _, id := range objects.RecordOf[record.Upstream](v.after).References() {
		if id.Kind != record.KindCredential || p.Owners[id].Owner != "" {
			continue
		}
		users, err := p.View.Referrers(id)
		if err != nil {
			return err
		}
		if _, err := p.View.Credential(0, id.Name); err == nil && len(users) == 0 {
			p.Warn("%s remains, and nothing uses it; to remove it, run: mcpraft credentials rm %s", id, id.Name)
		}
	}
	return nil
}

package apply

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// declareHiddenTools undoes the events of one change to the hidden tools. An event omits the rules that a new
// rule displaces, so the old list is the result of replaying all earlier events. Later rules for other tools remain.
func (p *applier) declareHiddenTools(change []record.ChangeRow) error {
	k, _ := objects.KindNamed(p.h.AllKinds, record.KindHiddenTools)
	v := &inverse{Kind: k.Name, of: k, event: &change[0]}
	now, err := k.Get(p.Base, "")
	if err != nil {
		return err
	}
	if err := p.checkUnowned(v, now); err != nil {
		return err
	}
	before, after, latest, err := p.replayHiding(v.event.Number)
	if err != nil {
		return err
	}
	undone, later := difference(before, after), difference(after, latest)
	displaces := slices.ContainsFunc(without(after, before), func(r record.HidingRule) bool { return !r.Shown && strings.Contains(r.Of, "*") })
	if !sameSpec(k.FromEvent(&record.HiddenTools{Rules: latest}), now) || displaces && !p.logIsWhole() {
		return fault.New(fault.Conflict, "the audit log lacks some of the earlier rules for hidden tools").
			WithHint("run mcpraft tools hide or mcpraft tools unhide; to see the current rules, run: mcpraft export --kind %s", k.Name)
	}
	for _, r := range undone {
		of, _ := record.ParsePattern(r.Of) // stored rules are valid
		if slices.ContainsFunc(later, func(r record.HidingRule) bool { other, _ := record.ParsePattern(r.Of); return of.Meets(other) }) {
			return changedAgain(record.ObjectID{Kind: "the rule for", Name: r.Of}, v.event)
		}
	}
	v.before = k.FromEvent(&record.HiddenTools{Rules: append(without(before, later), without(latest, after)...)})
	p.declare(v, now)
	return nil
}

// replayHiding returns the rules before and after the command whose first event has the given number, and
// after the latest command.
func (p *applier) replayHiding(number uint64) (before, after, latest []record.HidingRule, err error) {
	log, err := p.Base.ChangeLog(0)
	if err != nil {
		return nil, nil, nil, err
	}
	events, _, err := p.h.Names.Audit.StoredChanges(p.Ctx, p.Base, audit.Filter{Action: adminapi.OpHideTools.String()})
	events = slices.DeleteFunc(events, func(e record.ChangeRow) bool { // a restore has discarded them, or they are newer than the plan
		_, err := p.Base.Change(0, e.Number)
		return e.Number >= log.First && err != nil
	})
	for len(events) > 0 {
		n := 1
		for n < len(events) && events[n].Revision == events[0].Revision {
			n++
		}
		next := replayCommand(latest, events[:n])
		if events[0].Number == number {
			before, after = latest, next
		}
		latest, events = next, events[n:]
	}
	return before, after, latest, err
}

// replayCommand returns rules after the events of one command. A plan replaces the list, and has an event for
// each rule that it removes, adds or moves. Other commands append rules.
func replayCommand(rules []record.HidingRule, events []record.ChangeRow) []record.HidingRule {
	var removed, added []record.HidingRule
	for i := range events {
		before, after, _ := fsm.Changed(&events[i])
		if r, ok := before.(*record.HidingRule); ok {
			removed = append(removed, *r)
		} else if r, ok := after.(*record.HidingRule); ok {
			added = append(added, *r)
		}
	}
	if events[0].Origin.Plan == "" && len(removed) == 0 {
		hidden := record.HiddenTools{Rules: rules}
		_ = hidden.Add(added...) // they were accepted
		return hidden.Rules
	}
	for i, r := range rules {
		if !slices.Contains(removed, r) && !slices.Contains(added, r) {
			added = slices.Insert(added, min(i, len(added)), r)
		}
	}
	return added
}

// logIsWhole reports whether no change event has expired or was erased.
func (p *applier) logIsWhole() bool {
	for range p.Base.Erasures(0) {
		return false
	}
	_, err := p.h.Names.Audit.Row(p.Ctx, p.Base, auditstore.ID(auditstore.Changes, 1))
	return err == nil
}

// without returns the rules of x that y lacks.
func without(x, y []record.HidingRule) []record.HidingRule {
	return slices.DeleteFunc(slices.Clone(x), func(r record.HidingRule) bool { return slices.Contains(y, r) })
}

// difference returns the rules that only one of x and y has.
func difference(x, y []record.HidingRule) []record.HidingRule {
	return append(without(x, y), without(y, x)...)
}

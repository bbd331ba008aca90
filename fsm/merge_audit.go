package fsm

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// mergeAudit preserves the settings that record more requests, and those that record less about users.
func mergeAudit(m *merging, own, later *record.AuditSettings) {
	own, later = cmp.Or(own, new(record.AuditSettings)), cmp.Or(later, new(record.AuditSettings))
	before := *own
	usage := own.UsageMode()
	put := func() *PutAuditSettings {
		stored := cmp.Or(auditSettings.get(m.t, m.key), new(record.AuditSettings))
		return &PutAuditSettings{Settings: *own, IfRevision: stored.Revision}
	}
	if ranksHigher(later.UsageMode(), usage, record.UsageUsers, record.UsageTotals, record.UsageOff) {
		usage = later.UsageMode()
	}
	own.Calls = own.Calls || later.Calls
	own.Drop = own.Drop && later.Drop
	if own.UsageMode() != usage && m.later.version >= UsageSince {
		own.Usage = usage
	}
	if own.Calls != before.Calls || own.Drop != before.Drop || own.Usage != before.Usage {
		m.undo = EditOf(*own, before)
		m.restrict("was tightened"+changedValues(valuesOf(&before), valuesOf(own)), put())
	}
	if rules, tightened := intersectAuditRules(own.Rules, later.Rules); tightened {
		before = *own
		own.Rules = rules
		m.undo = EditOf(*own, before)
		m.restrict("has stricter rules"+changedValues(valuesOf(&before), valuesOf(own)), put())
	}
	before = *own
	own.Rules, own.MaxAge, own.MaxBytes = later.Rules, later.MaxAge, later.MaxBytes
	if change := changedValues(valuesOf(&before), valuesOf(own)); change != "" { // a change can protect users, or hide an intruder
		m.adopt = EditOf(before, *own)
		m.list(Unresolved, "has other rules or retention, which is undone"+change)
	}
	listRemainingChanges(m, &auditSettings, own, later)
}

// intersectAuditRules returns rules that are at least as strict for each request as both lists, and reports
// whether own is less strict. In each list, the first matching rule applies, or else the default rule.
func intersectAuditRules(own, later []record.AuditRule) (both []record.AuditRule, tightened bool) {
	own, later = append(slices.Clip(own), record.AuditRule{}), append(slices.Clip(later), record.AuditRule{})
	first, second := slices.Clone(later), slices.Clone(own)
	for i, a := range own {
		for j, b := range later {
			disjoint := len(a.On) > 0 && len(b.On) > 0 && !overlap(a.On, b.On)
			if disjoint || shadowed(a, own[:i], later[:j]) || shadowed(b, own[:i], later[:j]) {
				continue // no request has both rules
			}
			first[j], second[i] = tightenAuditRule(first[j], a), tightenAuditRule(second[i], b)
			tightened = tightened || !reflect.DeepEqual(a, tightenAuditRule(a, b))
		}
	}
	for _, r := range slices.Concat(first[:len(first)-1], second[:len(second)-1]) {
		if !shadowed(r, both) {
			both = append(both, r)
		}
	}
	return both, tightened
}

// shadowed reports whether one of the earlier rules is certain to match every request that r matches.
func shadowed(r record.AuditRule, earlier ...[]record.AuditRule) bool {
	covers := func(outer, inner []string) bool {
		return len(outer) == 0 || len(inner) > 0 && containsAll(outer, inner)
	}
	return slices.ContainsFunc(slices.Concat(earlier...), func(e record.AuditRule) bool { return covers(e.Subjects, r.Subjects) && covers(e.On, r.On) })
}

// tightenAuditRule returns r, changed to record every request that other records, and no more of its content.
func tightenAuditRule(r, other record.AuditRule) record.AuditRule {
	if ranksHigher(other.Level, r.Level, record.AuditNone, record.AuditCalls, record.AuditEverything) {
		r.Level = other.Level
	}
	switch {
	case ranksHigher(other.Arguments, r.Arguments, record.ArgumentsPlain, record.ArgumentsHashed, record.ArgumentNames, record.ArgumentsNone):
		r.Arguments, r.Fields = other.Arguments, nil
	case r.Arguments != other.Arguments || len(other.Fields) == 0:
	case len(r.Fields) == 0:
		r.Fields = other.Fields
	default:
		if r.Fields = slices.DeleteFunc(slices.Clone(r.Fields), func(name string) bool { return !slices.Contains(other.Fields, name) }); len(r.Fields) == 0 {
			r.Arguments, r.Fields = record.ArgumentsNone, nil
		}
	}
	if r.Before = r.Before || other.Before; other.Errors == "" {
		r.Errors = ""
	}
	return r
}

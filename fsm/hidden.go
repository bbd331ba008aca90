package fsm

import (
	"cmp"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var hiddenTools = table[record.HiddenTools]{
	key: func(scope record.Scope, _ *record.HiddenTools) []byte { return tableHiddenTools.key(scope) },
}

// HideTools hides or unhides all tools that match the patterns, overriding earlier rules.
type HideTools struct {
	Of   []string `cbor:"1,keyasint"` // tool patterns
	Show bool     `cbor:"2,keyasint,omitempty"`
}

func (*HideTools) kind() kind { return kindHideTools }

func (c *HideTools) validate() error { return record.ValidToolPatterns(c.Of) }

func (c *HideTools) apply(t *tx) Outcome {
	h := hiddenTools.get(t, tableHiddenTools.key(t.scope))
	if h == nil {
		h = new(record.HiddenTools)
	}
	rules := make([]record.HidingRule, len(c.Of))
	for i, of := range c.Of {
		rules[i] = record.HidingRule{Of: of, Shown: c.Show, By: t.actor, At: t.now}
	}
	add := h.Add
	if t.meta.ClusterVersion < PatternsSince {
		add = h.AddByOwnNames
	}
	if err := add(rules...); err != nil {
		return rejectErr(err)
	}
	h.Revision = t.revision
	if err := h.Validate(); err != nil {
		return reject(fault.Quota, "%v", err)
	}
	hiddenTools.put(t, nil, h)
	for i := range rules {
		t.auditChange(tableHiddenTools, rules[i].Of, nil, &record.HidingRule{Of: rules[i].Of, Shown: c.Show})
	}
	return accept()
}

func (*HideTools) rejections() []rejection {
	return []rejection{{fault.Quota, "the limit is reached"}}
}

// PutHiddenTools replaces all rules for hidden tools. A rule that already exists retains its author
// and time.
type PutHiddenTools struct {
	Rules      []record.HidingRule `cbor:"1,keyasint,omitempty"`
	IfRevision uint64              `cbor:"2,keyasint,omitempty"` // 0 if no rules are stored yet
}

func (*PutHiddenTools) kind() kind { return kindPutHiddenTools }

func (c *PutHiddenTools) validate() error {
	for i := range c.Rules {
		if err := record.ValidToolPatterns([]string{c.Rules[i].Of}); err != nil {
			return err
		}
	}
	return (&record.HiddenTools{Rules: c.Rules}).Validate()
}

func (c *PutHiddenTools) apply(t *tx) Outcome {
	old := cmp.Or(hiddenTools.get(t, tableHiddenTools.key(t.scope)), new(record.HiddenTools))
	if old.Revision != c.IfRevision {
		return rejectAt(old.Revision, fault.Precondition, "the hidden tools are at revision %d, not %d; reload them and try again", old.Revision, c.IfRevision)
	}
	find := func(in []record.HidingRule, r record.HidingRule) int {
		return slices.IndexFunc(in, func(other record.HidingRule) bool { return other.Of == r.Of && other.Shown == r.Shown })
	}
	now := &record.HiddenTools{Rules: c.Rules, Revision: t.revision}
	for i, r := range now.Rules {
		now.Rules[i].By, now.Rules[i].At = t.actor, t.now
		if at := find(old.Rules, r); at >= 0 {
			now.Rules[i] = old.Rules[at]
		}
	}
	if err := now.Validate(); err != nil {
		return reject(fault.Invalid, "%v", err) // the authors add to the size
	}
	hiddenTools.put(t, nil, now)
	for _, r := range old.Rules {
		if find(now.Rules, r) < 0 {
			t.auditChange(tableHiddenTools, r.Of, &record.HidingRule{Of: r.Of, Shown: r.Shown}, nil)
		}
	}
	for i, r := range now.Rules {
		if find(old.Rules, r) != i { // the order of the rules matters
			t.auditChange(tableHiddenTools, r.Of, nil, &record.HidingRule{Of: r.Of, Shown: r.Shown})
		}
	}
	return accept()
}

func (*PutHiddenTools) rejections() []rejection {
	return []rejection{{fault.Precondition, "they are at another revision"}}
}

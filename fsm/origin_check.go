package fsm

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

var originChecks = table[record.OriginCheck]{
	key: func(scope record.Scope, c *record.OriginCheck) []byte {
		return tableOriginCheck.textKey(scope, c.Alias)
	},
}

// OriginCheck returns the last check of an upstream, which can be for an earlier origin.
func (v *View) OriginCheck(scope record.Scope, alias string) (record.OriginCheck, error) {
	return viewRecord[record.OriginCheck](v, "origin check of "+quote(alias), tableOriginCheck.textKey(scope, alias))
}

// PutOriginCheck stores the result of a check. A failed check retains the findings of the last
// successful check, so an unreachable source clears no alarm.
type PutOriginCheck struct {
	Check record.OriginCheck `cbor:"1,keyasint"`
}

func (*PutOriginCheck) kind() kind { return kindPutOriginCheck }

func (c *PutOriginCheck) validate() error { return c.Check.Validate() }

func (c *PutOriginCheck) apply(t *tx) Outcome {
	check := c.Check
	if u, _ := t.upstream(check.Alias); u == nil || u.Origin == nil || u.Origin.Pinned() != check.Pinned {
		return reject(fault.Precondition, "upstream %s no longer has the origin that was checked", quote(check.Alias))
	}
	old := originChecks.get(t, originChecks.key(t.scope, &check))
	if old != nil && old.Pinned == check.Pinned && check.Error != "" {
		check.Status, check.Message, check.Latest, check.Checked = old.Status, old.Message, old.Latest, old.Checked
	}
	originChecks.put(t, old, &check)
	return accept()
}

func (*PutOriginCheck) rejections() []rejection {
	return []rejection{{fault.Precondition, "the upstream was removed, or has another origin"}}
}

func (t *tx) removeOriginCheck(alias string) {
	if old := originChecks.get(t, tableOriginCheck.textKey(t.scope, alias)); old != nil {
		originChecks.remove(t, old)
	}
}

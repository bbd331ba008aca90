package guardrail

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// Predict returns a guardrail that can block or hold c for a reason other than sensitive content, or nil. always
// is set if it does so for every call. A guardrail that blocks every call comes first. Predict runs no check.
func (s *Set) Predict(c Call) (found *Rule, always bool) {
	in := s.Inspect(c)
	if in == nil {
		return nil, false
	}
	call := condition.Request{On: c.target(), ReadOnly: c.ReadOnly, Destructive: c.Destructive, Tool: c.Tool}
	for _, r := range in.rules {
		stops := r.External() || r.Action == record.ActionBlock || r.Action == record.ActionApprove
		if !stops || r.Observe || r.in == record.InResults || r.Detects() || r.MaxSize != 0 {
			continue
		}
		when := r.when.For(c.Caller)
		varies := r.when != nil && (r.when.ReadsTaints() || len(c.Caller.Inherited) > 0 && when != nil)
		certain := !varies && !r.External() && when.MustBeTrue(call)
		if certain && r.Action == record.ActionBlock {
			return r, true
		}
		if !always && (varies || when.MayBeTrue(call)) {
			found, always = r, certain
		}
	}
	return found, always
}

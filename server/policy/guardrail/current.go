package guardrail

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// SameRules reports whether in and other apply the same revisions of the same guardrails. Both can be
// nil.
func (in *Inspection) SameRules(other *Inspection) bool {
	if in == nil || other == nil {
		return in == other
	}
	return slices.Equal(in.rules, other.rules)
}

// StillValid reports whether the request that in has passed needs no new check under now, a new
// Inspection of the same call. Both can be nil. It needs one if a guardrail applies that is new, or that
// can react to a new taint.
func (in *Inspection) StillValid(ctx context.Context, now *Inspection) bool {
	if now == nil {
		return true
	}
	for _, r := range now.rules {
		known := in != nil && slices.Contains(in.rules, r)
		if r.in == record.InResults || r.Observe || known && !r.when.ReadsTaints() {
			continue
		}
		applies, _, err := now.holds(ctx, r)
		if err != nil || applies && (!known || slices.ContainsFunc(now.taints, func(name string) bool { return !slices.Contains(in.taints, name) })) {
			return false
		}
	}
	return true
}

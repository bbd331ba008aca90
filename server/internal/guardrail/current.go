package guardrail

import (
	"context"
	"slices"
)

// SameRules reports whether in and other apply the same revisions of the same guardrails. Both can be
// nil.
func (in *Inspection) SameRules(other *Inspection) bool {
	if in == nil || other == nil {
		return in == other
	}
	return slices.Equal(in.rules, other.rules)
}

// StillValid reports whether the decision of in would not change under now, a new Inspection of the same
// call. Both can be nil. Only a new taint counts as a change of the caller.
func (in *Inspection) StillValid(ctx context.Context, now *Inspection) bool {
	if same := in.SameRules(now); !same || in == nil || in.taints == nil {
		return same
	}
	taints, err := now.callerTaints(ctx)
	return err == nil && !slices.ContainsFunc(taints, func(name string) bool { return !slices.Contains(in.taints, name) })
}

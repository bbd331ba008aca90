package guardrail

import "slices"

// SameRules reports whether in and other apply the same revisions of the same guardrails. Both can be
// nil.
func (in *Inspection) SameRules(other *Inspection) bool {
	if in == nil || other == nil {
		return in == other
	}
	return slices.Equal(in.rules, other.rules)
}

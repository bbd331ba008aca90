package guardrail

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/detect"
)

// Once returns the guardrail with the action once that DecideRequest has matched, or nil. If several
// match, it returns the guardrail with the longest window. in can be nil.
func (in *Inspection) Once() *Rule {
	if in == nil {
		return nil
	}
	return in.once
}

// MayRunOnce reports whether a guardrail with the action once is in scope. in can be nil.
func (in *Inspection) MayRunOnce() bool {
	return in != nil && slices.ContainsFunc(in.rules, enforcesOnce)
}

// HasOnce reports whether a guardrail of s has the action once.
func (s *Set) HasOnce() bool { return slices.ContainsFunc(s.rules, enforcesOnce) }

func enforcesOnce(r *Rule) bool { return r.Action == record.ActionOnce && !r.Observe }

// AddRepeat records that r has recognized the call as a repeat.
func (h *History) AddRepeat(r *Rule) {
	r.counters.decisions.WithLabelValues(adminapi.DecisionRepeat).Inc()
	h.mu.Lock()
	h.decisions = slices.DeleteFunc(h.decisions, func(d adminapi.GuardrailDecision) bool { return d.Guardrail == r.Name && d.Action == record.ActionOnce })
	h.mu.Unlock()
	h.Add(adminapi.GuardrailDecision{Guardrail: r.Name, Action: adminapi.DecisionRepeat, In: record.InArguments})
}

// CredentialsIn returns the upstream's credentials that the JSON text contains. The detector needs them
// to check the text after a credential has been replaced.
func (h *History) CredentialsIn(text []byte) (found []string) {
	for _, secret := range h.knownCredentials() {
		detector, _ := detect.New([]string{detect.Credentials}, nil) // the name is valid
		s := scanner{scan: detector.Scan(secret)}
		if _, err := s.run(text, inData); err != nil || s.counts != nil {
			found = append(found, secret)
		}
	}
	return found
}

package guardrail

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Limits on the History of one call.
const (
	maxDecisions   = 32
	maxCredentials = 256
)

// A History holds what the inspections of one call have in common. The zero value is empty. It is safe
// for concurrent use.
type History struct {
	mu          sync.Mutex
	decisions   []adminapi.GuardrailDecision
	credentials []string // a token can be refreshed before the call ends
	matched     []*Rule  // by the request, which is inspected before each send

	response atomic.Pointer[Inspection] // of the latest response
}

// Add records decisions, and sums the counts of equal decisions.
func (h *History) Add(decisions ...adminapi.GuardrailDecision) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, d := range decisions {
		i := slices.IndexFunc(h.decisions, func(known adminapi.GuardrailDecision) bool { known.Count = d.Count; return known == d })
		if i >= 0 {
			h.decisions[i].Count += d.Count
		} else if len(h.decisions) < maxDecisions {
			h.decisions = append(h.decisions, d)
		}
	}
}

// Decisions returns what the guardrails have done so far.
func (h *History) Decisions() []adminapi.GuardrailDecision {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.decisions)
}

// Reset discards the decisions.
func (h *History) Reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.decisions = nil
}

// firstMatch reports whether r has not matched the call's request before, and records that it has.
func (h *History) firstMatch(r *Rule) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.Contains(h.matched, r) {
		return false
	}
	h.matched = append(h.matched, r)
	return true
}

// AddCredentials makes the detector credentials recognize the given secrets for the rest of the call.
func (h *History) AddCredentials(list []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, secret := range list {
		if !slices.Contains(h.credentials, secret) {
			h.credentials = append(h.credentials, secret)
		}
	}
	h.credentials = h.credentials[max(0, len(h.credentials)-maxCredentials):]
}

// LatestCredentials returns the newest credentials that fit in limit bytes, one per line.
func (h *History) LatestCredentials(limit int) (lines string) {
	for _, secret := range slices.Backward(h.knownCredentials()) {
		if len(lines)+len(secret) < limit {
			lines = secret + "\n" + lines
		}
	}
	return lines
}

func (h *History) knownCredentials() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clip(h.credentials)
}

package cli

import "github.com/mcpraft/mcpraft/server/adminapi"

// GuardrailAction returns the action of d, as "would ACTION" if the guardrail only observes.
func GuardrailAction(d adminapi.GuardrailDecision) string {
	return TextIf(d.Observed && d.Action != "error", "would ") + d.Action
}

// GuardrailDecisions writes a table of what guardrails did with one call.
func (p *Page) GuardrailDecisions(list []adminapi.GuardrailDecision) {
	p.Table([]string{"GUARDRAIL", "ACTION", "IN", "DETECTOR", "COUNT"}, Map(list, func(d adminapi.GuardrailDecision) []string {
		return []string{d.Guardrail, GuardrailAction(d), d.In, d.Detector, NumberIf(d.Count)}
	}))
}

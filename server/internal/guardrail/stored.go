package guardrail

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/server/internal/condition"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// ForStored limits in to a stored message, which passed the guardrails at some time after since. A
// guardrail runs again if it has changed since then, or if it sets or reads taints.
func (in *Inspection) ForStored(since record.LogTime) {
	in.rules = slices.DeleteFunc(in.rules, func(r *Rule) bool { return r.updated < since && r.Taint == "" && !r.when.ReadsTaints() })
}

// AssumeChanged is for a call that was sent elsewhere, so that only the client's arguments are known. It
// marks the arguments that a guardrail may have changed as unknown.
func (in *Inspection) AssumeChanged(ctx context.Context) {
	c := &in.call
	c.Unknown = slices.Clip(c.Unknown)
	for _, r := range in.rules {
		if r.stage != stageChange || r.in == record.InResults || r.Observe {
			continue
		}
		if !r.when.ReadsTaints() { // the taints of that time are unknown
			if applied, _, _ := in.holds(ctx, r); !applied {
				continue
			}
		}
		if r.detectors == nil {
			c.Unknown = []string{condition.AllArguments}
			return
		}
		for argument := range strictjson.Members(c.Arguments) {
			s := scanner{scan: r.detectors.Scan(c.History.knownCredentials()...)}
			if _, err := s.run(argument.Value, inData); err != nil || s.counts != nil {
				name, _ := mcp.Text(argument.Name)
				c.Unknown = append(c.Unknown, name)
			}
		}
	}
}

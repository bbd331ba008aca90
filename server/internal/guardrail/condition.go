package guardrail

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/internal/condition"
)

// holds evaluates the condition of r. A condition that fails, or lacks a variable, is true.
func (in *Inspection) holds(ctx context.Context, r *Rule) (bool, error) {
	c := &in.call
	if r.when == nil || c.Caller == nil {
		return true, nil
	}
	var taints []string
	if r.when.ReadsTaints() {
		var err error
		if taints, err = in.callerTaints(ctx); err != nil {
			return false, err
		}
	}
	when := r.when.For(c.Caller, taints...)
	if c.What == "" {
		return !when.AlwaysFalse(), nil
	}
	on := record.Pattern{What: c.What, Server: c.Server, Name: c.Item}
	if c.What == record.PatternServer { // could run any tool
		on.What = record.PatternTool
	}
	yes, err := when.Eval(condition.Request{On: on, ReadOnly: c.ReadOnly, Destructive: c.Destructive, Args: c.Arguments, Unknown: c.Unknown, Remote: c.Remote})
	if err != nil && in.trial != nil { // elsewhere, the error could reveal an argument
		in.explain(r, fmt.Errorf("the condition counts as true, because it cannot be evaluated: %w", err))
	}
	return yes || err != nil, nil
}

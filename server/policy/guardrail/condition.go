package guardrail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// holds evaluates the condition of r. A condition that lacks a variable is true. So is a condition that
// fails, for the returned reason, because a caller could otherwise skip r by making it fail.
func (in *Inspection) holds(ctx context.Context, r *Rule) (yes bool, failed *condition.Error, err error) {
	c := &in.call
	if r.when == nil || c.Caller == nil {
		return true, nil, nil
	}
	var taints []string
	if r.when.ReadsTaints() {
		if taints, err = in.callerTaints(ctx); err != nil {
			return false, nil, err
		}
	}
	yes, failed = in.holdsFor(c.Caller, r, taints)
	if yes || len(c.Caller.Inherited) == 0 || !r.when.Reads("caller.user", "caller.issuer", "caller.groups", "caller.client", "caller.scopes") {
		return yes, failed, nil
	}
	// A caller is exempt only with all of the user's groups. A token is exempt only if its creators are too,
	// except those who are allowed to write the exemption. Only the first entry of a person can grant that.
	for i := range c.Caller.Inherited {
		from := &c.Caller.Inherited[i]
		if from.Principal == c.Caller.Principal {
			member := *c.Caller
			member.Groups, member.GroupsUnknown = from.Groups, from.GroupsUnknown
			yes, failed = in.holdsFor(&member, r, taints)
		}
		isCreator := from.Principal != c.Caller.Principal || slices.Contains(c.Caller.Creators, from.Principal)
		granted := slices.IndexFunc(c.Caller.Inherited, func(e exchange.Caller) bool { return e.Principal == from.Principal })
		if !yes && isCreator && !in.g.isAdmin(&c.Caller.Inherited[granted]) {
			yes, failed = in.holdsFor(from, r, taints)
		}
		if yes {
			in.inherited, in.inheritedFrom = r, from
			break
		}
	}
	return yes, failed, nil
}

func (in *Inspection) holdsFor(caller *exchange.Caller, r *Rule, taints []string) (yes bool, failed *condition.Error) {
	c, when := &in.call, r.when.For(caller, taints...)
	if c.What == "" {
		return !when.AlwaysFalse(), nil
	}
	on := record.Pattern{What: c.What, Server: c.Server, Name: c.Item}
	if c.What == record.PatternServer { // could run any tool
		on.What = record.PatternTool
	}
	yes, err := when.Eval(condition.Request{
		On: on, ReadOnly: c.ReadOnly, Destructive: c.Destructive, Args: c.Arguments, Tool: c.Tool, Unknown: c.Unknown, Remote: c.Remote,
		Decoded: cmp.Or(in.shared, &in.decoded),
	})
	if err == nil {
		return yes, nil
	}
	if in.trial != nil { // elsewhere, the error could reveal an argument
		in.explain(r, fmt.Errorf("the condition counts as true, because it cannot be evaluated: %w", err))
	}
	failed, _ = errors.AsType[*condition.Error](err)
	return true, cmp.Or(failed, &condition.Error{Reason: "the condition is invalid"})
}

// withFailedCondition returns the finding f of r for a message on which the condition of r has failed.
// An action that delivers the message, or that follows from a check of its content, is retained.
func withFailedCondition(f finding, r *Rule, failed *condition.Error) finding {
	f.conditionFailed, f.assumed = true, !r.Detects() && r.MaxSize == 0 && !r.External()
	switch {
	case f.action == record.ActionApprove && failed.Mistyped, // the client can correct the call, so it needs no person
		f.action == record.ActionBlock && f.assumed:
		return finding{action: record.ActionBlock, reason: failed.Reason, conditionFailed: true, assumed: true}
	case f.action == record.ActionBlock:
		f.reason = strings.TrimPrefix(f.reason+"; "+failed.Reason, "; ")
	}
	return f
}

// withDoubt adds to the reason for a block why r applies to a caller that it does not certainly name. It also
// returns the exchange.Caller.Advice.
func (in *Inspection) withDoubt(r *Rule, reason string) (_, advice string) {
	c := in.call.Caller
	if c == nil {
		return reason, ""
	}
	doubt, advice := c.Doubt(r.who...), c.Advice(c.Restricted(r.who...))
	if from := in.inheritedFrom; in.inherited == r {
		if advice = cmp.Or(advice, c.Advice(from)); from.Principal == c.Principal {
			doubt = cmp.Or(doubt, c.UserDoubt(from))
		}
		doubt = cmp.Or(doubt, "the rule's condition applies to a creator of the API token")
	}
	if !strings.Contains(reason, doubt) {
		reason = strings.TrimPrefix(reason+"; "+doubt, "; ")
	}
	return reason, advice
}

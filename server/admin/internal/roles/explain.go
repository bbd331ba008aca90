package roles

import (
	"cmp"
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
)

func (h *Handlers) explain(ctx context.Context, c *operation.Call, r *adminapi.ExplainRequest) (e adminapi.Explanation, info adminapi.Info, err error) {
	q, info, err := h.parsePermissionQuery(ctx, c, r.ReadOptions, r.Permission, r.On, r.Args, r.As != nil)
	if err != nil {
		return e, info, err
	}
	id, err := q.identify(r.As)
	if err != nil {
		return e, info, err
	}
	e = h.explainRoles(q, id)
	var v adminapi.Verdict
	if q.act.Operation == "" && q.Servers[q.act.On.Server] { // otherwise the item's state is unknown
		var guardrails *guardrail.Set
		if guardrails, err = h.Guardrails.Now(ctx); err == nil {
			v, err = h.verdict(q, id, guardrails)
		}
	} else if q.mcp && q.act.On.What == record.PatternServer && q.act.On.One() {
		if v, err = q.Outage(q.act.On.Name); err == nil && v.State == "" && q.asked == record.MayCallTools && (r.As != nil || c.Inspects(q.act.On)) {
			v, err = h.summarize(ctx, q, id, &e)
		}
	}
	if v.State != "" {
		e.Verdict = &v
	}
	return e, info, err
}

// explainRoles explains whether the access rules allow the action of q.
func (h *Handlers) explainRoles(q *permissionQuery, id *identity) adminapi.Explanation {
	c, who, caller, directory := q.Call, id.who, id.caller, id.denial
	if directory.On = q.act.On.String(); directory.Why != "" {
		return directory
	}
	e := q.policy.Explain(&caller, q.act)
	by := e.By
	hidden := func(subject string) bool { return id.other && subject != who && lookup.HidesAddress(c, subject) }
	if e.By != nil && hidden(e.By.Subject) {
		e.By = nil
	}
	if e.Block != nil && hidden(e.Block.Subject) {
		return adminapi.Explanation{Who: who, On: q.act.On.String(), Why: q.Short(who) + " is blocked", Mode: q.policy.Settings.Mode.String()}
	}
	if e.Nearest != "" && !q.policy.Settings.Disclose && !c.CanSeeRole(e.Nearest) {
		e.Nearest = q.policy.Nearest(q.act, c.CanSeeRole)
	}
	answer := adminapi.Explanation{
		Allowed: e.OK, Who: who, On: q.act.On.String(), Role: cmp.Or(e.Role, e.Nearest), Pattern: e.Pattern, Scopes: e.Scopes, Mode: q.policy.Settings.Mode.String(),
		Provisioning: directory.Provisioning,
	}
	if e.By != nil {
		g := showGrant(q.Resolver, e.By)
		answer.Grant = &g
	}
	answer.Why = q.describe(who, &caller, &e) + q.assumption(&e)
	e.By = by                                           // a suggestion retains the terms of a hidden grant, too
	if q.act.On.What == "" && e.Why != access.Blocked { // adminapi.Resource.Own
		return adminapi.Explanation{Allowed: true, Who: who, Why: "any caller with a valid token is allowed to do this", Mode: answer.Mode}
	}
	if role := q.policy.Of(&caller).MaySome(q.act); q.anywhere && !e.OK && role != "" && e.Why != access.Blocked {
		answer.Allowed, answer.Role, answer.Grant, answer.Pattern = true, role, nil, ""
		answer.Why = fmt.Sprintf("the role %s, held by %s, allows %s on part of %s", role, q.Short(who), q.asked, q.act.On)
	}
	if h.isAdminOnly(q.asked) && e.Why != access.Blocked && !q.policy.Of(&caller).Lasting().Unrestricted() {
		why := fmt.Sprintf("%s cannot be delegated, and %s is not a permanent administrator of the whole cluster", q.asked, q.Short(who))
		return adminapi.Explanation{Who: who, On: answer.On, Role: record.RoleAdmin, Why: why, Mode: answer.Mode}
	}
	answer.Warning = id.warning
	if q.rejected != "" { // no role and no mode changes that
		return adminapi.Explanation{Who: who, On: answer.On, Why: q.rejected, Mode: answer.Mode}
	}
	if !answer.Allowed {
		if doubt := q.policy.Doubt(&caller, q.act); doubt != "" {
			answer.Why += "; " + doubt
		}
		if answer.Next = q.next(who, &caller, &e); e.OfUser {
			answer.Next = q.nextForUser(who, caller, &e)
		}
		if q.mcp && q.policy.Settings.Mode != record.AccessEnforce && len(caller.Roles) == 0 && e.Why != access.Blocked {
			answer.Why += fmt.Sprintf("; the request is allowed anyway, because the mode is %s", q.policy.Settings.Mode)
		}
	}
	return answer
}

package roles

import (
	"cmp"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
)

// A prediction evaluates the dispatcher's checks for a call that is not sent. A check that fails leaves a
// verdict that is not callable.
type prediction struct {
	h          *Handlers
	q          *permissionQuery
	id         *identity
	rights     *access.Rights
	guardrails *guardrail.Set
	verdict    adminapi.Verdict
}

func (p *prediction) run(check dispatch.Check) error {
	switch check {
	case dispatch.CheckOffered:
		return p.checkOffered()
	case dispatch.CheckRoles:
		return p.checkRoles()
	case dispatch.CheckFixedArguments:
		p.checkFixedArguments()
	case dispatch.CheckAccount:
		return p.checkAccount()
	case dispatch.CheckLimits:
		p.checkLimits()
	case dispatch.CheckGuardrails:
		p.checkGuardrails()
	default:
		return check.NotImplemented()
	}
	return nil
}

// report records an obstacle. A denial replaces a remark, and the first remark stays.
func (p *prediction) report(obstacle adminapi.Verdict) {
	if p.verdict.Why == "" || !obstacle.Callable {
		obstacle.Listed = p.verdict.Listed
		p.verdict = obstacle
	}
}

// remark records an obstacle to some of the calls.
func (p *prediction) remark(why, next string) {
	p.report(adminapi.Verdict{State: adminapi.ToolConditional, Callable: true, Why: why, Next: next})
}

// block records an obstacle to all calls.
func (p *prediction) block(why, next string) {
	p.report(adminapi.Verdict{State: adminapi.ToolBlocked, Why: why, Next: next})
}

// rolesList reports whether the access rules let the caller see the item.
func (p *prediction) rolesList() bool {
	return p.rights.Mode != record.AccessEnforce || p.rights.Sees(p.q.act)
}

// checkOffered reveals only as much of an absence as the sender of the request is allowed to know.
func (p *prediction) checkOffered() (err error) {
	var absence adminapi.Verdict
	switch {
	case p.q.known:
		absence, err = p.q.Absence(p.q.act.On)
	case p.rolesList():
		absence, err = p.q.Outage(p.q.act.On.Server)
	}
	if absence.State != "" {
		p.verdict = absence
	}
	return err
}

func (p *prediction) checkRoles() error {
	q := p.q
	var roles access.Prediction
	if q.sample {
		roles.Allowed = p.rights.Mode != record.AccessEnforce || p.rights.May(q.act).OK
	} else {
		roles = p.rights.Predict(q.act)
	}
	if roles.Denied() {
		p.verdict = p.h.denied(q, p.id, p.rolesList())
		return p.addVirtualServer()
	}
	if !roles.Allowed {
		role := q.policy.ExplainHeld(&p.id.caller, q.act).Role
		p.remark("a role allows only some calls: "+cmp.Or(q.policy.When(role), "it has a condition"), "")
	}
	return nil
}

// addVirtualServer completes a denial if the roles allow the item through a virtual server.
func (p *prediction) addVirtualServer() error {
	q := p.q
	if q.rejected != "" || q.act.Via != "" || !q.known {
		return nil
	}
	via := q.throughVirtual(&p.id.caller)
	if via == "" {
		return nil
	}
	there, err := p.h.verdict(q.forTool(q.act.On, via), p.id, p.guardrails)
	if err != nil {
		return err
	}
	if there.Callable {
		p.verdict.State = adminapi.ToolVirtualOnly
	} else {
		p.verdict.Why += ", where " + there.Why
	}
	return nil
}

func (p *prediction) checkFixedArguments() {
	if p.q.sample && p.q.rejected != "" {
		p.verdict = p.h.denied(p.q, p.id, p.rolesList())
	}
}

func (p *prediction) checkAccount() error {
	account, err := p.h.accountVerdict(p.q.Resolver, &p.id.caller, p.q.act.On.Server)
	if err != nil {
		return err
	}
	if account.Why != "" {
		p.report(account)
	}
	return nil
}

func (p *prediction) checkLimits() {
	name := p.h.Limits.Forbids(&ratelimit.Call{Caller: &p.id.caller, On: p.q.act.On, Via: p.q.act.Via})
	if name != "" {
		p.block("rate limit "+name+" allows no calls", "mcpraft limits show "+shell.Operands(name))
	}
}

func (p *prediction) checkGuardrails() {
	rule, always := p.guardrails.Predict(p.q.guardrailCall(p.id))
	if rule == nil {
		return
	}
	name := "guardrail " + rule.Name
	show := "mcpraft guardrails show " + rule.Name
	switch {
	case !always:
		p.remark(name+" can block or hold a call", show)
	case rule.Action == record.ActionApprove:
		p.remark(name+" holds each call for an approval", show)
	default:
		p.block(name+" blocks every call", show)
	}
}

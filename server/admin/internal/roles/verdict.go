package roles

import (
	"cmp"
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

// verdict decides whether id can see and use the item of q, and why not. It predicts authentication and then
// dispatch.Checks, and stops at the first denial, as a real call does. test/policy compares the two. It is the
// only source of the verdicts that the CLI and the console show for a caller.
func (h *Handlers) verdict(q *permissionQuery, id *identity, guardrails *guardrail.Set) (adminapi.Verdict, error) {
	if id.denial.Why != "" || q.policy.Blocked(&id.caller) != nil {
		return h.denied(q, id, false), nil
	}
	p := prediction{h: h, q: q, id: id, guardrails: guardrails, rights: q.policy.Of(&id.caller)}
	p.verdict = adminapi.Verdict{State: adminapi.ToolAvailable, Listed: !q.appOnly, Callable: true}
	for _, check := range dispatch.Checks() {
		if err := p.run(check); err != nil {
			return adminapi.Verdict{}, err
		}
		if !p.verdict.Callable {
			return p.verdict, nil
		}
	}
	if q.appOnly {
		p.remark("it is only for the user interface of an MCP App", "")
	}
	on := q.act.On
	if s, ok := q.Snapshot.All.Slice(on.Server); ok && s.Outdated(on.What) {
		p.remark("the latest listing of upstream "+on.Server+" failed, so calls can fail too", "mcpraft upstreams show "+on.Server)
	}
	return p.verdict, nil
}

// summarize adds the verdicts on the tools of a whole server to e, which explains only the roles for its name.
// It returns a verdict if the roles allow tools of which none can be called.
func (h *Handlers) summarize(ctx context.Context, q *permissionQuery, id *identity, e *adminapi.Explanation) (obstacle adminapi.Verdict, err error) {
	guardrails, err := h.Guardrails.Now(ctx)
	if err != nil {
		return obstacle, err
	}
	via := q.act.On.Name
	view, isVirtual := q.Snapshot.Virtual(via)
	if !isVirtual {
		view, via = q.Snapshot.All, ""
	}
	tools, callable, denied := 0, 0, false
	for _, i := range view.Items(catalog.Tool) {
		if !isVirtual && i.Alias != q.act.On.Name {
			continue
		}
		v, err := h.verdict(q.forTool(record.Pattern{What: record.PatternTool, Server: i.Alias, Name: i.Name}, via), id, guardrails)
		if err != nil {
			return v, err
		}
		denied = denied || v.State == adminapi.ToolDenied || v.State == adminapi.ToolVirtualOnly
		if tools++; v.Callable {
			callable++
		} else {
			obstacle = v
		}
	}
	if callable == 0 && e.Allowed {
		return obstacle, nil
	}
	if callable > 0 && !denied && !e.Allowed && q.policy.Settings.Mode == record.AccessEnforce {
		e.Allowed, e.Role, e.Grant, e.Pattern, e.Next = true, "", nil, "", nil
		e.Why = fmt.Sprintf("the roles of %s allow each current tool of %s", q.Short(id.who), q.act.On)
	}
	if callable > 0 && callable < tools {
		e.Why += fmt.Sprintf("; %d of its %d tools can be called", callable, tools)
	}
	return adminapi.Verdict{}, nil
}

// forTool returns a copy of q for a call of a tool, whose state the caller is allowed to know.
func (q *permissionQuery) forTool(tool record.Pattern, via string) *permissionQuery {
	one := *q
	one.act, one.known, one.anywhere = &access.Act{On: tool, Via: via}, true, false
	if tool.What == record.PatternTool {
		one.describeTool()
	}
	return &one
}

// denied returns the verdict for a caller whom the access rules deny.
func (h *Handlers) denied(q *permissionQuery, id *identity, listed bool) adminapi.Verdict {
	e := h.explainRoles(q, id)
	return adminapi.Verdict{State: adminapi.ToolDenied, Listed: listed, Why: e.Why, Next: cmp.Or(e.Next...)}
}

func (q *permissionQuery) guardrailCall(id *identity) guardrail.Call {
	act := q.act
	return guardrail.Call{
		Caller: &id.caller, Remote: act.Remote, Server: act.On.Server, Via: act.Via, What: act.On.What, Item: act.On.Name,
		ReadOnly: act.ReadOnly, Destructive: act.Destructive, Tool: act.Tool, Fixed: q.fixed,
	}
}

// accountVerdict returns the zero Verdict unless c lacks a working account at an upstream.
func (h *Handlers) accountVerdict(n *lookup.Resolver, c *exchange.Caller, alias string) (v adminapi.Verdict, err error) {
	err = n.Read(func(view *fsm.View) error {
		t, err := useraccount.TargetOf(view, alias, c.Principal)
		if k := fault.Of(err); k == fault.NotFound || k == fault.Unsupported || err == nil && !n.Servers[alias] {
			return nil
		} else if err != nil {
			return err
		}
		stored, err := t.Connection(view)
		usable, personal := stored.Login != 0 && !useraccount.Unusable(&stored), t.Credential.Login.Personal
		switch v = (adminapi.Verdict{State: adminapi.ToolNeedsLogin, Callable: usable}); {
		case personal && c.Delegated:
			v.Callable, v.Why = false, useraccount.ErrDelegated(alias).Message
		case personal && c.Principal.Subject == "": // any member of a group
			v = adminapi.Verdict{State: adminapi.ToolConditional, Callable: true, Why: "each user needs an account at upstream " + alias}
		case usable && !useraccount.IsRejected(&stored):
		case personal:
			v.Why = fmt.Sprintf("the user has no working account at upstream %s, and can connect one at %s", alias, h.Connections.Link(alias))
		default:
			v.Why, v.Next = "upstream "+alias+" has no working shared account", "mcpraft upstreams login "+alias
		}
		return err
	})
	return v, err
}

// Verdicts returns a function that decides whether the caller that as describes can see and call a tool. via is a
// virtual server, or "". The result is not safe for concurrent use.
func (h *Handlers) Verdicts(ctx context.Context, c *operation.Call, o adminapi.ReadOptions, as *adminapi.Somebody) (func(tool record.Pattern, via string) (adminapi.Verdict, error), error) {
	if err := c.CheckAllowed(adminapi.OpExplain.String(), record.Pattern{What: record.PatternCluster}); err != nil {
		return nil, err
	}
	q, _, err := h.parsePermissionQuery(ctx, c, o, record.MayCallTools, "", nil, true)
	if err != nil {
		return nil, err
	}
	id, err := q.identify(as)
	if err != nil {
		return nil, err
	}
	guardrails, err := h.Guardrails.Now(ctx)
	return func(tool record.Pattern, via string) (adminapi.Verdict, error) {
		return h.verdict(q.forTool(tool, via), id, guardrails)
	}, err
}

// A Sample is a simulated call.
type Sample struct {
	guardrail.Call
	Who, Warning string           // as in adminapi.Explanation
	Rejected     string           // why an override stops the call; "" if none does
	Verdict      adminapi.Verdict // without the guardrails
}

// SampleCall returns a use of the resource on by the caller that as describes. If as is nil, that is the
// caller of c.
func (h *Handlers) SampleCall(ctx context.Context, c *operation.Call, o adminapi.ReadOptions, permission, on string, args []byte, as *adminapi.Somebody) (s Sample, info adminapi.Info, err error) {
	q, info, err := h.parsePermissionQuery(ctx, c, o, permission, on, args, true)
	if err != nil {
		return s, info, err
	}
	id, err := q.identify(as)
	if err != nil {
		return s, info, err
	}
	s = Sample{Call: q.guardrailCall(id), Who: id.who, Warning: id.warning, Rejected: q.rejected}
	s.Verdict, err = h.verdict(q, id, new(guardrail.Set))
	return s, info, err
}

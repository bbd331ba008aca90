package access

import (
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// PolicyFor returns the Policy that a node would enforce for view, which can be a draft. issuers and
// listed are as in Config.
func PolicyFor(view *fsm.View, now record.LogTime, issuers map[string]string, listed record.NameLookup) (*Policy, error) {
	p, err := PolicyOf(view, now)
	if err != nil {
		return nil, err
	}
	p.listed = listed
	return p, p.implyBlocks(view, issuers)
}

// A Prediction is a decision without the request's arguments, address and time. The zero value is a
// denial.
type Prediction struct {
	Allowed bool     // for every such request
	Rules   []string // otherwise, a key for each rule that allows some requests; equal keys allow the same
}

// Denied reports whether no such request is allowed.
func (p Prediction) Denied() bool { return !p.Allowed && len(p.Rules) == 0 }

// Within reports whether other certainly allows every request that p allows.
func (p Prediction) Within(other Prediction) bool {
	lacks := func(rule string) bool { return !slices.Contains(other.Rules, rule) }
	return other.Allowed || !p.Allowed && !slices.ContainsFunc(p.Rules, lacks)
}

// and returns the prediction for requests that both p and other must allow.
func (p Prediction) and(other Prediction) (both Prediction) {
	if p.Allowed {
		return other
	} else if other.Allowed {
		return p
	}
	for _, rule := range p.Rules {
		for _, second := range other.Rules {
			both.Rules = append(both.Rules, rule+" and "+second)
		}
	}
	return both
}

// Predict decides an MCP request in r's mode. If a.On is a prefix, the item is any of its kind and server.
func (r *Rights) Predict(a *Act) Prediction {
	if r.limit != nil {
		return r.predictByRoles(a).and(r.limit.Predict(a))
	}
	return r.predictByRoles(a)
}

func (r *Rights) predictByRoles(a *Act) (out Prediction) {
	if r.Mode != record.AccessEnforce {
		return Prediction{Allowed: true}
	}
	a.listed = r.listed
	for _, p := range r.at(a.itemSet()) {
		if len(p.missingScopes) > 0 || !a.On.Prefix && !(p.names(a) && p.condition.MayBeTrue(a.request())) {
			continue
		}
		rule := ""
		if a.On.Prefix && !(p.allow.all && p.on.all && p.deny.none()) {
			rule = p.allow.key() + p.on.key() + p.deny.key()
		}
		if p.condition != nil && (a.On.Prefix || !p.condition.MustBeTrue(a.request())) {
			rule += p.condition.Key()
		}
		if rule == "" {
			return Prediction{Allowed: true}
		}
		out.Rules = append(out.Rules, rule)
	}
	return out
}

func (n *names) key() string { return fmt.Sprintf("%t %q %q %q;", n.all, n.exact, n.prefixes, n.globs) }

// OfGrant returns the most that g can allow: its role on the resources of its unexpired parts, regardless
// of conditions and scopes. mcpOnly is false if the role also has permissions for the admin API.
func (p *Policy) OfGrant(g *record.Grant) (r *Rights, mcpOnly bool) {
	r = &Rights{Mode: record.AccessEnforce, listed: p.listed}
	role := p.role(g.Role)
	if role == nil {
		return r, true
	}
	for _, part := range g.Parts() {
		if !p.expired(part.Expires) {
			r.roles = append(r.roles, heldRole{role: role, on: patterns(part.On)})
		}
	}
	return r, !slices.ContainsFunc(role.Permissions, func(permission string) bool {
		return !slices.Contains(builtIn[record.RoleUser].Permissions, permission)
	})
}

package access

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A Held describes a role that a caller holds.
type Held struct {
	Role    string
	On      []string
	Grant   *record.Grant // nil for a role of an API token
	Lacking []string      // missing scopes; the role has no effect without them
}

// Held returns the roles that c holds.
func (p *Policy) Held(c *exchange.Caller) []Held {
	var list []Held
	for h, grant := range p.rolesOf(c) {
		if !p.inEffect(&h, grant) {
			continue
		}
		one := Held{Role: h.Name, Grant: grant, Lacking: h.missingScopes}
		for _, on := range h.on {
			one.On = append(one.On, on.String())
		}
		list = append(list, one)
	}
	return list
}

// Servers returns the servers that the held roles name exactly or are restricted to.
func (r *Rights) Servers() (list []string) {
	if r.limit != nil {
		list = r.limit.Servers()
	}
	for _, h := range r.roles {
		for _, p := range slices.Concat(h.allow, h.on) {
			if p.What == record.PatternServer && !p.Prefix && !slices.Contains(list, p.Name) {
				list = append(list, p.Name)
			}
		}
	}
	return list
}

// MaySome returns the name of a role that could allow the admin API operation a on at least part of
// a.On, or "" if there is no such role.
func (r *Rights) MaySome(a *Act) string {
	if r.limit != nil && r.limit.MaySome(a) == "" {
		return ""
	}
	for _, h := range r.roles {
		if h.permits(a.Operation) && len(h.missingScopes) == 0 && slices.ContainsFunc(h.allow, a.On.Meets) && (h.on == nil || slices.ContainsFunc(h.on, a.On.Meets)) {
			return h.Name
		}
	}
	return ""
}

// HasRole reports whether the named role exists.
func (p *Policy) HasRole(name string) bool { return p.role(name) != nil }

// When returns the named role's condition, or "" if the role has no condition or does not exist.
func (p *Policy) When(role string) string {
	if r := p.role(role); r != nil {
		return r.When
	}
	return ""
}

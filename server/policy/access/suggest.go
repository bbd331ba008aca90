package access

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A Suggestion is a grant on the target of a denied Act.
type Suggestion struct {
	Role   string
	NewOn  string        // if not empty, Role must first be created with the Act's permission on this resource
	Scopes []string      // the scopes that the grant requires
	For    time.Duration // the lifetime of the grant; 0 if it is permanent
}

// Suggest returns grants to subject that would allow act, the narrowest first. e explains why c is
// denied. No suggestion adds another permission, resource or endpoint, or removes a restriction of the
// role in e. A suggestion uses an existing role only if eligible accepts it.
func (p *Policy) Suggest(c *exchange.Caller, subject string, act *Act, e *Explanation, eligible func(role string) bool) (list []Suggestion) {
	if e.OK || e.Why == Blocked || e.Why == NoScope || e.Why == NotSo && p.role(e.Role).condition.ForGrant(c).MayBeTrue(act.request()) {
		return nil
	}
	terms := p.termsOf(c, e)
	if terms.Role = e.Role; e.Why == Expired && p.When(e.Role) != "" {
		return []Suggestion{terms} // only this role has the condition
	}
	for _, conditional := range []bool{true, false} {
		terms.Role = p.Nearest(act, func(name string) bool {
			h := heldRole{role: p.role(name)}
			h.condition = h.role.condition.ForGrant(c)
			return (h.When != "") == conditional && eligible(name) && h.allowsOnly(act) && h.explain(act).OK && p.canAdd(subject, name, terms)
		})
		if terms.Role != "" {
			list = append(list, terms)
		}
	}
	if terms.Role != "" {
		return list
	}
	name := strings.ReplaceAll(act.permission(), ".", "-")
	if terms.NewOn = act.On.String(); act.Via != "" { // the grant selects the item, and the role selects the endpoint
		name, terms.NewOn = name+"-via-"+act.Via, record.Pattern{What: record.PatternServer, Name: act.Via}.String()
	}
	terms.Role = name
	for n := 2; p.HasRole(terms.Role); n++ {
		terms.Role = fmt.Sprintf("%s-%d", name, n)
	}
	return append(list, terms)
}

// termsOf returns the lifetime and scopes of the grant in e. An expired grant gets its original lifetime.
func (p *Policy) termsOf(c *exchange.Caller, e *Explanation) (s Suggestion) {
	g := e.By
	if g == nil {
		return s
	}
	s.Scopes = slices.DeleteFunc(slices.Clone(g.Scopes), func(scope string) bool { return e.Why != Expired && !c.HasScope(scope) })
	if g.Expires == 0 {
		return s
	}
	if s.For = time.Until(g.Expires.Time()); e.Why == Expired {
		s.For = g.Expires.Time().Sub(g.At.Time()).Round(time.Second)
		if whole := s.For.Round(time.Minute); (whole - s.For).Abs() <= 2*time.Second { // At is slightly later than the request
			s.For = whole
		}
	}
	s.For = max(s.For.Truncate(time.Second), time.Second)
	return s
}

// allowsOnly reports whether r, on the target of a, has no other permission than that of a, and
// applies at no other endpoint.
func (r *role) allowsOnly(a *Act) bool {
	if a.Via != "" && slices.ContainsFunc(r.allow, func(p record.Pattern) bool { return p != record.Pattern{What: record.PatternServer, Name: a.Via} }) {
		return false
	}
	isItem := a.On.What == record.PatternTool || a.On.What == record.PatternPrompt || a.On.What == record.PatternResource
	return !slices.ContainsFunc(r.Permissions, func(p string) bool {
		forOtherItems := isItem && p != permissionFor(a.On.What) && slices.Contains(builtIn[record.RoleUser].Permissions, p)
		return p != a.permission() && !forOtherItems
	})
}

// canAdd reports whether the subject's current grant of role has room for s.
func (p *Policy) canAdd(subject, role string, s Suggestion) bool {
	parts := 0
	for _, g := range p.grants[subject] {
		switch {
		case g.Role != role || p.expired(g.Expires):
		case g.Expires == 0 && s.For == 0 && slices.Equal(g.Scopes, s.Scopes):
			return len(g.On) < record.MaxHeldOn
		default:
			parts++
		}
	}
	return parts < record.MaxGrantParts
}

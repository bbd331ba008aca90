package access

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An Explanation is a Verdict with its reasons. For a denial, it describes the caller's role that
// comes closest to allowing the request, if any role is relevant.
type Explanation struct {
	Verdict
	By      *record.Grant // the part of a grant that assigns Role; nil for a role of an API token
	Pattern string        // pattern of Role that matches or ("!") excludes the target, or ""
	Why     Reason        // why Role does not allow the request
	Nearest string        // narrowest role that would allow it if granted; "" if OK or none
	Block   *record.Block // set if Why is Blocked
	OfUser  bool          // the denial is that of the user to whose access an API token is limited
}

// A Reason explains why a role does not allow a request. Lower values are closer to being allowed.
type Reason uint8

const (
	Allowed   Reason = iota
	Expired          // the grant By could allow the request, but has expired
	NoScope          // the token lacks Scopes
	NotSo            // the role's condition is false or failed with Err
	TakenAway        // a "!" pattern of the role excludes the target
	Elsewhere        // the caller holds the role only on other resources
	NoRole           // none of the caller's roles is relevant
	Blocked          // the caller is blocked
)

// Explain returns the reason why c is or is not allowed to perform act, regardless of the access
// mode.
func (p *Policy) Explain(c *exchange.Caller, act *Act) Explanation {
	e := p.ExplainHeld(c, act)
	if !e.OK && e.Why != Blocked {
		e.Nearest = p.Nearest(act, func(string) bool { return true })
	}
	return e
}

// ExplainHeld is like Explain, but reads only the roles that c holds, and so omits Nearest.
func (p *Policy) ExplainHeld(c *exchange.Caller, act *Act) Explanation {
	if b := p.Blocked(c); b != nil {
		return Explanation{Why: Blocked, Block: b}
	}
	act.listed = p.listed
	e := p.explainRoles(p.rolesOf(c), act)
	if c.Limited {
		if user := p.explainRoles(p.limitOf(c), act); !user.OK && (e.OK || user.Why != NotSo) { // a condition is the milder reason
			user.OfUser = true
			return user
		}
	}
	return e
}

func (p *Policy) explainRoles(roles iter.Seq2[heldRole, *record.Grant], act *Act) Explanation {
	nearest := Explanation{Why: NoRole}
	for h, grant := range roles {
		e := h.explain(act)
		e.By = grant
		if grant != nil && p.expired(grant.Expires) {
			if e.Why > NotSo || !h.condition.MayBeTrue(act.request()) { // it never allowed act
				continue
			}
			e.OK, e.Why = false, Expired
		}
		if e.OK {
			return e
		}
		if e.Why < nearest.Why {
			nearest = e
		}
	}
	return nearest
}

func (h *heldRole) explain(a *Act) Explanation {
	e := Explanation{Role: h.Name}
	var named bool
	e.Pattern, named = h.match(a)
	switch {
	case !named && e.Pattern == "":
		return Explanation{Why: NoRole}
	case !named:
		e.Why = TakenAway
	case h.on != nil && !slices.ContainsFunc(h.on, a.within):
		e.Why = Elsewhere
	case h.counts(a, &e.Verdict):
	case e.Scopes != nil:
		e.Why = NoScope
	default:
		e.Why = NotSo
	}
	return e
}

// match returns the pattern by which r allows a, ignoring r's condition. If ok is false, pattern is
// the "!" pattern that excludes a, or "" if r does not match a at all.
func (r *role) match(a *Act) (pattern string, ok bool) {
	if !r.permits(a.permission()) {
		return "", false
	}
	i := slices.IndexFunc(r.allow, a.within)
	if i < 0 {
		return "", false
	}
	if j := slices.IndexFunc(r.deny, a.excludedBy); j >= 0 {
		return "!" + r.deny[j].String(), false
	}
	return r.allow[i].String(), true
}

// within reports whether p, used as an allow pattern, matches the target of a.
func (a *Act) within(p record.Pattern) bool {
	if a.Operation != "" {
		return a.On.Within(p)
	}
	one := part{allow: namesOf([]record.Pattern{p}, a.itemSet()), on: names{all: true}}
	return one.names(a)
}

// excludedBy reports whether p, used as a "!" pattern, excludes the target of a.
func (a *Act) excludedBy(p record.Pattern) bool {
	if a.Operation != "" {
		return a.On.Meets(p)
	}
	one := part{allow: names{all: true}, on: names{all: true}, deny: notOf([]record.Pattern{p}, a.itemSet())}
	return !one.names(a)
}

// Nearest returns the narrowest of the eligible roles that allows an Act, or "" if there is none.
// A grant of that role can be narrowed to the Act.
func (p *Policy) Nearest(act *Act, eligible func(role string) bool) string {
	var best *role
	for r := range p.candidates(act) {
		if _, ok := r.match(act); ok && eligible(r.Name) && (best == nil || cmp.Or(cmp.Compare(r.width(), best.width()), strings.Compare(r.Name, best.Name)) < 0) {
			best = r
		}
	}
	if best == nil {
		return ""
	}
	return best.Name
}

// candidates iterates over the roles that can allow act. It can repeat a role.
func (p *Policy) candidates(act *Act) iter.Seq[*role] {
	if act.Operation != "" || act.On.What != record.PatternTool {
		return p.all()
	}
	p.indexOnce.Do(func() {
		p.byServer = make(map[string][]*role)
		for r := range p.all() {
			for _, allowed := range r.allow {
				server := record.AnyServer
				if allowed.What == record.PatternServer && allowed.One() {
					server = allowed.Name
				} else if allowed.What == record.PatternTool && allowed.OneServer() {
					server = allowed.Server
				}
				if list := p.byServer[server]; len(list) == 0 || list[len(list)-1] != r {
					p.byServer[server] = append(list, r)
				}
			}
		}
	})
	return slices.Values(slices.Concat(p.byServer[record.AnyServer], p.byServer[act.On.Server], p.byServer[act.Via]))
}

// width returns a score that is higher for roles with broader permissions.
func (r *role) width() (n int) {
	if r.condition != nil {
		n += 50 // the condition could be false
	}
	for _, permission := range r.Permissions {
		switch {
		case permission == "*":
			n += 10_000
		case strings.Contains(permission, "*"):
			n += 100
		default:
			n += 2
		}
	}
	return n
}

// all iterates over the built-in and custom roles in unspecified order.
func (p *Policy) all() func(yield func(*role) bool) {
	return func(yield func(*role) bool) {
		if p.IsBuiltInApprover(record.RoleApprover) && !yield(builtInApprover) {
			return
		}
		for _, m := range []map[string]*role{builtIn, p.roles} {
			for _, r := range m {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// A Holder is a part of a grant that allows its subject to perform an Act.
type Holder struct {
	*record.Grant
	When string // the role's condition, which can vary by caller and request
}

// Who returns the grants that allow act, sorted by subject. The roles of API tokens are not
// included. A listed grant can still depend on scopes or a condition.
func (p *Policy) Who(act *Act) []Holder {
	act.listed = p.listed
	about := make(map[string]bool)
	for r := range p.all() {
		_, about[r.Name] = r.match(act)
	}
	var list []Holder
	for _, grants := range p.grants {
		for _, g := range grants {
			if !about[g.Role] || p.expired(g.Expires) {
				continue
			}
			if on := patterns(g.On); on == nil || slices.ContainsFunc(on, act.within) {
				list = append(list, Holder{g, p.role(g.Role).When})
			}
		}
	}
	slices.SortFunc(list, func(a, b Holder) int {
		return cmp.Or(strings.Compare(a.Subject, b.Subject), strings.Compare(a.Role, b.Role))
	})
	return list
}

// MayGrant is the permission to grant a role without holding it.
const MayGrant = "roles.grant"

// MayGive reports whether a caller with these Rights is allowed to give a role to others. The
// caller must hold the role at least as widely, without an expiry or a scope, or have a lasting
// permission to grant it. Holding a role is not enough if its condition depends on the caller,
// because the role could allow the recipient more.
func (p *Policy) MayGive(r *Rights, h record.HeldRole) bool {
	if r.limit != nil && !p.MayGive(r.limit, h) {
		return false
	}
	on := patterns(h.On)
	for i := range r.roles {
		own := &r.roles[i]
		if own.Name != h.Role || len(own.missingScopes) > 0 || own.bound || strings.Contains(own.When, "caller") {
			continue
		}
		if own.on == nil {
			return true
		}
		within := func(p record.Pattern) bool { return slices.ContainsFunc(own.on, p.Within) }
		if on != nil && !slices.ContainsFunc(on, func(p record.Pattern) bool { return !within(p) }) {
			return true
		}
	}
	mayGrant := func(name string) bool {
		return r.Lasting().May(&Act{Operation: MayGrant, On: record.Pattern{What: record.PatternRole, Name: name}}).OK
	}
	// A permission on role/approver or role/app* can have been written for narrower, stored roles.
	return mayGrant(h.Role) && (!p.IsBuiltInApprover(h.Role) || mayGrant(record.RoleAdmin))
}

// Rules returns the custom roles sorted by name, and the grants and blocks sorted by subject. The
// results share memory with p and must not be modified.
func (p *Policy) Rules() (roles []record.Role, grants []record.Grant, blocks []record.Block) {
	for _, r := range p.roles {
		roles = append(roles, r.Role)
	}
	for _, list := range p.grants {
		for i, g := range list {
			if i == 0 || list[i-1].Role != g.Role {
				grants = append(grants, *g)
				continue
			}
			whole := &grants[len(grants)-1]
			whole.Also = append(whole.Also, record.GrantPart{On: g.On, Scopes: g.Scopes, Expires: g.Expires})
		}
	}
	for _, b := range p.blocks {
		blocks = append(blocks, *b)
	}
	slices.SortFunc(roles, func(a, b record.Role) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(grants, func(a, b record.Grant) int {
		return cmp.Or(strings.Compare(a.Subject, b.Subject), strings.Compare(a.Role, b.Role))
	})
	slices.SortFunc(blocks, func(a, b record.Block) int { return strings.Compare(a.Subject, b.Subject) })
	return roles, grants, blocks
}

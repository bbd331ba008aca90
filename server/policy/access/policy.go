package access

import (
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/bytecache"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// A Policy is an immutable snapshot of all access rules. It is safe for concurrent use. The zero
// Policy has no rules.
type Policy struct {
	Settings record.AccessSettings
	Revision uint64 // revision of the whole rule set; 0 if there are no rules

	at      record.LogTime             // rules that expire at or before this time have no effect
	ends    record.LogTime             // when the next rule expires; 0 if never
	roles   map[string]*role           // custom roles only
	grants  map[string][]*record.Grant // by subject; each is one part, and the parts of a grant are adjacent
	blocks  map[string]*record.Block   // by subject
	implied impliedBlocks
	scopes  atomic.Pointer[[]string] // cached result of Scopes

	indexOnce sync.Once
	byServer  map[string][]*role // by the servers whose tools they can allow; see candidates

	known  [keyShards]shard
	shared *sharing
	listed record.NameLookup

	standings *standings // nil unless an Access maintains the Policy
}

const (
	keyShards  = 16
	shardBytes = 1 << 20 // a full shard is cleared
)

// A shard caches Rights by caller.
type shard struct {
	mu      sync.RWMutex
	rights  map[exchange.CallerKey]*Rights
	charged map[*Rights]bool // a shared value counts once
	bytes   int
}

// A role is a compiled record.Role.
type role struct {
	record.Role
	allow, deny []record.Pattern
	condition   *condition.Condition // nil if unconditional
}

func newRole(r record.Role) *role {
	out := &role{Role: r, condition: condition.New(r.When)}
	for _, text := range r.Resources {
		text, not := strings.CutPrefix(text, "!")
		p, err := record.ParseResource(text)
		switch {
		case err != nil && not: // unknown exclusion from a newer release: allow nothing
			return &role{Role: r}
		case err != nil:
		case not:
			out.deny = append(out.deny, p)
		default:
			out.allow = append(out.allow, p)
		}
	}
	return out
}

// permitsMCP reports whether the role exists and has a permission for tools, prompts or resources.
func (r *role) permitsMCP() bool {
	return r != nil && slices.ContainsFunc(r.Permissions, func(p string) bool {
		return record.Permits(p, record.MayCallTools) || record.Permits(p, record.MayGetPrompts) || record.Permits(p, record.MayReadResources)
	})
}

// builtIn holds the roles that exist in every cluster.
var builtIn = func() map[string]*role {
	m := make(map[string]*role)
	for _, r := range record.BuiltInRoles() {
		m[r.Name] = newRole(r)
	}
	return m
}()

var builtInApprover = newRole(record.BuiltInApprover())

// IsBuiltInApprover reports whether name refers to the built-in approver role, and not to a stored role.
func (p *Policy) IsBuiltInApprover(name string) bool {
	return name == record.RoleApprover && p.roles[name] == nil
}

func (p *Policy) role(name string) *role {
	if r := builtIn[name]; r != nil {
		return r
	}
	if p.IsBuiltInApprover(name) {
		return builtInApprover
	}
	return p.roles[name]
}

// expired reports whether a rule with the given expiry time has expired.
func (p *Policy) expired(expires record.LogTime) bool { return expires != 0 && expires <= p.at }

// Of returns the permissions of c. Callers that no rule distinguishes get the same Rights.
func (p *Policy) Of(c *exchange.Caller) *Rights {
	key := rightsKey(c)
	s := &p.known[key[0]%keyShards]
	s.mu.RLock()
	r := s.rights[key]
	s.mu.RUnlock()
	if r != nil {
		return r
	}
	r = p.shared.same(p.rightsOf(c))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rights == nil || s.bytes >= bytecache.Scale(shardBytes) {
		s.rights, s.charged, s.bytes = make(map[exchange.CallerKey]*Rights), make(map[*Rights]bool), 0
	}
	if s.bytes += callerBytes; !s.charged[r] {
		s.charged[r] = true
		s.bytes += max(r.bytes, rightsBytes)
	}
	s.rights[key] = r
	return r
}

// modeOf returns the mode that applies to c. A token's roles are enforced in every mode.
func (p *Policy) modeOf(c *exchange.Caller) record.AccessMode {
	if c.Method != methodJWT && len(c.Roles) > 0 {
		return record.AccessEnforce
	}
	return p.Settings.Mode
}

func (p *Policy) rightsOf(c *exchange.Caller) *Rights {
	r := p.rightsFrom(p.modeOf(c), p.rolesOf(c))
	if c.Limited {
		r.limit = p.shared.same(p.rightsFrom(r.Mode, p.limitOf(c)))
	}
	return r
}

func (p *Policy) rightsFrom(mode record.AccessMode, roles iter.Seq2[heldRole, *record.Grant]) *Rights {
	r := &Rights{Mode: mode, listed: p.listed}
	for h, grant := range roles {
		if p.inEffect(&h, grant) {
			r.roles = append(r.roles, h)
		}
	}
	return r
}

// inEffect reports whether h can allow anything now: its grant has not expired, and its condition
// is not always false.
func (p *Policy) inEffect(h *heldRole, by *record.Grant) bool {
	return !h.condition.AlwaysFalse() && (by == nil || !p.expired(by.Expires))
}

// rolesOf iterates over the roles of c and the grants that assign them, including expired grants
// and conditions that are always false. The grant is nil for the roles of an API token.
func (p *Policy) rolesOf(c *exchange.Caller) iter.Seq2[heldRole, *record.Grant] {
	return func(yield func(heldRole, *record.Grant) bool) {
		subjects := p.subjectsOf(c)
		if c.Method != methodJWT {
			subjects = subjectsOfToken(c)
			for _, h := range record.TokenRoles(c.Roles, c.Admin) {
				if p.IsBuiltInApprover(h.Role) && !h.BuiltIn {
					continue
				}
				if r := p.role(h.Role); r != nil && !yield(heldRole{role: r, on: patterns(h.On), condition: r.condition.ForGrant(c)}, nil) {
					return
				}
			}
		}
		for subject := range subjects {
			for _, g := range p.grants[subject] {
				r := p.role(g.Role)
				if r == nil {
					continue
				}
				h := heldRole{role: r, on: patterns(g.On), condition: r.condition.ForGrant(c), bound: g.Expires != 0 || len(g.Scopes) > 0}
				for _, scope := range g.Scopes {
					if !c.HasScope(scope) {
						h.missingScopes = append(h.missingScopes, scope)
					}
				}
				if !yield(h, g) {
					return
				}
			}
		}
	}
}

// limitOf is like rolesOf, for the user of a limited API token. It omits grants that require a scope, because
// only the issuer can decide whether the user gets that scope.
func (p *Policy) limitOf(token *exchange.Caller) iter.Seq2[heldRole, *record.Grant] {
	return func(yield func(heldRole, *record.Grant) bool) {
		for h, grant := range p.rolesOf(token.TokenUser()) {
			if len(h.missingScopes) == 0 && !yield(h, grant) {
				return
			}
		}
		if p.modeOf(token) != p.Settings.Mode { // the token's roles are enforced, but the mode gives its user all of MCP
			yield(heldRole{role: builtIn[record.RoleUser], bound: true}, nil)
		}
	}
}

// methodJWT equals auth.MethodJWT.
const methodJWT = "jwt"

// subjectsOf iterates over the grant subjects that match a JWT caller. Of the caller's groups that
// have grants, only the first exchange.MaxGroups are included.
func (p *Policy) subjectsOf(c *exchange.Caller) iter.Seq[string] {
	return func(yield func(string) bool) {
		counted := 0
		for s := range c.Subjects() {
			subject := s.String()
			if s.Kind == record.SubjectGroup {
				if len(p.grants[subject]) == 0 {
					continue
				}
				counted++
			}
			if counted > exchange.MaxGroups || !yield(subject) {
				return
			}
		}
	}
}

// StoredBlock is like Blocked, but ignores the SCIM directory.
func (p *Policy) StoredBlock(c *exchange.Caller) *record.Block {
	if len(p.blocks) == 0 {
		return nil
	}
	if b := p.blockOfUser(c); b != nil {
		return b
	}
	for _, creator := range c.Creators { // also if c is not bound
		if b := p.blockOf(record.UserOf(creator)); b != nil {
			return b
		}
	}
	for i := range c.Inherited {
		if b := p.blockOfUser(&c.Inherited[i]); b != nil {
			return b
		}
	}
	if c.ClientID == "" {
		return nil
	}
	return p.blockOf(c.Client())
}

// blockOfUser looks up the IDs and addresses of c that a restriction matches.
func (p *Policy) blockOfUser(c *exchange.Caller) *record.Block {
	if b := p.blockOf(record.UserOf(c.Principal)); b != nil {
		return b
	}
	for _, id := range c.FormerIDs {
		if b := p.blockOf(record.Subject{Kind: record.SubjectUser, Issuer: c.Principal.Issuer, Name: id}); b != nil {
			return b
		}
	}
	for _, addresses := range [...][]record.Hash{c.Addresses, c.Unverified} {
		for _, address := range addresses {
			if b := p.implied.addresses[address]; b != nil && !p.expired(b.Until) {
				return b
			}
		}
	}
	return nil
}

// Doubt returns the unknown fact because of which c is blocked, or lacks a grant for act. It returns ""
// if there is none.
func (p *Policy) Doubt(c *exchange.Caller, act *Act) string {
	if b := p.Blocked(c); b != nil {
		s, _ := record.ParseSubject(b.Subject)
		return c.Doubt(s)
	}
	if p.NeedsConfirmation(c, act) {
		return exchange.UnconfirmedGroupsDoubt
	}
	if c.Limited {
		c = c.TokenUser()
	}
	if c.Method != methodJWT || !c.GroupsUnknown && !c.OpenIssuer && len(c.Unverified) == 0 {
		return ""
	}
	for _, h := range p.Who(act) {
		if s, _ := record.ParseSubject(h.Subject); c.Doubt(s) != "" {
			return c.Doubt(s)
		}
	}
	return ""
}

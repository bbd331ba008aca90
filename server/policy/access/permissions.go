package access

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/policy/condition"
)

// Rights are a caller's permissions under a Policy. They are immutable and safe for concurrent use.
// Callers with the same rules share one pointer.
type Rights struct {
	Mode record.AccessMode // determines how MCP requests that May denies are handled

	roles  []heldRole
	limit  *Rights // if not nil, it must also allow each request: the permissions of an API token's user
	listed record.NameLookup
	shared *sharing // nil if r is not shared, and its cache is unlimited
	bytes  int      // see size; 0 if r is not shared

	lastSplit atomic.Pointer[split]
	itemSets  atomic.Pointer[map[itemSet][]part] // copy-on-write cache

	mu          sync.Mutex // guards the fields below and stores to itemSets
	newItemSets map[itemSet][]part
	missed      int // lookups that missed itemSets since it was last replaced
}

// A heldRole is a role together with the restrictions under which a caller holds it.
type heldRole struct {
	*role
	on            []record.Pattern     // resources that the role is restricted to; nil if unrestricted
	condition     *condition.ForCaller // nil if there is no condition or it is always true for the caller
	missingScopes []string             // missing scopes; the role has no effect without them
	bound         bool                 // the grant expires or requires scopes
}

// patterns parses the On patterns of a grant or record.HeldRole. It returns nil if on is empty,
// which means unrestricted. A pattern that does not parse matches nothing.
func patterns(on []string) []record.Pattern {
	if len(on) == 0 {
		return nil
	}
	list := make([]record.Pattern, 0, len(on))
	for _, text := range on {
		if p, err := record.ParseResource(text); err == nil {
			list = append(list, p)
		}
	}
	return list
}

// rules returns a key that is equal for Rights that allow the same requests through the same roles.
func (r *Rights) rules() string {
	var list []string
	for _, h := range r.roles {
		text := fmt.Sprintf("%s %d %t %q %q", h.Name, h.Revision, h.bound, h.missingScopes, h.on)
		if h.condition != nil {
			text += h.condition.Key()
		}
		list = append(list, text)
	}
	if r.limit != nil {
		list = append(list, "within "+r.limit.rules())
	}
	slices.Sort(list)
	return fmt.Sprintf("%v %q", r.Mode, slices.Compact(list))
}

// An Act describes a request to authorize.
type Act struct {
	// Operation is the admin API operation. It is empty for MCP requests, where On determines the
	// required permission.
	Operation string

	On  record.Pattern // the target: a single item, by its name at the upstream
	Via string         // virtual server that the client uses; "" if none

	// ListedAs, if not empty, is the name of a tool at /mcp. It replaces the name in the current catalog.
	ListedAs string

	Facts // inputs to role conditions

	Role string // set by Judge to the role that allowed the request; "" if none was needed

	listed record.NameLookup // set by the Policy that evaluates the Act
}

// permission returns the permission that a requires.
func (a *Act) permission() string {
	if a.Operation != "" {
		return a.Operation
	}
	return permissionFor(a.On.What)
}

func (a *Act) itemSet() itemSet { return itemSet{a.On.What, a.On.Server, a.Via} }

func (a *Act) request() condition.Request {
	return condition.Request{Admin: a.Operation != "", On: a.On, ReadOnly: a.ReadOnly, Destructive: a.Destructive, Args: a.Args, Tool: a.Tool, Remote: a.Remote, Unknown: a.Abridged, Decoded: a.Decoded}
}

// CheckCondition returns an error if text is not a valid role condition. The empty string means no
// condition and is valid.
func CheckCondition(text string) error { return condition.Check(text, false) }

// Facts are the request attributes that conditions can use in addition to the caller.
type Facts struct {
	ReadOnly, Destructive bool   // the tool's annotations
	Args                  []byte // arguments of a tool or prompt, as a JSON object
	Tool                  []byte // the tool's definition, whose inputSchema declares their types; nil if unknown
	Remote                string // client IP address

	Decoded *condition.Decoded // see condition.Request

	// Abridged names the arguments of an admitted call that Args does not have in full. A condition that
	// depends on them allows the call to continue.
	Abridged []string
}

// A Verdict is the result of an authorization check.
type Verdict struct {
	OK     bool
	Role   string   // role that allowed the request, or would have but for Scopes or Err
	Scopes []string // missing scopes with which Role would allow the request
	Err    error    // error from Role's condition, in which case the role allows nothing
}

// Reason returns the part of Err that can be shown to a client that sees the item, or "". It names
// arguments, but quotes no value.
func (v *Verdict) Reason() string {
	if e, ok := errors.AsType[*condition.Error](v.Err); ok {
		return e.Reason
	}
	return ""
}

// An itemSet identifies the items of one kind on one server, as reached through an optional virtual
// server.
type itemSet struct {
	kind        record.PatternKind
	server, via string
}

// A part holds the patterns of one held role, compiled for one item set.
type part struct {
	*heldRole
	allow, on, deny names
}

// at returns the parts that apply to p, computing and caching them if necessary.
func (r *Rights) at(p itemSet) []part {
	if known := r.itemSets.Load(); known != nil {
		if parts, ok := (*known)[p]; ok {
			return parts
		}
	}
	r.mu.Lock()
	parts, ok := r.newItemSets[p]
	if !ok {
		if parts = r.partsOf(p); len(parts) == 0 { // common and cheap to compute, so not cached
			r.mu.Unlock()
			return nil
		}
		if r.newItemSets == nil {
			r.newItemSets = make(map[itemSet][]part)
		}
		r.newItemSets[p] = parts
	}
	r.publish()
	r.mu.Unlock()
	if !ok && r.shared != nil {
		r.shared.budget.charge(r, parts)
	}
	return parts
}

// evictItemSets empties the cache of compiled patterns, which is keyed by item set.
func (r *Rights) evictItemSets() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.itemSets.Store(nil)
	r.newItemSets, r.missed = nil, 0
}

// lookupsPerCopy is how many locked lookups pay for copying one cache entry. A list looks up each
// entry once per item, so a lower value copies the map many times during a single list.
const lookupsPerCopy = 32

// publish makes new cache entries available without a lock, once enough lookups have needed the
// lock.
func (r *Rights) publish() {
	var known map[itemSet][]part
	if old := r.itemSets.Load(); old != nil {
		known = *old
	}
	if r.missed++; r.missed <= lookupsPerCopy*len(known) {
		return
	}
	r.missed = 0
	next := make(map[itemSet][]part, len(known)+len(r.newItemSets))
	maps.Copy(next, known)
	maps.Copy(next, r.newItemSets)
	r.newItemSets = nil
	r.itemSets.Store(&next)
}

func (r *Rights) partsOf(at itemSet) []part {
	var parts []part
	for i := range r.roles {
		h := &r.roles[i]
		p := part{heldRole: h, on: names{all: true}}
		if h.on != nil {
			p.on = namesOf(h.on, at)
		}
		if p.on.none() || !h.permits(permissionFor(at.kind)) {
			continue
		}
		if p.allow, p.deny = namesOf(h.allow, at), notOf(h.deny, at); !p.allow.none() && !p.deny.all {
			parts = append(parts, p)
		}
	}
	return parts
}

func (r *role) permits(operation string) bool {
	return slices.ContainsFunc(r.Permissions, func(p string) bool { return record.Permits(p, operation) })
}

// permissionFor returns the permission required to use items of the given kind.
func permissionFor(what record.PatternKind) string {
	switch what {
	case record.PatternTool, record.PatternServer:
		return record.MayCallTools
	case record.PatternPrompt:
		return record.MayGetPrompts
	default:
		return record.MayReadResources
	}
}

// names reports whether p matches the target of a.
func (p *part) names(a *Act) bool {
	item := a.On
	if item.What == record.PatternTool && len(p.allow.tools)+len(p.on.tools)+len(p.deny.tools) > 0 {
		lookup := a.listed
		if a.ListedAs != "" {
			lookup = func(string, string) string { return a.ListedAs }
		}
		t := lookup.Tool(item.Server, item.Name)
		return p.allow.hasTool(item.Name, t, record.Pattern.MatchTool) && p.on.hasTool(item.Name, t, record.Pattern.MatchTool) &&
			!p.deny.hasTool(item.Name, t, record.Pattern.CoversTool)
	}
	if item.What != record.PatternResource {
		return p.allow.has(item.Name) && p.on.has(item.Name) && !p.deny.has(item.Name)
	}
	disguised := record.Disguised(item.Name)
	return p.allow.allows(item.Name, disguised) && p.on.allows(item.Name, disguised) && !p.deny.excludesURI(item.Name)
}

// May returns a Verdict that reports whether a is allowed.
func (r *Rights) May(a *Act) Verdict {
	v := r.mayByRoles(a)
	if v.OK && r.limit != nil {
		if limited := r.limit.May(a); !limited.OK {
			return limited
		}
	}
	return v
}

func (r *Rights) mayByRoles(a *Act) (v Verdict) {
	if a.Operation != "" {
		return r.authorizeOperation(a)
	}
	a.listed = r.listed
	parts := r.at(a.itemSet())
	for i := range parts {
		if p := &parts[i]; p.names(a) && p.counts(a, &v) {
			return v
		}
	}
	return v
}

// counts checks h's condition and scopes, updates v, and reports whether h allows a.
func (h *heldRole) counts(a *Act, v *Verdict) bool {
	ok, err := h.condition.Eval(a.request())
	switch {
	case err != nil:
		if v.Scopes == nil && v.Err == nil {
			v.Role, v.Err = h.Name, err
		}
	case !ok:
	case len(h.missingScopes) == 0:
		*v = Verdict{OK: true, Role: h.Name}
		return true
	case v.Scopes == nil:
		*v = Verdict{Role: h.Name, Scopes: h.missingScopes}
	}
	return false
}

func (r *Rights) authorizeOperation(a *Act) (v Verdict) {
	within := func(p record.Pattern) bool { return a.On.Within(p) }
	for i := range r.roles {
		h := &r.roles[i]
		if h.permits(a.Operation) && slices.ContainsFunc(h.allow, within) && (h.on == nil || slices.ContainsFunc(h.on, within)) &&
			!slices.ContainsFunc(h.deny, a.On.Meets) && h.counts(a, &v) {
			return v
		}
	}
	return v
}

// Sees reports whether an item is visible to the client. It is visible if the client could use it
// with suitable arguments, at some time or with more scopes.
func (r *Rights) Sees(a *Act) bool {
	a.listed = r.listed
	parts := r.at(a.itemSet())
	for i := range parts {
		if p := &parts[i]; p.names(a) && p.condition.MayBeTrue(a.request()) {
			return r.limit == nil || r.limit.Sees(a)
		}
	}
	return false
}

// Reaches reports whether the client is allowed to use anything on the upstream server, including
// unlisted items. via is the virtual server that the client uses, or "". If server is empty,
// Reaches considers only the patterns that cover everything the virtual server could contain.
func (r *Rights) Reaches(server, via string) bool {
	return slices.ContainsFunc([]record.PatternKind{record.PatternTool, record.PatternPrompt, record.PatternResource}, func(what record.PatternKind) bool {
		return len(r.at(itemSet{what, server, via})) > 0 && (r.limit == nil || len(r.limit.at(itemSet{what, server, via})) > 0)
	})
}

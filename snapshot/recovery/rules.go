package recovery

import (
	"cmp"
	"errors"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// rules holds the records of a state that grant or deny access, and its erasures. The limits of
// package fsm bound its size.
type rules struct {
	version  uint32 // of the cluster
	access   record.Access
	tokens   map[string]record.Token
	roles    map[string]record.Role
	grants   map[fsm.GrantID]record.Grant
	blocks   map[string]record.Block
	erasures map[record.Hash]record.Erasure
}

// erasedUsers adds to names the users in view whose hash is a key of erasures. An erasure stores
// only that hash, so a user is known only if another record names them.
func erasedUsers(view *fsm.View, r *rules, erasures map[record.Hash]record.Erasure, names map[record.Hash]string) error {
	if len(erasures) == 0 {
		return nil
	}
	try := func(user string) {
		if _, erased := erasures[record.ErasureOf(user)]; erased {
			names[record.ErasureOf(user)] = user
		}
	}
	for id := range r.grants {
		try(id.Subject)
	}
	for subject := range r.blocks {
		try(subject)
	}
	for _, t := range r.tokens {
		try(record.UserOf(t.Principal).String())
	}
	for event, err := range view.Changes(0, 0) {
		if err != nil {
			return err
		}
		try(record.UserOf(event.Actor).String())
	}
	for s, err := range view.Sessions(0, "") {
		if err != nil {
			return err
		}
		try(record.UserOf(s.Principal).String())
	}
	return nil
}

func readRules(v *fsm.View) (*rules, error) {
	access, err := v.Access(0)
	r := &rules{
		version:  v.Meta().ClusterVersion,
		access:   access,
		tokens:   byKey(v.Tokens(0, ""), &err, func(t record.Token) string { return t.Name }),
		roles:    byKey(v.Roles(0), &err, func(r record.Role) string { return r.Name }),
		grants:   byKey(v.Grants(0), &err, func(g record.Grant) fsm.GrantID { return fsm.GrantID{Subject: g.Subject, Role: g.Role} }),
		blocks:   byKey(v.Blocks(0), &err, func(b record.Block) string { return b.Subject }),
		erasures: byKey(v.Erasures(0), &err, func(e record.Erasure) record.Hash { return e.Of }),
	}
	for subject, b := range r.blocks { // the kind cannot be derived after the block is rewritten
		offboarded, readErr := v.IsOffboarded(0, subject)
		if b.Kind = record.BlockRule; offboarded {
			b.Kind = record.BlockOffboarding
		}
		r.blocks[subject], err = b, errors.Join(err, readErr)
	}
	return r, err
}

// byKey collects records into a map, and adds a read error to failure.
func byKey[K comparable, T any](records iter.Seq2[T, error], failure *error, key func(T) K) map[K]T {
	all := make(map[K]T)
	for r, err := range records {
		if err != nil {
			*failure = errors.Join(*failure, err)
			break
		}
		all[key(r)] = r
	}
	return all
}

// restrict removes from r all access that later does not grant, and adds the blocks and erasures in
// later. It never adds access, because the changes after a point may be the reason for the restore.
// It removes a record if the remaining access is empty or cannot be expressed.
func (r *rules) restrict(later *rules) {
	own, other := &r.access.Settings, later.access.Settings
	own.Mode, own.Disclose = max(own.Mode, other.Mode), own.Disclose && other.Disclose
	if endsBefore(other.InEffect(later.version).MaxStaleness, own.InEffect(later.version).MaxStaleness) {
		own.MaxStaleness = other.InEffect(later.version).MaxStaleness
	}
	_, stored := r.roles[record.RoleApprover]
	_, storedLater := later.roles[record.RoleApprover]
	exists := func(role string) bool {
		_, ok := r.role(role)
		return ok || role == record.RoleApprover && !stored && !storedLater // the built-in role applies in both states
	}
	restrictEach(r.roles, later.roles, func(role, other record.Role) (record.Role, bool) {
		role, _ = intersectRoles(role, other)
		return role, role.Validate() == nil
	})
	restrictEach(r.grants, later.grants, func(g, other record.Grant) (record.Grant, bool) {
		parts := intersectParts(g.Parts(), other.Parts())
		if len(parts) == 0 {
			return g, false
		}
		g = record.GrantOf(parts[:min(len(parts), record.MaxGrantParts)])
		return g, exists(g.Role) && g.Validate() == nil
	})
	tokens := maps.Clone(later.tokens)
	for name, t := range tokens {
		if len(t.Creators) == 1 && !fsm.PassesRestrictions(t.Creators[0]) { // an adoption only lifts restrictions, so it is rewound
			t.Creators = r.tokens[name].Creators
			tokens[name] = t
		}
	}
	restrictEach(r.tokens, tokens, func(t, other record.Token) (record.Token, bool) {
		held := record.TokenRoles(t.Roles, t.Admin)
		left := r.intersectRoles(held, record.TokenRoles(other.Roles, other.Admin))
		left = slices.DeleteFunc(left, func(h record.HeldRole) bool { return h.Role == record.RoleApprover && !exists(h.Role) })
		if !slices.EqualFunc(held, left, sameRole) {
			t.Roles = left
		}
		if endsBefore(other.Expires, t.Expires) {
			t.Expires = other.Expires
		}
		t.Scopes = intersect(t.Scopes, other.Scopes, func(a, b string) bool { return a == b })
		return t, len(left) > 0 && t.Validate() == nil
	})
	for subject, b := range later.blocks {
		if own, ok := r.blocks[subject]; !ok || endsBefore(own.Until, b.Until) || b.Kind > own.Kind {
			r.blocks[subject] = b
		}
	}
	for of, e := range later.erasures {
		if e.At > r.erasures[of].At {
			r.erasures[of] = e
		}
	}
}

// rebase does what fsm.LaterState.Rebase does, for the rules of a later state.
func (r *rules) rebase(fork, restored *rules, touched func(kind, name string) bool) {
	if r.access.Settings == fork.access.Settings && !touched(record.KindAccess, "") {
		r.access.Settings = restored.access.Settings
	}
	fsm.RebaseRecords(r.tokens, fork.tokens, restored.tokens, func(name string) bool { return touched(record.KindToken, name) })
	fsm.RebaseRecords(r.roles, fork.roles, restored.roles, func(name string) bool { return touched(record.KindRole, name) })
	fsm.RebaseRecords(r.grants, fork.grants, restored.grants, func(id fsm.GrantID) bool {
		return touched(record.KindGrant, record.GrantName(id.Role, id.Subject))
	})
	fsm.RebaseRecords(r.blocks, fork.blocks, restored.blocks, func(subject string) bool { return touched(record.KindBlock, subject) })
}

// restrictEach replaces each record of own with its intersection with the same record in later. It
// removes a record whose versions conflict.
func restrictEach[K comparable, T any](own, later map[K]T, intersect func(own, later T) (T, bool)) {
	maps.DeleteFunc(own, func(key K, v T) bool {
		other, remains := later[key]
		if remains = remains && len(fsm.Conflicts(&v, &other)) == 0; remains {
			own[key], remains = intersect(v, other)
		}
		return !remains
	})
}

// endsBefore compares two expiry times or periods, where 0 means never.
func endsBefore[T record.LogTime | uint64](a, b T) bool { return a != 0 && (b == 0 || a < b) }

func sameRole(a, b record.HeldRole) bool { return a.Role == b.Role && slices.Equal(a.On, b.On) }

// role returns a stored or built-in role.
func (r *rules) role(name string) (record.Role, bool) {
	for _, role := range record.BuiltInRoles() {
		if role.Name == name {
			return role, true
		}
	}
	role, ok := r.roles[name]
	return role, ok
}

// includes reports whether the role outer allows everything that the role inner does.
func (r *rules) includes(outer, inner string) bool {
	a, hasInner := r.role(inner)
	b, hasOuter := r.role(outer)
	_, narrowed := intersectRoles(a, b)
	return outer == inner || hasInner && hasOuter && !narrowed
}

// intersectParts returns what the parts of both versions of a grant allow.
func intersectParts(own, later []record.Grant) (left []record.Grant) {
	for _, g := range own {
		var parts []record.Grant
		for _, other := range later {
			part, some := g, false
			part.On, some = intersectOn(g.On, other.On)
			part.Scopes = union(g.Scopes, other.Scopes, func(a, b string) bool { return a == b })
			if endsBefore(other.Expires, g.Expires) {
				part.Expires = other.Expires
			}
			if some {
				parts = append(parts, part)
			}
		}
		if slices.ContainsFunc(parts, func(part record.Grant) bool { return reflect.DeepEqual(part, g) }) {
			parts = []record.Grant{g}
		}
		left = append(left, parts...)
	}
	return left
}

// intersectRoles returns the parts of the roles in own that the roles in later allow too.
func (r *rules) intersectRoles(own, later []record.HeldRole) (left []record.HeldRole) {
	for _, h := range own {
		var parts []record.HeldRole
		for _, other := range later {
			on, some := intersectOn(h.On, other.On)
			if some && r.includes(other.Role, h.Role) {
				parts = append(parts, record.HeldRole{Role: h.Role, On: on, BuiltIn: h.BuiltIn && other.BuiltIn})
			} else if some && r.includes(h.Role, other.Role) {
				parts = append(parts, record.HeldRole{Role: other.Role, On: on})
			}
		}
		if slices.ContainsFunc(parts, func(part record.HeldRole) bool { return sameRole(part, h) }) {
			parts = []record.HeldRole{h}
		}
		left = append(left, parts...)
	}
	return left
}

// intersectRoles returns the part of role that other also allows, and reports whether it is
// narrower than role.
func intersectRoles(role, other record.Role) (_ record.Role, narrowed bool) {
	on, except := splitResources(role.Resources)
	otherOn, otherExcept := splitResources(other.Resources)
	permissions := intersect(role.Permissions, other.Permissions, func(a, b string) bool { return record.Permits(b, a) })
	leftOn, allExcept := intersect(on, otherOn, within), union(except, otherExcept, within)
	when := cmp.Or(role.When, other.When)
	if other.When != "" && other.When != when {
		when = "(" + when + ") && (" + other.When + ")"
	}
	if slices.Equal(permissions, role.Permissions) && slices.Equal(leftOn, on) && len(allExcept) == len(except) && when == role.When {
		return role, false
	}
	role.Permissions, role.Resources, role.When = permissions, leftOn, when
	for _, text := range allExcept {
		role.Resources = append(role.Resources, "!"+text)
	}
	return role, true
}

func splitResources(resources []string) (on, except []string) {
	for _, text := range resources {
		if rest, excluded := strings.CutPrefix(text, "!"); excluded {
			except = append(except, rest)
		} else {
			on = append(on, text)
		}
	}
	return on, except
}

// intersectOn intersects two lists of resources where an empty list means everything. some is false
// if no resource is in both.
func intersectOn(own, later []string) (on []string, some bool) {
	switch {
	case len(later) == 0:
		return own, true
	case len(own) == 0:
		return later, true
	}
	on = intersect(own, later, within)
	return on, len(on) > 0
}

// intersect returns the patterns of either list that lie within a pattern of the other list. It
// omits patterns that overlap only in part.
func intersect(own, later []string, within func(inner, outer string) bool) (both []string) {
	for _, a := range own {
		if slices.ContainsFunc(later, func(b string) bool { return within(a, b) }) {
			both = append(both, a)
			continue
		}
		for _, b := range later {
			if within(b, a) && !slices.Contains(both, b) {
				both = append(both, b)
			}
		}
	}
	return both
}

// union returns own, followed by the patterns of later that lie within no pattern of own.
func union(own, later []string, within func(inner, outer string) bool) []string {
	all := slices.Clip(own)
	for _, b := range later {
		if !slices.ContainsFunc(own, func(a string) bool { return within(b, a) }) {
			all = append(all, b)
		}
	}
	return all
}

// within reports whether the resource pattern outer matches everything that inner matches.
func within(inner, outer string) bool {
	if inner == outer {
		return true
	}
	a, errInner := record.ParseResource(inner)
	b, errOuter := record.ParseResource(outer)
	return errInner == nil && errOuter == nil && a.Within(b)
}

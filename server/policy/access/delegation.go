package access

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// unconditional reports whether a role is held without an expiry, a scope or a condition.
func (h *heldRole) unconditional() bool { return !h.bound && h.When == "" }

// only returns the permissions of the roles that keep selects. They apply in every access mode.
func (r *Rights) only(keep func(*heldRole) bool) *Rights {
	part := &Rights{Mode: record.AccessEnforce, listed: r.listed}
	for i := range r.roles {
		if keep(&r.roles[i]) {
			part.roles = append(part.roles, r.roles[i])
		}
	}
	if r.limit != nil {
		part.limit = r.limit.only(keep)
	}
	return part
}

// Lasting returns the permissions that do not expire and do not depend on a scope, a condition or
// the access mode.
func (r *Rights) Lasting() *Rights { return r.only((*heldRole).unconditional) }

// Backing returns the permissions that last at least as long as the permission for an operation
// of the admin API. If a lasting role allows the operation, these are the lasting permissions.
// Otherwise the other roles that allow the operation count as well.
func (r *Rights) Backing(operation *Act) *Rights {
	if lasting := r.Lasting(); lasting.May(operation).OK {
		return lasting
	}
	return r.only(func(h *heldRole) bool { return h.unconditional() || h.explain(operation).OK })
}

// Unrestricted reports whether one role allows every operation on everything.
func (r *Rights) Unrestricted() bool {
	return r.May(&Act{Operation: "*", On: record.Pattern{What: record.PatternAll}}).OK
}

// MayAll reports whether one role allows a permission on everything that a.On names. Unlike May,
// it also applies the exceptions of the role to other spellings of a resource URI.
func (r *Rights) MayAll(a *Act) bool {
	return slices.ContainsFunc(r.roles, func(h heldRole) bool {
		return h.explain(a).OK && (a.On.What != record.PatternResource || h.allowsSpelling(a.On))
	}) && (r.limit == nil || r.limit.MayAll(a))
}

func (r *role) allowsSpelling(uri record.Pattern) bool {
	if uri.One() {
		_, ok := r.match(&Act{On: uri})
		return ok
	}
	uri.Name = record.Plain(uri.Name)
	return !slices.ContainsFunc(r.deny, func(not record.Pattern) bool {
		if not.What == record.PatternResource {
			not.Name = record.Plain(not.Name)
		}
		return uri.Meets(not)
	})
}

// Might reports whether a role could allow a permission on any part of what a.On names, possibly
// with other scopes, with other arguments or at another time.
func (r *Rights) Might(a *Act) bool {
	return slices.ContainsFunc(r.roles, func(h heldRole) bool {
		return h.permits(a.Operation) && slices.ContainsFunc(h.allow, a.On.Meets) &&
			(h.on == nil || slices.ContainsFunc(h.on, a.On.Meets)) && !slices.ContainsFunc(h.deny, a.On.Within)
	}) && (r.limit == nil || r.limit.Might(a))
}

// Holds reports whether the caller has a role of that name.
func (r *Rights) Holds(role string) bool {
	return slices.ContainsFunc(r.roles, func(h heldRole) bool { return h.Name == role })
}

// Reach returns patterns that include every resource on which a role could allow an operation. With
// wholeRoles, it ignores the resources to which the roles are restricted. It always does so for a role that
// can grant itself, because another holder may have chosen those resources.
func (r *Rights) Reach(operation string, wholeRoles bool) (reach []record.Pattern) {
	for _, h := range r.roles {
		for i := 0; i < len(h.allow) && h.permits(operation); i++ {
			if wholeRoles || h.grantsItself() || h.on == nil || slices.ContainsFunc(h.on, h.allow[i].Within) {
				reach = append(reach, h.allow[i])
				continue
			}
			for _, on := range h.on {
				if on.Meets(h.allow[i]) {
					reach = append(reach, on)
				}
			}
		}
	}
	return reach
}

func (h *heldRole) grantsItself() bool {
	return h.permits("access.change") && slices.ContainsFunc(h.allow, record.Pattern{What: record.PatternRole, Name: h.Name}.Within)
}

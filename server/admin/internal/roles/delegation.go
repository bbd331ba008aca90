package roles

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/policy/access"
)

// mayGive returns an error unless the caller permanently holds the role or is permanently allowed
// to grant it.
func mayGive(c *operation.Call, policy *access.Policy, held record.HeldRole) error {
	if policy.MayGive(c.Rights, held) {
		return nil
	}
	if policy.IsBuiltInApprover(held.Role) {
		return fault.New(fault.Forbidden, "permission denied: to assign the built-in role approver, you need that role with at least the same reach, or the admin role").
			WithHint("to see your roles, run: mcpraft auth whoami")
	}
	if c.CheckAllowed(access.MayGrant, operation.RoleNamed(held.Role)) == nil {
		return operation.NotDelegableError(access.MayGrant + " on " + operation.RoleNamed(held.Role).String())
	}
	on := ""
	if len(held.On) > 0 {
		on = " on " + operation.AbbreviateList(held.On)
	}
	return fault.New(fault.Forbidden, "permission denied: to grant or revoke the role %s%s, you need that role with at least the same reach, or roles.grant on role/%s", held.Role, on, held.Role).
		WithHint("to see your roles, run: mcpraft auth whoami")
}

// mayTake returns an error unless the caller is allowed to revoke the role. Unlike mayGive, it
// accepts a temporary roles.grant.
func mayTake(c *operation.Call, policy *access.Policy, held record.HeldRole) error {
	if c.CheckAllowed(access.MayGrant, operation.RoleNamed(held.Role)) == nil {
		return nil
	}
	return mayGive(c, policy, held)
}

// mayGiveUntil returns an error if a role would outlast the caller's short-lived API token. An
// until of zero means permanently.
func mayGiveUntil(c *operation.Call, role string, until record.LogTime) error {
	if c.HasShortLivedToken() && (until == 0 || until > record.LogTimeAt(c.Caller.Expires)) {
		return operation.NotDelegableError(operation.RoleNamed(role).String())
	}
	return nil
}

// isAdminOnly reports whether a permission is denied to everyone but full administrators.
func (h *Handlers) isAdminOnly(permission string) bool {
	rt := h.Operations[permission]
	return rt != nil && rt.IsAdminOnly()
}

package roles

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// checkStaysRestricted rejects a change that gives a stored token more access by removing something.
// An empty list of roles or of resources means no restriction, so removing the last entry would widen
// the token. t is the token after the change, and given holds its roles as the request spells them.
func checkStaysRestricted(ctx context.Context, c *operation.Call, t *record.Token, given []adminapi.HeldRole) error {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	old, err := operation.Optional(view.Token(0, t.Name))
	if err != nil {
		return err
	}

	becomesAdmin := t.Admin && !old.Admin
	if len(old.Roles) > 0 && len(t.Roles) == 0 && !becomesAdmin {
		return lastRoleError(t)
	}
	for i, held := range given {
		if removesLastResource(old.Roles, held) {
			return lastResourceError(fmt.Sprintf("roles[%d].on", i), held.Role)
		}
	}
	return nil
}

// lastRoleError returns the error for a change that removes all roles of t.
func lastRoleError(t *record.Token) error {
	name := shell.Quote(t.Name)
	unrestricted := record.TokenRoles(nil, t.Admin)[0].Role
	return fault.InvalidField("roles", "keep at least one role, because a token without one is not restricted").
		WithHint("to end its access, run: mcpraft token revoke %s; to lift its restrictions, run: mcpraft token roles %s --role %s", name, name, unrestricted)
}

// removesLastResource reports whether given has an empty list of resources for a role that stored
// restricts. A role that omits the list is different, because it states that it is unrestricted.
func removesLastResource(stored []record.HeldRole, given adminapi.HeldRole) bool {
	if given.On == nil || len(given.On) > 0 {
		return false
	}
	restricted := false
	for _, held := range stored {
		if held.Role != given.Role {
			continue
		}
		if len(held.On) == 0 {
			return false
		}
		restricted = true
	}
	return restricted
}

// lastResourceError returns the error for a change that empties the resources of a role in field.
func lastResourceError(field, role string) error {
	return fault.InvalidField(field, "keep at least one resource, because the role %s without one is not restricted", role).
		WithHint("to end this access, remove the role; to allow all of its resources, omit on")
}

// checkGrantStaysRestricted rejects a grant that empties a list of resources of its stored parts.
// prefix is the position of spec in the request.
func checkGrantStaysRestricted(prefix string, stored []record.Grant, spec *adminapi.GrantSpec) error {
	var held []record.HeldRole
	for _, part := range stored {
		held = append(held, part.Held())
	}
	for i, part := range spec.Parts() {
		if removesLastResource(held, adminapi.HeldRole{Role: spec.Role, On: part.On}) {
			return lastResourceError(partField(prefix, i)+"on", spec.Role)
		}
	}
	return nil
}

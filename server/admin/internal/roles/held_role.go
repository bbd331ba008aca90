package roles

import (
	"fmt"
	"hash/crc32"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func resolveRole(n *lookup.Resolver, field string, h adminapi.HeldRole) (held record.HeldRole, err error) {
	held.Role = h.Role
	for _, text := range h.On {
		on, err := n.Pattern(field, text)
		if err != nil {
			return held, err
		}
		held.On = append(held.On, on)
	}
	return held, nil
}

func resolveRoles(n *lookup.Resolver, list []adminapi.HeldRole) (all []record.HeldRole, err error) {
	for i := range list {
		held, err := resolveRole(n, fmt.Sprintf("roles[%d].on", i), list[i])
		if err != nil {
			return nil, err
		}
		all = append(all, held)
	}
	return all, nil
}

func showRole(n *lookup.Resolver, r *record.Role) adminapi.Role {
	return adminapi.Role{
		RoleSpec: adminapi.RoleSpecOf(r), BuiltIn: record.IsBuiltIn(r.Name) || r.Name == record.RoleApprover && r.Revision == 0,
		Created: adminapi.TimeAt(r.Created), Updated: adminapi.TimeAt(r.Updated), Revision: r.Revision,
		Unknown: n.UnknownNames("", r.Resources...),
	}
}

func showGrant(n *lookup.Resolver, g *record.Grant) adminapi.Grant {
	return adminapi.Grant{
		GrantSpec: adminapi.GrantSpecOf(g), By: adminapi.Principal(g.By), At: adminapi.TimeAt(g.At), Revision: g.Revision,
		Unknown: n.UnknownNames(g.Subject, resourcesOf(g.Parts())...),
	}
}

// tokenRoles returns the effective roles of an API token.
func tokenRoles(t *record.Token) []record.HeldRole { return record.TokenRoles(t.Roles, t.Admin) }

// holderKey orders holders by subject, role and end. The hash distinguishes parts that end together.
func holderKey(h *adminapi.Holder) string {
	return fmt.Sprintf("%s %s %016x%08x", h.Subject, h.Role, int64(h.Expires), crc32.ChecksumIEEE(fmt.Append(nil, h.On, h.Scopes)))
}

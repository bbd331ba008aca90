package usage

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// adminPermissions is the reason for an object that has permissions for the admin API, which include
// those for approvals. The history has no uses of them.
const adminPermissions = "admin API permissions"

// administrators summarizes who can use the admin API before a plan.
type administrators struct {
	granted   bool            // some user has such a role
	delegates map[string]bool // the subjects with such a custom role, who can pass on their other roles
	blocked   bool            // the plan blocks an API token with such a role
}

func (s *impactSearch) isAdministrative(h record.HeldRole) bool {
	_, mcpOnly := s.before.policy.OfGrant(&record.Grant{Role: h.Role})
	return !mcpOnly
}

func (s *impactSearch) isAdministrativeToken(t *record.Token) bool {
	return !s.hasExpired(t.Expires) && slices.ContainsFunc(record.TokenRoles(t.Roles, t.Admin), s.isAdministrative)
}

func (s *impactSearch) administrators() (*administrators, error) {
	all := &administrators{delegates: make(map[string]bool)}
	for g, err := range s.before.view.Grants(0) {
		if err != nil {
			return nil, err
		}
		if !s.grantHasEnded(&g) && s.isAdministrative(g.Held()) {
			all.granted = true
			all.delegates[g.Subject] = all.delegates[g.Subject] || !record.IsBuiltIn(g.Role) && g.Role != record.RoleApprover
		}
	}
	for t, err := range s.before.view.Tokens(0, "") {
		if err != nil {
			return nil, err
		}
		if !s.isAdministrativeToken(&t) {
			continue
		}
		tokens, err := s.admit(&record.UserUsage{User: t.Principal}, record.UsageClient{Token: t.Name})
		if err != nil {
			return nil, err
		}
		all.blocked = all.blocked || tokens[0][0].rejected == "" && tokens[0][1].rejected == rejectedByBlock
	}
	return all, nil
}

// mayRemoveAdminPermissions reports whether c can take a permission for the admin API from anyone. The
// access mode cannot, because that API always enforces roles. Other kinds are never evaluated.
func (s *impactSearch) mayRemoveAdminPermissions(c *adminapi.PlannedChange, all *administrators) (bool, error) {
	narrows := c.Action == adminapi.PlanRemove || c.Action == adminapi.PlanUpdate && !onlyWidens(c)
	switch c.Kind {
	case record.KindRole: // a new role can replace the built-in role approver
		return (narrows || c.Action == adminapi.PlanCreate) && s.isAdministrative(record.HeldRole{Role: c.Name}), nil
	case record.KindGrant:
		var g adminapi.GrantSpec
		unreadable := json.Unmarshal(c.Before, &g) != nil
		inEffect := slices.ContainsFunc(g.Parts(), func(part adminapi.GrantSpec) bool { return part.Expires == 0 || part.Expires.Time().After(s.Now) })
		return narrows && inEffect && (unreadable || s.isAdministrative(record.HeldRole{Role: g.Role}) || all.delegates[g.Subject]), nil
	case record.KindToken:
		t, err := s.before.view.Token(0, c.Name)
		if fault.Of(err) == fault.NotFound {
			return false, nil
		}
		return narrows && s.isAdministrativeToken(&t), err
	case record.KindBlock: // the next JWT of any user can have a group or an address with such a role
		return c.Action != adminapi.PlanRemove && (all.granted || all.blocked), nil
	}
	return false, nil
}

// onlyWidens reports whether the update of a role, a grant or a token certainly removes no permission.
func onlyWidens(c *adminapi.PlannedChange) bool {
	before, after := membersOf(c.Before), membersOf(c.After)
	return !c.SecretChanged && !slices.ContainsFunc(changedFields(c), func(name string) bool {
		from, to := before[name], after[name]
		switch name {
		case "description":
			return false
		case "expires":
			return !isExtended(from, to)
		case "when":
			return to != nil
		case "on":
			return to != nil && (from == nil || !onlyAdds(from, to))
		case "also":
			return !onlyAdds(from, to)
		case "scopes":
			return c.Kind != record.KindGrant || !onlyAdds(to, from)
		case "permissions", "resources", "roles":
			return from == nil || !onlyAdds(from, to)
		}
		return true
	})
}

// onlyAdds reports whether a JSON list loses only exclusions, and gains no exclusion.
func onlyAdds(before, after json.RawMessage) bool {
	var from, to []json.RawMessage
	_, _ = json.Unmarshal(before, &from), json.Unmarshal(after, &to) // a missing list is empty
	lacks := func(list []json.RawMessage, exclusion bool) func(json.RawMessage) bool {
		return func(item json.RawMessage) bool {
			return bytes.HasPrefix(item, []byte(`"!`)) == exclusion && !slices.ContainsFunc(list, func(other json.RawMessage) bool { return bytes.Equal(item, other) })
		}
	}
	return !slices.ContainsFunc(from, lacks(to, false)) && !slices.ContainsFunc(to, lacks(from, true))
}

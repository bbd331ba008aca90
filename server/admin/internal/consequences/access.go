package consequences

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (c *comparison) compareAccessMode(object *change) {
	before := objects.RecordOf[record.Access](object.before).Settings.Mode
	after := objects.RecordOf[record.Access](object.after).Settings.Mode
	switch {
	case before == after:
	case after == record.AccessOpen:
		c.add(adminapi.EffectWeakened, object.ObjectID, "the access mode becomes open: every authenticated client can use every tool, except API tokens that have roles")
	case before == record.AccessEnforce:
		c.add(adminapi.EffectWeakened, object.ObjectID, "the access mode becomes observe: requests that no role allows succeed")
	case after == record.AccessEnforce:
		c.add(adminapi.EffectAccessLost, object.ObjectID, "the access mode becomes enforce: requests that no role allows are denied")
	}
}

// compareRole ignores a removed role, because the plan has then removed its holders too.
func (c *comparison) compareRole(object *change) {
	if object.after == nil || !object.readable {
		return
	}
	before := objects.RecordOf[record.Role](object.before)
	after := objects.RecordOf[record.Role](object.after)
	var lifted items
	for _, resource := range before.Resources {
		if isExclusion(resource) && !slices.Contains(after.Resources, resource) {
			lifted.addName(resource[1:])
		}
	}
	if lifted.count > 0 {
		c.addItems(adminapi.EffectWeakened, object.ObjectID, lifted, "role %s loses %s", object.Name, lifted.counted("exclusion"))
	}
	if before.When != "" && after.When == "" {
		c.add(adminapi.EffectWeakened, object.ObjectID, "role %s applies without its condition", object.Name)
	}
	var lost items
	for _, permission := range before.Permissions {
		if !slices.ContainsFunc(after.Permissions, func(other string) bool { return other == permission || record.Permits(other, permission) }) {
			lost.addName(permission)
		}
	}
	for _, resource := range before.Resources {
		if !isExclusion(resource) && !isCovered(resource, after.Resources) {
			lost.addName(resource)
		}
	}
	if lost.count > 0 {
		c.addItems(adminapi.EffectAccessLost, object.ObjectID, lost, "role %s no longer includes", object.Name)
	}
}

func (c *comparison) compareGrant(object *change) {
	before := objects.RecordOf[record.Grant](object.before)
	var retained [][]string
	if object.after != nil {
		retained = c.activeResources(objects.RecordOf[record.Grant](object.after))
	}
	var lost []string
	for _, resources := range c.activeResources(before) {
		on, loses := lostResources(resources, retained)
		if loses && len(on) == 0 {
			c.add(adminapi.EffectAccessLost, object.ObjectID, "%s loses the role %s%s", c.subjectName(before.Subject), before.Role, describeRetained(retained))
			return
		}
		lost = append(lost, on...)
	}
	if len(lost) > 0 {
		slices.Sort(lost)
		c.add(adminapi.EffectAccessLost, object.ObjectID, "%s loses the role %s%s", c.subjectName(before.Subject), before.Role, describeResources(slices.Compact(lost)))
	}
}

// activeResources returns the resources of each part of g that has not expired.
func (c *comparison) activeResources(g *record.Grant) (parts [][]string) {
	for _, part := range g.Parts() {
		if !c.Call.HasPassed(adminapi.TimeAt(part.Expires)) {
			parts = append(parts, part.On)
		}
	}
	return parts
}

// lostResources returns the resources of a held role that no retained part covers. An empty list of resources
// stands for the whole role, also in the result.
func lostResources(resources []string, retained [][]string) (lost []string, loses bool) {
	if slices.ContainsFunc(retained, func(part []string) bool { return len(part) == 0 }) {
		return nil, false
	}
	if len(resources) == 0 {
		return nil, true
	}
	remaining := slices.Concat(retained...)
	for _, resource := range resources {
		if !isExclusion(resource) && !isCovered(resource, remaining) {
			lost = append(lost, resource)
		}
	}
	return lost, len(lost) > 0
}

func isExclusion(resource string) bool { return resource != "" && resource[0] == '!' }

// isCovered reports whether one of the patterns includes all of a resource.
func isCovered(resource string, patterns []string) bool {
	inner, _ := record.ParseResource(resource) // stored resources are valid
	return slices.ContainsFunc(patterns, func(text string) bool {
		outer, err := record.ParseResource(text) // an exclusion does not parse
		return err == nil && inner.Within(outer)
	})
}

func describeResources(resources []string) string {
	if len(resources) == 0 {
		return ""
	}
	return " on " + operation.AbbreviateList(resources)
}

func describeRetained(retained [][]string) string {
	if len(retained) == 0 {
		return ""
	}
	return ", except" + describeResources(slices.Concat(retained...))
}

func (c *comparison) compareBlock(object *change) {
	before := objects.RecordOf[record.Block](object.before)
	after := objects.RecordOf[record.Block](object.after)
	switch {
	case c.Call.HasPassed(adminapi.TimeAt(before.Until)):
	case object.after == nil:
		c.add(adminapi.EffectWeakened, object.ObjectID, "the block of %s is lifted", c.subjectName(object.Name))
	case !operation.LastsUntil(after, before.Until):
		c.add(adminapi.EffectWeakened, object.ObjectID, "the block of %s ends earlier", c.subjectName(object.Name))
	}
}

// compareTokenRoles adds the roles that a token loses, and the rights of an administrator if it gains them.
func (c *comparison) compareTokenRoles(object *change, before, after *record.Token) {
	if isAdministrator(after) && !isAdministrator(before) {
		c.add(adminapi.EffectWeakened, object.ObjectID, "token %s becomes a full administrator", object.Name)
		return
	}
	if len(before.Roles) > 0 && len(after.Roles) == 0 {
		c.add(adminapi.EffectWeakened, object.ObjectID, "token %s is no longer limited to its roles", object.Name)
		return
	}
	var lost items
	for _, held := range before.Roles {
		var retained [][]string
		for _, other := range after.Roles {
			if other.Role == held.Role {
				retained = append(retained, other.On)
			}
		}
		if on, loses := lostResources(held.On, retained); loses {
			lost.addName(held.Role + describeResources(on))
		}
	}
	if lost.count > 0 {
		c.addItems(adminapi.EffectAccessLost, object.ObjectID, lost, "token %s loses %s", object.Name, lost.counted("role"))
	}
}

func isAdministrator(t *record.Token) bool {
	if len(t.Roles) == 0 {
		return t.Admin
	}
	return slices.ContainsFunc(t.Roles, func(held record.HeldRole) bool { return held.Role == record.RoleAdmin && len(held.On) == 0 })
}

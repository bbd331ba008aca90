package tools

import (
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// DependentsOf returns what the caller sees of the objects that name an upstream or a virtual server.
func (h *Handlers) DependentsOf(c *operation.Call, view *fsm.View, snapshot *catalog.Snapshot, server string) (d adminapi.Dependents, err error) {
	names := func(resource string) bool {
		p, err := record.ParseResource(resource) // an exclusion grants nothing, and does not parse
		return err == nil && (p.Server == server || p.Name == server && !p.Prefix &&
			slices.Contains([]record.PatternKind{record.PatternServer, record.PatternUpstream, record.PatternVirtual}, p.What))
	}
	for v, err := range view.Virtuals(0, "") {
		if err != nil {
			return d, err
		}
		shown, _ := snapshot.Virtual(v.Name)
		_, uses := shown.Slice(server)
		uses = uses || slices.ContainsFunc(v.Items, func(i record.VirtualItem) bool { return names(i.Of) })
		if uses && c.AllowedAny(operation.VirtualNamed(v.Name), adminapi.OpVirtuals) {
			d.Virtuals = append(d.Virtuals, v.Name)
			d.Warnings = append(d.Warnings, fmt.Sprintf("virtual server %s uses items from %s, which are excluded without that upstream", v.Name, server))
		}
	}
	kind := record.ListingKind
	for o, err := range view.Objects(0, kind, "") {
		if err != nil {
			return d, err
		}
		spec, err := o.Decode()
		if err != nil {
			return d, err
		}
		if spec.(*record.Listing).Server == server && c.CheckAllowed(kind.Plural+".list", record.Pattern{What: record.PatternKind(kind.Name), Name: o.Name}) == nil {
			d.Warnings = append(d.Warnings, fmt.Sprintf("listing %s advertises %s, and offers nothing without it", o.Name, server))
		}
	}
	var rules []string
	roles, grants, _ := c.Access.Now().Rules()
	for _, r := range roles {
		if slices.ContainsFunc(r.Resources, names) && c.CanSeeRule(operation.RoleNamed(r.Name)) {
			rules = append(rules, "role "+r.Name)
		}
	}
	for _, g := range grants {
		if slices.ContainsFunc(g.Parts(), func(p record.Grant) bool { return slices.ContainsFunc(p.On, names) }) && c.CanSeeRule(operation.RoleNamed(g.Role)) {
			rules = append(rules, "a grant of "+g.Role+" to "+(&lookup.Resolver{Names: h.Names}).Short(g.Subject))
		}
	}
	if len(rules) > 0 {
		d.Removal = []string{fmt.Sprintf("access rules still refer to %s and would apply to a new server with that name: %s", server, operation.AbbreviateList(rules))}
	}
	return d, nil
}

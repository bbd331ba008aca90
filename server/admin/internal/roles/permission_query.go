package roles

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// A permissionQuery holds the parsed arguments of a permission check.
type permissionQuery struct {
	*lookup.Resolver
	policy *access.Policy
	act    *access.Act
	mcp    bool   // the permission applies to MCP requests
	prefix string // path of the public URL

	virtuals func() map[record.Pattern][]string // caches virtualsByItem for all copies of the query

	asked    string // the permission in the request
	anywhere bool   // the request names no resource

	known    bool // the caller is allowed to know the item's definition and state
	sample   bool // the request has the arguments of a call
	appOnly  bool // see catalog.Item.AppOnly
	fixed    catalog.FixedArguments
	rejected string // why an override stops the call; "" if none does
}

// parsePermissionQuery parses a permission and the resource to check it on. others is true if the
// caller is asking about other users and is allowed to.
func (h *Handlers) parsePermissionQuery(ctx context.Context, c *operation.Call, o adminapi.ReadOptions, permission, on string, args []byte, others bool) (*permissionQuery, adminapi.Info, error) {
	policy, info, err := c.Rules(ctx, o)
	if err != nil {
		return nil, info, err
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return nil, info, err
	}
	if permission == "" {
		return nil, info, fault.New(fault.Invalid, "permission is missing").
			AtField("permission").
			WithReason(fault.ReasonMissing).
			WithHint("specify a permission, such as tools.call or upstreams.put")
	}
	if !slices.Contains(operation.Permissions(), permission) {
		if strings.Contains(permission, "*") {
			return nil, info, fault.InvalidValue("permission", "%.80q: must be a single permission, without a wildcard", permission)
		}
		return nil, info, lookup.KnownPermission(permission)
	}
	q := &permissionQuery{Resolver: n, policy: policy, act: &access.Act{Operation: operation.PermissionFor(permission)}, prefix: weburl.Prefix(h.Observer.Status().PublicURL)}
	q.virtuals = sync.OnceValue(q.virtualsByItem)
	about, visible := h.resourcesFor(permission), false
	q.mcp, q.asked, q.anywhere = slices.Contains(operation.Uses, permission), permission, on == ""
	if q.act.On = about; on != "" {
		text, err := n.Pattern("on", on)
		if err != nil {
			return nil, info, err
		}
		if q.act.On, _ = record.ParseResource(text); q.act.On.One() && n.Call.CanSeeServer(q.act.On.Server) {
			q.act.On = n.Snapshot.ByOwnNames(q.act.On)
		}
		if q.mcp && q.act.On.One() && n.Servers[q.act.On.Server] && slices.Contains(n.Virtuals, q.act.On.Server) {
			visible, err = true, q.resolveAtVirtual(others)
		} else {
			visible, err = listed(n, q.act.On)
		}
		if err != nil {
			return nil, info, err
		}
	}
	if rt := h.Operations[permission]; rt != nil && rt.Guard == operation.ClusterWide {
		q.act.On = about // the request ignores any other resource
	}
	if given := q.act.On; q.mcp && given.What != about.What && given.What != record.PatternAll && given.What != record.PatternServer {
		return nil, info, fault.New(fault.Invalid, "%s applies to %s or a whole server, not to %s", permission, about, given)
	}
	if len(args) > 0 && !(q.mcp && (q.act.On.What == record.PatternTool || q.act.On.What == record.PatternPrompt) && q.act.On.One()) {
		return nil, info, fault.New(fault.Invalid, "args requires a single tool or prompt: specify it with on")
	}
	if q.mcp && q.act.On.One() && q.act.On.What != record.PatternServer && q.act.On.What != record.PatternAll {
		q.act.Operation, q.act.Args = "", args // model a client request, so that conditions see the tool's properties
		q.known, q.sample = visible || others || c.Inspects(q.act.On), len(args) > 0
		if q.act.On.What == record.PatternTool {
			q.describeTool()
		}
	}
	return q, info, nil
}

// describeTool adds the effective definition of a tool to q, as the dispatcher does for a call. If the caller
// must not know the tool, it counts as unlisted and has no override.
func (q *permissionQuery) describeTool() {
	var tool catalog.Effective
	if s, ok := q.Snapshot.All.Slice(q.act.On.Server); ok && q.known {
		tool = s.Effective(q.act.On.Name)
		if i := s.Tool(q.act.On.Name); i != nil {
			q.act.Tool, q.appOnly = i.Raw, i.AppOnly()
		}
	}
	args, conflict := tool.Fixed.Insert(q.act.Args)
	q.act.Args, q.act.ReadOnly, q.act.Destructive, q.fixed = args, tool.Hints().ReadOnly, tool.Hints().Destructive, tool.Fixed
	if tool.Withheld != "" {
		q.rejected = "an override withholds the tool: " + tool.Withheld
	} else if conflict != nil {
		q.rejected = conflict.Message
	}
}

// resolveAtVirtual replaces an item of a virtual server with the target that a client's request for it
// has. An item that the caller cannot see is not found.
func (q *permissionQuery) resolveAtVirtual(others bool) error {
	on := q.act.On
	missing := lookup.Unknown(fmt.Sprintf("%s of %s", on.What, on.Server), on.Name, nil).WithHint("to see its items, run: mcpraft virtual show %s", on.Server)
	view, ok := q.Snapshot.Virtual(on.Server)
	if !ok {
		return missing
	}
	target, item, ok := dispatch.Resolve(view, on.What, on.Name)
	if alias, own, listed := q.Snapshot.Origin(view, on.What, on.Name); !ok && listed {
		return withAbsence(q.Resolver, record.Pattern{What: on.What, Server: alias, Name: own}, missing)
	}
	act := access.Act{On: target, Via: on.Server}
	if item != nil {
		act.ReadOnly, act.Destructive = item.ReadOnly, item.Destructive
	}
	if c := q.Call; !ok || !others && c.Rights.Mode == record.AccessEnforce && !c.Rights.Sees(&act) && !c.Inspects(target) {
		return missing
	}
	q.act.On, q.act.Via = target, on.Server
	return nil
}

// listed reports whether the caller sees a tool or prompt. It rejects an item that the caller would
// see if it existed, because a result for a misspelled name would mislead.
func listed(n *lookup.Resolver, p record.Pattern) (visible bool, err error) {
	k, ok := lookup.ItemKinds[p.What]
	if !ok || !p.One() || !n.Call.CanSeeServer(p.Server) {
		return false, nil
	}
	if !n.Servers[p.Server] {
		return false, lookup.Unknown("server", p.Server, slices.Sorted(maps.Keys(n.Servers)))
	}
	items, listed := n.VisibleItems(p, k)
	var known []string
	for _, i := range items {
		known = append(known, i.Name)
	}
	if slices.Contains(known, p.Name) {
		return true, nil
	}
	if !listed || !n.Call.Inspects(p) && !n.Call.WouldList(p, catalog.HintsOf(nil)) {
		return false, nil
	}
	missing := lookup.Unknown(fmt.Sprintf("%s of %s", p.What, p.Server), p.Name, known)
	s, _ := n.Snapshot.All.Slice(p.Server)
	quarantined := slices.ContainsFunc(s.Quarantined, func(q record.Quarantined) bool { return q.Name == p.Name })
	if s.Outdated(p.What) || quarantined {
		return false, withAbsence(n, p, missing)
	}
	return false, missing
}

// withAbsence replaces the hint for an item that was not found with the reason, if the caller is allowed to know it.
func withAbsence(n *lookup.Resolver, item record.Pattern, missing *fault.Error) error {
	v, err := n.Absence(item)
	if err != nil {
		return err
	}
	if v.Next != "" && n.Call.Inspects(item) {
		return missing.WithHint("%s; run: %s", v.Why, v.Next)
	}
	return missing
}

// resourcesFor returns the resources that a permission can apply to. The zero Pattern means that it
// concerns only the caller.
func (h *Handlers) resourcesFor(permission string) record.Pattern {
	switch permission {
	case record.MayCallTools:
		return record.Pattern{What: record.PatternTool, Server: record.AnyServer, Prefix: true}
	case record.MayGetPrompts:
		return record.Pattern{What: record.PatternPrompt, Server: record.AnyServer, Prefix: true}
	case record.MayReadResources:
		return record.Pattern{What: record.PatternResource, Server: record.AnyServer, Prefix: true}
	case access.MayGrant:
		return record.Pattern{What: record.PatternRole, Prefix: true}
	}
	if rt := h.Operations[permission]; rt != nil {
		return rt.Resources
	}
	return record.Pattern{}
}

package admin

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/access"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/catalog"
)

// The functions in this file decide which names an error, a hint or a warning can contain. They
// depend on the caller's permissions and not on what exists, so a response is the same for a name
// that does not exist and for a name that the caller is not allowed to see.

// allowedAny reports whether the caller is allowed at least one of ops on a resource.
func (c *call) allowedAny(on record.Pattern, ops ...adminapi.Op) bool {
	return slices.ContainsFunc(ops, func(op adminapi.Op) bool { return c.rights.May(c.act(op.String(), on)).OK })
}

// onItems lists the permissions that a role can grant on individual items of a server.
var onItems = slices.Concat(uses, []string{adminapi.OpTools.String(), adminapi.OpHideTools.String(), adminapi.OpPutLimit.String()})

func (c *call) canSeeServer(name string) bool {
	return c.rights.Mode != record.AccessEnforce ||
		c.allowedAny(upstreamNamed(name), adminapi.OpUpstreams, adminapi.OpUpstream, adminapi.OpPutUpstream, adminapi.OpDefinitions) ||
		c.allowedAny(virtualNamed(name), adminapi.OpVirtuals, adminapi.OpVirtual, adminapi.OpPutVirtual) ||
		slices.ContainsFunc(onItems, func(permission string) bool {
			return c.rights.Might(c.act(permission, serverNamed(name)))
		})
}

// inspects reports whether the caller sees items as an administrator does, including the items
// that are hidden or held.
func (c *call) inspects(items record.Pattern) bool {
	return c.allowedAny(items, adminapi.OpTools, adminapi.OpHideTools) ||
		c.allowedAny(upstreamsOf(items), adminapi.OpPutUpstream, adminapi.OpDefinitions)
}

// wouldList reports whether the caller's MCP client would list an item with these hints.
func (c *call) wouldList(item record.Pattern, hints catalog.Hints) bool {
	return c.rights.Mode != record.AccessEnforce ||
		c.rights.Sees(&access.Act{On: item, Facts: access.Facts{ReadOnly: hints.ReadOnly, Destructive: hints.Destructive}})
}

func (c *call) canSeeRole(name string) bool {
	return record.IsBuiltIn(name) || c.rights.Holds(name) || c.canSeeRule(roleNamed(name))
}

// canSeeRule reports whether the caller sees the grants of a role, or the block of a subject.
func (c *call) canSeeRule(on record.Pattern) bool {
	return c.allowedAny(on, adminapi.OpAccess, adminapi.OpChangeAccess)
}

func (c *call) canSeeToken(name string) bool {
	return c.allowedAny(tokenNamed(name), adminapi.OpTokens, adminapi.OpToken, adminapi.OpCreateToken)
}

// upstreamCalled returns the name of an upstream for an error message, or a placeholder if the
// caller cannot see it.
func (c *call) upstreamCalled(alias string) string {
	if c.canSeeServer(alias) {
		return "upstream " + alias
	}
	return "another upstream"
}

// visibleItems returns the items that the caller sees at the server of p. It returns false if
// that server was never listed.
func (n *nameResolver) visibleItems(p record.Pattern, kind catalog.Kind) (items []*catalog.Item, listed bool) {
	slice, ok := n.snapshot.All.Slice(p.Server)
	if !ok || !n.servers[p.Server] {
		return nil, false
	}
	for _, i := range slice.Items(kind) {
		item := record.Pattern{What: p.What, Server: p.Server, Name: i.Name}
		if n.call.inspects(item) || n.call.wouldList(item, i.Hints) && !n.snapshot.Hides(p.What, p.Server, i.Name, i.Raw) {
			items = append(items, i)
		}
	}
	return items, true
}

// item is like parsePattern, but ignores the servers that the caller cannot see.
func (n *nameResolver) item(text string) (record.Pattern, error) {
	edition := n.snapshot
	if server, _, _ := strings.Cut(text, "__"); record.ValidAlias(server) == nil && !n.call.canSeeServer(server) {
		edition = emptyEdition()
	}
	return n.api.parsePattern(n.ctx, edition, text)
}

func serverNamed(name string) record.Pattern {
	return record.Pattern{What: record.PatternServer, Name: name}
}

func upstreamNamed(alias string) record.Pattern {
	return record.Pattern{What: record.PatternUpstream, Name: alias}
}

// upstreamsOf returns the upstreams that can serve the items of a pattern.
func upstreamsOf(items record.Pattern) record.Pattern {
	name, _, wildcard := strings.Cut(items.Server, "*")
	return record.Pattern{What: record.PatternUpstream, Name: name, Prefix: wildcard}
}

func virtualNamed(name string) record.Pattern {
	return record.Pattern{What: record.PatternVirtual, Name: name}
}

func credentialNamed(name string) record.Pattern {
	return record.Pattern{What: record.PatternCredential, Name: name}
}

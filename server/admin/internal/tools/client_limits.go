package tools

import (
	"context"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// maxClientWarnings limits the warnings about the limits of clients in one response.
const maxClientWarnings = 10

// ClusterClientWarnings describes the limits of clients that any endpoint exceeds.
func (h *Handlers) ClusterClientWarnings(ctx context.Context, c *operation.Call) (warnings []string) {
	snapshot, _ := h.Names.Catalog.Current(ctx) // a stale catalog is sufficient
	if aliases := visibleUpstreams(c, snapshot.Shown.Footprint().Incompatible); len(aliases) > 0 {
		warnings = append(warnings, fmt.Sprintf("tools of %s can make a model provider reject every request of a client; for details, run: mcpraft upstreams show %s",
			operation.AbbreviateList(aliases), aliases[0]))
	}
	return append(warnings, ClientWarnings(c, snapshot, "")...)
}

// ClientWarnings describes the limits that the endpoints with an upstream exceed, or all endpoints if
// alias is empty. It omits the virtual servers that the caller is not allowed to see.
func ClientWarnings(c *operation.Call, snapshot *catalog.Snapshot, alias string) (warnings []string) {
	if _, ok := snapshot.Shown.Slice(alias); ok || alias == "" {
		warnings = endpointWarnings(c, snapshot.Shown)
	}
	for _, name := range snapshot.VirtualsFrom(alias) {
		if c.AllowedAny(operation.VirtualNamed(name), adminapi.OpVirtuals, adminapi.OpVirtual) {
			view, _ := snapshot.Virtual(name)
			warnings = append(warnings, endpointWarnings(c, view)...)
		}
		if len(warnings) > maxClientWarnings {
			return append(warnings[:maxClientWarnings], "more virtual servers exceed the limits of clients; to check a server, run: mcpraft virtual show NAME")
		}
	}
	return warnings
}

// endpointWarnings describes the limits that one endpoint exceeds. Each warning ends with "; " and a
// next step. At /mcp, only the upstreams that the caller is allowed to see count.
func endpointWarnings(c *operation.Call, view *catalog.View) (warnings []string) {
	f, path, flag := view.Footprint(), "/mcp", ""
	if view.Virtual != nil {
		path, flag = "/servers/"+view.Virtual.Name+"/mcp", " --server "+view.Virtual.Name
	}
	tools := 0
	for alias, n := range f.Tools { // order: a sum
		if view.Virtual != nil || canSeeUpstream(c, alias) {
			tools += n
		}
	}
	if tools > catalog.ClientTools {
		warnings = append(warnings, fmt.Sprintf("%s lists %d tools, but OpenAI and Copilot reject a request with more than %d tools; "+
			"to switch a client to the tool search at %[1]s/find, run: mcpraft connect CLIENT%[4]s --tools find", path, tools, catalog.ClientTools, flag))
	}
	cutAt := fmt.Sprintf("Claude Code cuts the instructions of %s at %d characters", path, catalog.ClientInstructions)
	if cut := visibleUpstreams(c, f.CutInstructions); len(cut) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s, which shortens those of %s; to give a server its own entry, run: mcpraft connect claude-code --server %s --name %[3]s",
			cutAt, operation.AbbreviateList(cut), cut[0]))
	}
	if f.OwnInstructions > catalog.ClientInstructions {
		warnings = append(warnings, fmt.Sprintf("%s, but they have %d; to shorten them, run: mcpraft virtual put %s --instructions TEXT", cutAt, f.OwnInstructions, view.Virtual.Name))
	}
	return warnings
}

func canSeeUpstream(c *operation.Call, alias string) bool {
	return c.AllowedAny(operation.UpstreamNamed(alias), adminapi.OpUpstreams, adminapi.OpUpstream)
}

func visibleUpstreams(c *operation.Call, aliases []string) []string {
	return slices.DeleteFunc(slices.Clone(aliases), func(alias string) bool { return !canSeeUpstream(c, alias) })
}

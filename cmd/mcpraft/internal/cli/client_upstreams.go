package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// ClientUpstreams returns the enabled upstreams that run in their clients, and therefore have no listing. If
// only is not empty, it ignores the other upstreams. It returns nil if the caller cannot list upstreams.
func ClientUpstreams(ctx context.Context, c *adminapi.Client, only ...string) (aliases []string) {
	page, _, _ := c.Upstreams(ctx, &adminapi.UpstreamsRequest{Limit: adminapi.MaxListLimit}) // a laptop has one page
	for _, u := range page.Items {
		if u.Transport == record.TransportClient && !u.Disabled && (len(only) == 0 || slices.Contains(only, u.Alias)) {
			aliases = append(aliases, u.Alias)
		}
	}
	return aliases
}

// NoteOmitted reports that a result omits upstreams that run in their clients, unless aliases is empty.
func (a *App) NoteOmitted(aliases []string) {
	if len(aliases) > 0 {
		a.Note("servers that run in their clients are not included: %s", strings.Join(aliases, ", "))
	}
}

// NoteLastSeen reports that a result has the tools of upstreams that run in their clients, unless aliases is empty.
func (a *App) NoteLastSeen(aliases []string) {
	if len(aliases) > 0 {
		a.Note("these servers run in their clients, so /mcp lacks them, and their tools are from the last list that the node saw: %s", strings.Join(aliases, ", "))
	}
}

// NoteUnchecked reports whether a tool pattern applies to an upstream that runs in its clients. If so, it
// prints that the node cannot check the pattern.
func (a *App) NoteUnchecked(ctx context.Context, c *adminapi.Client, pattern string) bool {
	p, err := record.ParseResource(TextIf(!strings.Contains(pattern, "/"), "tool/") + pattern)
	if err != nil || !slices.ContainsFunc(ClientUpstreams(ctx, c), p.MatchServer) {
		return false
	}
	a.Note("%s applies to a server that runs in its clients, so the node cannot check the spelling or count the tools", pattern)
	return true
}

package tools

import (
	"iter"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// LastSeenOf describes the last tool list of u, or returns nil unless u runs in its clients and has one.
func (h *Handlers) LastSeenOf(c *operation.Call, snapshot *catalog.Snapshot, u *adminapi.Upstream) *adminapi.LastSeen {
	if u.Transport != record.TransportClient {
		return nil
	}
	l, found := h.LastSeen.Get(u.Alias, u.Created.Time())
	seen := &adminapi.LastSeen{At: adminapi.TimeOf(l.At)}
	if recorded, ok := snapshot.Reviewed(u.Alias); ok {
		if waiting := recorded.Waiting(); len(waiting) > 0 {
			seen.Waiting = uint32(len(waiting))
			seen.FirstWaiting = waiting[0]
		}
		if !found { // the node has stopped before it saved the list
			seen.At = adminapi.TimeOf(recorded.Listed)
		}
	}
	if !found && seen.Waiting == 0 {
		return nil
	}
	for _, t := range l.Tools {
		if snapshot.Hidden(u.Alias, t.Name) == nil {
			seen.Tools++
		}
	}
	if c != nil && c.IsAdmin() { // the arguments can hold a secret that looks like none
		seen.Command = l.Command
	}
	return seen
}

// lastSeenTools yields the tools of u that match the filters of r. u must run in its clients.
func (h *Handlers) lastSeenTools(snapshot *catalog.Snapshot, u *record.Upstream, r *adminapi.ToolsRequest) iter.Seq2[adminapi.Tool, error] {
	const tokenBytes = 4
	l, _ := h.LastSeen.Get(u.Alias, u.Created.Time())
	return func(yield func(adminapi.Tool, error) bool) {
		for _, seen := range l.Tools {
			t := adminapi.Tool{Name: u.Alias + "__" + seen.Name, Server: u.Alias, Own: seen.Name, Title: seen.Title, Description: seen.Description}
			t.Tokens, t.Hidden = (len(seen.Name)+seen.Bytes+tokenBytes-1)/tokenBytes, hiddenBy(snapshot, u.Alias, seen.Name)
			if recorded, ok := snapshot.Reviewed(u.Alias); ok && recorded.Tool(seen.Name) != nil {
				t.Held = recorded.Holds(recorded.Tool(seen.Name))
				t.Unapproved = snapshot.AwaitsReview(recorded.Tool(seen.Name))
			}
			hidden := t.Hidden != nil || t.Held
			matches := t.Name > r.After && containsWords(t.Name, r.Query) && (r.Hidden == nil || *r.Hidden == hidden)
			if matches && !yield(t, nil) {
				return
			}
		}
	}
}

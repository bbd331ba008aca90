package people

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/users"
)

// maxNamedMatches limits the named users in the result of a search.
const maxNamedMatches = 10

func (h *Handlers) sources() users.Sources {
	return users.Sources{Issuers: h.Names.Issuers, SCIMGroups: h.SCIMGroups}
}

func (h *Handlers) searchSubjects(ctx context.Context, c *operation.Call, r *adminapi.SubjectsRequest) (none adminapi.Subjects, info adminapi.Info, err error) {
	if err := operation.CheckQuery(r.Query); err != nil {
		return none, info, err
	}
	h.Names.FlushUsers(ctx, c)
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Bounded)
	if err != nil {
		return none, info, err
	}
	defer view.Close()
	found, err := h.subjects.Find(view, h.sources(), r.Query)
	if err != nil {
		return none, info, err
	}
	shown := adminapi.Subjects{Items: []adminapi.FoundSubject{}, More: found.More, Indexing: found.Indexing}
	for _, m := range found.Matches {
		item := adminapi.FoundSubject{Subject: m.Subject.String(), Name: m.Name, Members: m.Members}
		if m.Subject.Kind == record.SubjectUser {
			u, err := h.Names.ReadUser(view, m.Subject.Principal())
			if err != nil {
				return none, info, err
			}
			item.State = u.Shown(c.Access.Now()).State
		}
		shown.Items = append(shown.Items, item)
	}

	named, err := namedUsersMatching(view, r.Query)
	if err != nil {
		return none, info, err
	}
	// The shortest names come first, so that an exact match is never omitted.
	slices.SortStableFunc(named, func(a, b fsm.NamedUser) int { return len(a.Principal.Subject) - len(b.Principal.Subject) })
	if len(named) > maxNamedMatches {
		named = named[:maxNamedMatches]
		shown.More = true
	}
	for _, match := range named {
		u, err := h.Names.ReadNamedUser(view, match)
		if err != nil {
			return none, info, err
		}
		shown.Items = append(shown.Items, adminapi.FoundSubject{Subject: record.UserOf(u.Principal).String(), State: u.Shown(c.Access.Now()).State})
	}
	return shown, info, nil
}

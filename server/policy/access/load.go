package access

import (
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// PolicyOf compiles all rules in view into a Policy. Rules that have expired by now have no effect.
func PolicyOf(view *fsm.View, now record.LogTime) (*Policy, error) {
	all, err := view.Access(0)
	if err != nil {
		return nil, err
	}
	p := &Policy{
		Settings: all.Settings, Revision: all.Revision, shared: new(sharing),
		roles: make(map[string]*role, all.Roles), grants: make(map[string][]*record.Grant, all.Grants), blocks: make(map[string]*record.Block, all.Blocks),
	}
	for r, err := range view.Roles(0) {
		if err != nil {
			return nil, err
		}
		p.roles[r.Name] = newRole(r)
	}
	for g, err := range view.Grants(0) {
		if err != nil {
			return nil, err
		}
		p.grants[g.Subject] = appendParts(p.grants[g.Subject], &g)
	}
	for b, err := range view.Blocks(0) {
		if err != nil {
			return nil, err
		}
		p.blocks[b.Subject] = &b
	}
	err = p.implyBlocks(view, nil)
	return p.from(now), err
}

// appendParts appends each part of g as a grant of its own.
func appendParts(list []*record.Grant, g *record.Grant) []*record.Grant {
	for _, part := range g.Parts() {
		list = append(list, &part)
	}
	return list
}

// from returns a copy of p that treats rules as expired as of now.
func (p *Policy) from(now record.LogTime) *Policy {
	next := &Policy{
		Settings:  p.Settings,
		Revision:  p.Revision,
		at:        now,
		roles:     p.roles,
		grants:    p.grants,
		blocks:    p.blocks,
		implied:   p.implied,
		shared:    p.shared,
		listed:    p.listed,
		standings: p.standings,
	}
	note := func(expires record.LogTime) {
		if expires > now && (next.ends == 0 || expires < next.ends) {
			next.ends = expires
		}
	}
	for _, list := range p.grants {
		for _, g := range list {
			note(g.Expires)
		}
	}
	for _, b := range p.blocks {
		note(b.Until)
	}
	return next
}

// with returns a copy of p in which only the changed rules are reloaded from view.
func (p *Policy) with(view *fsm.View, changed map[fsm.Change]struct{}, now record.LogTime) (*Policy, error) {
	all, err := view.Access(0)
	if err != nil {
		return nil, err
	}
	next := &Policy{
		Settings:  all.Settings,
		Revision:  all.Revision,
		roles:     maps.Clone(p.roles),
		grants:    maps.Clone(p.grants),
		blocks:    maps.Clone(p.blocks),
		shared:    p.shared,
		listed:    p.listed,
		standings: p.standings,
	}
	for c := range changed {
		gone := false
		switch c.Kind {
		case fsm.ChangedRole:
			r, err := view.Role(0, c.Key)
			if gone, err = isDeleted(err); err != nil {
				return nil, err
			}
			next.roles[c.Key] = newRole(r)
			if gone {
				delete(next.roles, c.Key)
			}
		case fsm.ChangedBlock:
			b, err := view.Block(0, c.Key)
			if gone, err = isDeleted(err); err != nil {
				return nil, err
			}
			next.blocks[c.Key] = &b
			if gone {
				delete(next.blocks, c.Key)
			}
		case fsm.ChangedGrant:
			subject, role, _ := strings.Cut(c.Key, "\x00")
			g, err := view.Grant(0, fsm.GrantID{Subject: subject, Role: role})
			if gone, err = isDeleted(err); err != nil {
				return nil, err
			}
			list := slices.DeleteFunc(slices.Clone(next.grants[subject]), func(g *record.Grant) bool { return g.Role == role })
			if !gone {
				list = appendParts(list, &g)
			}
			next.grants[subject] = list
			if len(list) == 0 {
				delete(next.grants, subject)
			}
		}
	}
	return next.from(now), nil
}

// isDeleted reports whether err means that a record was deleted. It returns any other error.
func isDeleted(err error) (bool, error) {
	if fault.Of(err) == fault.NotFound {
		return true, nil
	}
	return false, err
}

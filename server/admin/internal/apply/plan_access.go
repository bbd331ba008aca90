package apply

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/roles"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A storedDocument is a document with the object that it replaces, which can be nil.
type storedDocument struct {
	d   *objects.Document
	old *objects.Stored
}

// An accessChange collects the documents and removals of all kinds of access rules into one request,
// so that the checks for orphaned grants and for a remaining administrator see the final rules.
type accessChange struct {
	adminapi.ChangeAccessRequest
	sources  map[string]*objects.Document // by position in the request, such as grants[2]
	written  []storedDocument
	removals int
}

// planAccess plans the access mode, roles, grants and blocks.
func (p *applier) planAccess(kinds []*objects.Kind) error {
	change := accessChange{
		sources: make(map[string]*objects.Document),
		Force:   p.Spec.Force || p.Directory != nil && len(p.h.Names.Standing) > 0,
	}
	for _, k := range kinds {
		for _, d := range p.documentsOf(k) {
			old, differs, err := p.prepare(d)
			if err != nil {
				return d.Wrap(err)
			}
			if differs {
				change.put(p.Planner, d, old)
			}
		}
		if err := p.prune(k, func(old *objects.Stored) error { change.remove(k, old); return nil }); err != nil {
			return err
		}
	}
	if len(change.written)+change.removals == 0 {
		return nil
	}
	var response adminapi.ChangedAccess
	err := p.RunWith(adminapi.OpChangeAccess, &change.ChangeAccessRequest, func(ctx context.Context, c *operation.Call) (err error) {
		response, _, err = p.h.Roles.ChangeAccess(ctx, c, &change.ChangeAccessRequest)
		return err
	})
	if err != nil {
		return change.locate(err)
	}
	for _, note := range response.Notes {
		p.Warn("%s", note)
	}
	for _, w := range change.written {
		if err := p.compare(w.d, w.old); err != nil {
			return w.d.Wrap(err)
		}
	}
	return nil
}

func (c *accessChange) put(p *objects.Planner, d *objects.Document, old *objects.Stored) {
	switch spec := d.Value.(type) {
	case *adminapi.AccessSettings:
		c.sources["settings"] = d
		c.Settings = &adminapi.AccessSettingsChange{Mode: spec.Mode, Disclose: &spec.Disclose, MaxStaleness: &spec.MaxStaleness}
	case *adminapi.RoleDocument:
		c.sources[fmt.Sprintf("roles[%d]", len(c.Roles))] = d
		c.Roles = append(c.Roles, roles.RoleSpecOf(d))
	case *adminapi.GrantSpec:
		end := roles.EndOf(spec)
		if p.Call.HasPassed(end) && old != nil && p.Owners[d.ID()].Owner == p.Spec.Owner && !p.Call.HasPassed(roles.EndOf(new(adminapi.GrantSpecOf(objects.RecordOf[record.Grant](old))))) {
			c.remove(d.Of, old) // an operation cannot set a time in the past, and this has the same effect
			d.Changed = true
			p.Result.Changes = append(p.Result.Changes, adminapi.PlannedChange{
				Action: adminapi.PlanRemove, Kind: d.Kind, Name: d.Name, Before: old.Spec, Drift: p.Owners[d.ID()].DriftAt != 0,
			})
			return
		}
		if p.SkipExpired(d, end) {
			return
		}
		c.sources[fmt.Sprintf("grants[%d]", len(c.Grants))] = d
		c.Grants = append(c.Grants, *spec)
	case *adminapi.BlockSpec:
		if d.Inactive = p.SkipExpired(d, spec.Until) || keepsBlock(p, d.ID(), old, roles.LogTime(spec.Until)); d.Inactive {
			return
		}
		c.sources[fmt.Sprintf("blocks[%d]", len(c.Blocks))] = d
		c.Blocks = append(c.Blocks, *spec)
	}
	c.written = append(c.written, storedDocument{d, old})
}

// keepsBlock reports whether id is an owned block that a command has imposed again, until end or
// later. That is an emergency action, which an apply does not undo. The same holds for every offboarding.
func keepsBlock(p *objects.Planner, id record.ObjectID, old *objects.Stored, end record.LogTime) bool {
	if id.Kind != record.KindBlock || old == nil {
		return false
	}
	if offboarded, err := p.View.IsOffboarded(0, id.Name); offboarded || err != nil {
		p.Warn("%s", roles.StaysOffboardedWarning(id.Name))
		return true
	}
	if p.Owners[id].DriftAt == 0 || !operation.LastsUntil(objects.RecordOf[record.Block](old), end) {
		return false
	}
	p.Warn("%s stays as it is, because a command changed it; to lift it, run: mcpraft auth unblock %s --force", id, shell.Quote(id.Name))
	return true
}

func (c *accessChange) remove(k *objects.Kind, old *objects.Stored) {
	switch c.removals++; k.Name {
	case record.KindRole:
		c.Remove.Roles = append(c.Remove.Roles, old.Name)
	case record.KindGrant:
		id := roles.GrantNamed(old.Name)
		c.Remove.Grants = append(c.Remove.Grants, adminapi.RemovedGrant{Subject: id.Subject, Role: id.Role})
	case record.KindBlock:
		c.Remove.Blocks = append(c.Remove.Blocks, old.Name)
	}
}

// locate replaces the position in the request with the position of the document.
func (c *accessChange) locate(err error) error {
	e := fault.As(err)
	for position, document := range c.sources { // at most one matches
		inner, ok := fault.CutPath(e.Location(), position)
		if !ok {
			continue
		}
		bare := e.WithoutLocation()
		if inner != "" {
			bare.Message = inner + ": " + bare.Message
		}
		fields := bare.Fields()
		for i := range fields {
			fields[i].Path, _ = fault.CutPath(fields[i].Path, position)
		}
		return document.Wrap(bare.WithFields(fields...))
	}
	return objects.Prefixed("cannot change the access rules", err)
}

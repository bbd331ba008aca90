package admin

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"regexp"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// accessOps holds the permissions of all kinds of access rules.
var accessOps = adminapi.ObjectOps{Put: adminapi.OpChangeAccess, Show: adminapi.OpAccess}

func accessKind() *kind {
	return singleton(&kind{
		ops: accessOps,
		check: func(d *document) error {
			spec := d.spec.(*adminapi.AccessSettings)
			mode, err := record.ParseAccessMode(spec.Mode)
			return cmp.Or(withField("mode", err), (&record.AccessSettings{Mode: mode, MaxStaleness: uint64(spec.MaxStaleness)}).Validate())
		},
	}, (*fsm.View).Access, func(a *record.Access) (any, uint64) { return adminapi.AccessSettingsOf(&a.Settings), a.Revision })
}

func roleKind() *kind {
	return storedAs(&kind{
		ops: accessOps, pattern: roleNamed,
		check: func(d *document) error {
			_, err := roleRecord("", new(roleSpecOf(d)), offlinePattern)
			return err
		},
	},
		func(view *fsm.View, name string) (record.Role, error) { return view.Role(0, name) },
		func(view *fsm.View) iter.Seq2[record.Role, error] { return view.Roles(0) },
		func(r *record.Role) *stored {
			return newStored(r.Name, r.Revision, adminapi.RoleDocument{Description: r.Description, Permissions: r.Permissions, Resources: r.Resources, When: r.When}, r)
		})
}

func roleSpecOf(d *document) adminapi.RoleSpec {
	r := d.spec.(*adminapi.RoleDocument)
	return adminapi.RoleSpec{Name: d.Name, Permissions: r.Permissions, Resources: r.Resources, When: r.When, Description: r.Description}
}

// grantNamed is the inverse of record.GrantName.
func grantNamed(name string) (id fsm.GrantID) {
	id.Role, id.Subject, _ = strings.Cut(name, record.GrantName("", ""))
	return id
}

func grantKind() *kind {
	return storedAs(&kind{
		ops:     accessOps,
		pattern: func(name string) record.Pattern { return roleNamed(grantNamed(name).Role) },
		check: func(d *document) (err error) {
			spec := d.spec.(*adminapi.GrantSpec)
			g := record.Grant{Subject: withKind(spec.Subject), Role: spec.Role, Scopes: spec.Scopes}
			g.On, err = resolveEach("on", spec.On, offlinePattern)
			return cmp.Or(err, g.Validate())
		},
		resolve: func(p *planner, d *document) error {
			spec := d.spec.(*adminapi.GrantSpec)
			n, err := p.resolver()
			if err != nil {
				return err
			}
			d.Name = record.GrantName(spec.Role, spec.Subject)
			if old, err := d.kind.get(p.view, d.Name); old != nil || err != nil { // its issuer may no longer be configured
				return err
			}
			subject, err := n.subject("subject", withKind(spec.Subject))
			if err == nil {
				spec.Subject, d.Name = subject, record.GrantName(spec.Role, subject)
			}
			return err
		},
	},
		func(view *fsm.View, name string) (record.Grant, error) { return view.Grant(0, grantNamed(name)) },
		func(view *fsm.View) iter.Seq2[record.Grant, error] { return view.Grants(0) },
		func(g *record.Grant) *stored {
			return newStored(record.GrantName(g.Role, g.Subject), g.Revision, adminapi.GrantSpecOf(g), g)
		})
}

func blockKind() *kind {
	return storedAs(&kind{
		ops: accessOps, pattern: subjectNamed,
		check: func(d *document) error {
			spec := d.spec.(*adminapi.BlockSpec)
			subject, err := offlineSubject("subject", spec.Subject)
			return cmp.Or(err, (&record.Block{Subject: subject, Reason: spec.Reason}).Validate())
		},
		resolve: func(p *planner, d *document) error {
			spec := d.spec.(*adminapi.BlockSpec)
			n, err := p.resolver()
			if err != nil {
				return err
			}
			d.Name = spec.Subject
			if old, err := d.kind.get(p.view, d.Name); old != nil || err != nil { // as for a grant
				return err
			}
			subject, err := n.resolveSubject("subject", spec.Subject)
			if err == nil {
				spec.Subject, d.Name = subject, subject
			}
			return err
		},
	},
		func(view *fsm.View, subject string) (record.Block, error) { return view.Block(0, subject) },
		func(view *fsm.View) iter.Seq2[record.Block, error] { return view.Blocks(0) },
		func(b *record.Block) *stored {
			return newStored(b.Subject, b.Revision, adminapi.BlockOf(b).BlockSpec, b)
		})
}

// An accessChange collects the documents and removals of all kinds of access rules into one request,
// so that the checks for orphaned grants and for a remaining administrator see the final rules.
type accessChange struct {
	adminapi.ChangeAccessRequest
	sources  map[string]*document // by position in the request, such as grants[2]
	written  []storedDocument
	removals int
}

// A storedDocument is a document with the object that it replaces, which can be nil.
type storedDocument struct {
	d   *document
	old *stored
}

// planAccess plans the access mode, roles, grants and blocks.
func (p *planner) planAccess(kinds []*kind) error {
	change := accessChange{sources: make(map[string]*document)}
	change.Force = p.spec.Force || p.directory != nil && len(p.api.c.Standing) > 0
	for _, k := range kinds {
		for _, d := range p.documentsOf(k) {
			old, differs, err := p.prepare(d)
			if err != nil {
				return d.wrap(err)
			}
			if differs {
				change.put(p, d, old)
			}
		}
		if err := p.prune(k, func(old *stored) error { change.remove(k, old); return nil }); err != nil {
			return err
		}
	}
	if len(change.written)+change.removals == 0 {
		return nil
	}
	var response adminapi.ChangedAccess
	err := p.runWith(adminapi.OpChangeAccess, &change.ChangeAccessRequest, func(ctx context.Context, c *call) (err error) {
		response, _, err = p.api.changeAccess(ctx, c, &change.ChangeAccessRequest)
		return err
	})
	if err != nil {
		return change.locate(err)
	}
	for _, note := range response.Notes {
		p.warn("%s", strings.TrimPrefix(note, "warning: "))
	}
	for _, w := range change.written {
		if err := p.compare(w.d, w.old); err != nil {
			return err
		}
	}
	return nil
}

func (c *accessChange) put(p *planner, d *document, old *stored) {
	switch spec := d.spec.(type) {
	case *adminapi.AccessSettings:
		c.sources["settings"] = d
		c.Settings = &adminapi.AccessSettingsChange{Mode: spec.Mode, Disclose: &spec.Disclose, MaxStaleness: &spec.MaxStaleness}
	case *adminapi.RoleDocument:
		c.sources[fmt.Sprintf("roles[%d]", len(c.Roles))] = d
		c.Roles = append(c.Roles, roleSpecOf(d))
	case *adminapi.GrantSpec:
		if hasPassed(spec.Expires) && old != nil && p.owners[d.id()].Owner == p.spec.Owner && !hasPassed(adminapi.TimeAt(recordOf[record.Grant](old).Expires)) {
			c.remove(d.kind, old) // an operation cannot set a time in the past, and this has the same effect
			d.changed = true
			p.result.Changes = append(p.result.Changes, adminapi.PlannedChange{
				Action: adminapi.PlanRemove, Kind: d.Kind, Name: d.Name, Before: old.spec, Drift: p.owners[d.id()].DriftAt != 0,
			})
			return
		}
		if p.skipExpired(d, spec.Expires) {
			return
		}
		c.sources[fmt.Sprintf("grants[%d]", len(c.Grants))] = d
		c.Grants = append(c.Grants, *spec)
	case *adminapi.BlockSpec:
		if d.inactive = p.skipExpired(d, spec.Until) || p.keepsBlock(d.id(), old, logTime(spec.Until)); d.inactive {
			return
		}
		c.sources[fmt.Sprintf("blocks[%d]", len(c.Blocks))] = d
		c.Blocks = append(c.Blocks, *spec)
	}
	c.written = append(c.written, storedDocument{d, old})
}

// keepsBlock reports whether id is an owned block that a command has imposed again, until end or
// later. That is an emergency action, which an apply does not undo. The same holds for every offboarding.
func (p *planner) keepsBlock(id record.ObjectID, old *stored, end record.LogTime) bool {
	if id.Kind != record.KindBlock || old == nil {
		return false
	}
	if offboarded, err := p.view.IsOffboarded(0, id.Name); offboarded || err != nil {
		p.warn("%s", staysOffboardedWarning(id.Name))
		return true
	}
	if p.owners[id].DriftAt == 0 || !lastsUntil(recordOf[record.Block](old), end) {
		return false
	}
	p.warn("%s stays as it is, because a command changed it; to lift it, run: mcpraft auth unblock %s --force", id, shell.Quote(id.Name))
	return true
}

func (c *accessChange) remove(k *kind, old *stored) {
	switch c.removals++; k.Name {
	case record.KindRole:
		c.Remove.Roles = append(c.Remove.Roles, old.name)
	case record.KindGrant:
		id := grantNamed(old.name)
		c.Remove.Grants = append(c.Remove.Grants, adminapi.RemovedGrant{Subject: id.Subject, HeldRole: adminapi.HeldRole{Role: id.Role}})
	case record.KindBlock:
		c.Remove.Blocks = append(c.Remove.Blocks, old.name)
	}
}

// positionInRequest matches the start of an error about one rule of a request.
var positionInRequest = regexp.MustCompile(`^(settings|[a-z]+\[\d+\])(\.|: )`)

// locate replaces the position in the request with the position of the document.
func (c *accessChange) locate(err error) error {
	e := *fault.As(err)
	if found := positionInRequest.FindStringSubmatch(e.Message); found != nil && c.sources[found[1]] != nil {
		e.Message = strings.TrimPrefix(e.Message, found[0])
		return c.sources[found[1]].wrap(&e)
	}
	return prefixed("cannot change the access rules", err)
}

package roles

import (
	"cmp"
	"iter"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// accessOps holds the permissions of all kinds of access rules.
var accessOps = adminapi.ObjectOps{Put: adminapi.OpChangeAccess, Show: adminapi.OpAccess}

func accessKind() *objects.Kind {
	return objects.Singleton(&objects.Kind{
		Ops: accessOps,
		Check: func(d *objects.Document) error {
			spec := d.Value.(*adminapi.AccessSettings)
			mode, err := record.ParseAccessMode(spec.Mode)
			return cmp.Or(operation.WithField("mode", err), (&record.AccessSettings{Mode: mode, MaxStaleness: uint64(spec.MaxStaleness)}).Validate())
		},
	}, (*fsm.View).Access, func(a *record.Access) (any, uint64) { return adminapi.AccessSettingsOf(&a.Settings), a.Revision })
}

func roleKind() *objects.Kind {
	return objects.StoredAs(&objects.Kind{
		Ops: accessOps, Pattern: operation.RoleNamed,
		Check: func(d *objects.Document) error {
			_, err := roleRecord("", new(RoleSpecOf(d)), lookup.OfflinePattern)
			return err
		},
	},
		func(view *fsm.View, name string) (record.Role, error) { return view.Role(0, name) },
		func(view *fsm.View) iter.Seq2[record.Role, error] { return view.Roles(0) },
		func(r *record.Role) *objects.Stored {
			return objects.NewStored(r.Name, r.Revision, adminapi.RoleDocument{Description: r.Description, Permissions: r.Permissions, Resources: r.Resources, When: r.When}, r)
		})
}

func RoleSpecOf(d *objects.Document) adminapi.RoleSpec {
	r := d.Value.(*adminapi.RoleDocument)
	return adminapi.RoleSpec{Name: d.Name, Permissions: r.Permissions, Resources: r.Resources, When: r.When, Description: r.Description}
}

// GrantNamed is the inverse of record.GrantName.
func GrantNamed(name string) (id fsm.GrantID) {
	id.Role, id.Subject, _ = strings.Cut(name, record.GrantName("", ""))
	return id
}

func grantKind() *objects.Kind {
	return objects.StoredAs(&objects.Kind{
		Ops:     accessOps,
		Pattern: func(name string) record.Pattern { return operation.RoleNamed(GrantNamed(name).Role) },
		Check: func(d *objects.Document) error {
			spec := d.Value.(*adminapi.GrantSpec)
			parts, err := resolveParts("", lookup.WithKind(spec.Subject), spec, lookup.OfflinePattern)
			if err != nil {
				return err
			}
			return new(record.GrantOf(parts)).Validate()
		},
		Resolve: func(p *objects.Planner, d *objects.Document) error {
			spec := d.Value.(*adminapi.GrantSpec)
			n, err := p.Resolver()
			if err != nil {
				return err
			}
			d.Name = record.GrantName(spec.Role, spec.Subject)
			if old, err := d.Of.Get(p.View, d.Name); old != nil || err != nil { // its issuer may no longer be configured
				return err
			}
			subject, err := n.Subject("subject", lookup.WithKind(spec.Subject))
			if err == nil {
				spec.Subject, d.Name = subject, record.GrantName(spec.Role, subject)
			}
			return err
		},
	},
		func(view *fsm.View, name string) (record.Grant, error) { return view.Grant(0, GrantNamed(name)) },
		func(view *fsm.View) iter.Seq2[record.Grant, error] { return view.Grants(0) },
		func(g *record.Grant) *objects.Stored {
			return objects.NewStored(record.GrantName(g.Role, g.Subject), g.Revision, adminapi.GrantSpecOf(g), g)
		})
}

func blockKind() *objects.Kind {
	return objects.StoredAs(&objects.Kind{
		Ops: accessOps, Pattern: operation.SubjectNamed,
		Check: func(d *objects.Document) error {
			spec := d.Value.(*adminapi.BlockSpec)
			subject, err := lookup.OfflineSubject("subject", spec.Subject)
			return cmp.Or(err, (&record.Block{Subject: subject, Reason: spec.Reason}).Validate())
		},
		Resolve: func(p *objects.Planner, d *objects.Document) error {
			spec := d.Value.(*adminapi.BlockSpec)
			n, err := p.Resolver()
			if err != nil {
				return err
			}
			d.Name = spec.Subject
			if old, err := d.Of.Get(p.View, d.Name); old != nil || err != nil { // as for a grant
				return err
			}
			subject, err := n.ResolveSubject("subject", spec.Subject)
			if err == nil {
				spec.Subject, d.Name = subject, subject
			}
			return err
		},
	},
		func(view *fsm.View, subject string) (record.Block, error) { return view.Block(0, subject) },
		func(view *fsm.View) iter.Seq2[record.Block, error] { return view.Blocks(0) },
		func(b *record.Block) *objects.Stored {
			return objects.NewStored(b.Subject, b.Revision, adminapi.BlockOf(b).BlockSpec, b)
		})
}

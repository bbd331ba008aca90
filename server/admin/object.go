package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// objectKind derives the routes and the documents of a kind in record.Kinds.
func objectKind(of *record.Kind) *kind {
	ops := adminapi.OpsOf(of)
	put := onNew(ops.Put, func() *putObjectRequest { return &putObjectRequest{kind: of, Spec: of.New()} }, func(a *args, r *putObjectRequest) {
		r.Name, r.WriteOptions = a.path("name"), a.write()
		a.json(r.Spec)
	}, (*API).putObject)
	return collection[record.Object, adminapi.Object]{
		pattern: record.PatternKind(of.Name), ops: ops,
		get: func(view *fsm.View, scope record.Scope, name string) (record.Object, error) {
			return view.Object(scope, of, name)
		},
		all: func(view *fsm.View, scope record.Scope, after string) iter.Seq2[record.Object, error] {
			return view.Objects(scope, of, after)
		},
		identify: func(o *record.Object) (string, uint64) { return o.Name, o.Revision },
		size:     func(o *record.Object) int { return 256 + 4*len(o.Spec) },
		convert:  adminapi.ObjectOf,
		document: func(o *record.Object) any { return adminapi.ObjectOf(o).Spec },
		detail: func(a *API, ctx context.Context, c *call, view *fsm.View, o *record.Object, shown *adminapi.Object) error {
			spec, _ := o.Decode() // an object that cannot be decoded has no warnings
			shown.Notes = append(a.specWarnings(view, spec), a.subjectWarnings(ctx, spec)...)
			shown.Notes = append(shown.Notes, listingWarnings(c, view, spec)...)
			return nil
		},
		removal: func(name string, ifRevision uint64) fsm.Command {
			return &fsm.RemoveObject{Kind: of.ID, Name: name, IfRevision: ifRevision}
		},
	}.declare(&kind{
		routes: []*route{put},
		check: func(d *document) error {
			spec := of.New()
			if err := json.Unmarshal(d.Spec, spec); err != nil { // a copy, because the names are replaced
				return err
			}
			return cmp.Or(of.ValidName(d.Name), resolveNames(spec, offlineSubject, offlinePattern), spec.Validate(), checkSpec(spec))
		},
		references: func(o *stored) []record.ObjectID { return recordOf[record.Object](o).References() },
		put: func(p *planner, d *document, old *stored) error {
			for _, warning := range p.api.specWarnings(p.view, d.spec.(record.Spec)) {
				p.warn("%s: %s", d.id(), warning)
			}
			if naming, ok := d.spec.(record.NamingSpec); ok {
				p.warnUnknownUsers(d, subjectsNamed(naming))
			}
			return p.run(ops.Put, &putObjectRequest{WriteOptions: old.ifMatch(), Name: d.Name, Spec: d.spec.(record.Spec), kind: of})
		},
	})
}

type putObjectRequest struct {
	adminapi.WriteOptions
	Name string      `cbor:"10,keyasint"`
	Spec record.Spec `cbor:"11,keyasint"`
	kind *record.Kind
}

func (r *putObjectRequest) About() adminapi.Resource {
	return resourceNamed(record.PatternKind(r.kind.Name), r.Name)
}

func (a *API) putObject(ctx context.Context, c *call, r *putObjectRequest) (adminapi.Receipt, adminapi.Info, error) {
	n, err := a.newNameResolver(ctx)
	if err == nil {
		err = resolveNames(r.Spec, n.resolveSubject, n.pattern)
	}
	if err == nil {
		err = cmp.Or(r.Spec.Validate(), checkSpec(r.Spec), a.checkReferences(n, r.Spec), a.checkListing(ctx, r.Name, r.Spec))
	}
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	spec, err := record.Encode(r.Spec)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	return a.writeIfChanged(ctx, c, r.WriteOptions, r, &fsm.PutObject{Object: record.Object{Kind: r.kind.ID, Name: r.Name, Spec: spec}, IfRevision: r.IfMatch})
}

// checkReferences returns an error if spec names a credential that does not exist. A plan checks its
// references itself, after all of its changes.
func (a *API) checkReferences(n *nameResolver, spec record.Spec) error {
	referring, ok := spec.(record.ReferringSpec)
	if !ok || a.plan != nil || len(referring.References()) == 0 {
		return nil
	}
	view, _, err := a.view(n.ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	for _, id := range referring.References() {
		if _, err := view.Credential(0, id.Name); id.Kind == record.KindCredential && fault.Of(err) == fault.NotFound {
			return fault.New(fault.Invalid, "credential %s does not exist", id.Name).WithHint("to create it, run: mcpraft credentials add %s --value-file FILE", id.Name)
		}
	}
	return nil
}

// resolveNames replaces the subjects and resources that spec names with their canonical text.
func resolveNames(spec record.Spec, subject, pattern func(field, text string) (string, error)) (err error) {
	naming, ok := spec.(record.NamingSpec)
	if !ok {
		return nil
	}
	subjects, resources := naming.Names()
	for _, text := range subjects {
		if *text, err = subject("subject", *text); err != nil {
			return err
		}
	}
	for _, text := range resources {
		if *text, err = pattern("resource", *text); err != nil {
			return err
		}
	}
	return nil
}

// guardOf returns the guard of a write operation, and whether it has one.
func guardOf(op adminapi.Op) (guard, bool) {
	for _, k := range record.Kinds {
		if ops := adminapi.OpsOf(k); k.Confined && (op == ops.Put || op == ops.Remove) {
			return confined, true
		}
	}
	g, ok := guards[op]
	return g, ok
}

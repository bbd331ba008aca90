package kinds

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/guardrail"
	"github.com/mcpraft/mcpraft/server/upstreams/listings"
)

// objectKind derives the routes and the documents of a kind in record.Kinds.
func (h *Handlers) objectKind(of *record.Kind) *objects.Kind {
	ops := adminapi.OpsOf(of)
	var guard *operation.Guard
	if of.Confined {
		guard = operation.Confined
	}
	put := operation.OnNew(ops.Put, func() *PutObjectRequest { return &PutObjectRequest{kind: of, Spec: of.New()} }, h.putObject)
	return objects.Collection[record.Object, adminapi.Object]{
		Pattern: record.PatternKind(of.Name), Ops: ops, GuardRemove: guard,
		Get: func(view *fsm.View, scope record.Scope, name string) (record.Object, error) {
			return view.Object(scope, of, name)
		},
		All: func(view *fsm.View, scope record.Scope, after string) iter.Seq2[record.Object, error] {
			return view.Objects(scope, of, after)
		},
		Identify: func(o *record.Object) (string, uint64) { return o.Name, o.Revision },
		Size:     func(o *record.Object) int { return 256 + 4*len(o.Spec) },
		Convert:  adminapi.ObjectOf,
		Document: func(o *record.Object) any { return adminapi.ObjectOf(o).Spec },
		Detail: func(ctx context.Context, c *operation.Call, view *fsm.View, o *record.Object, shown *adminapi.Object) error {
			spec, _ := o.Decode() // an object that cannot be decoded has no warnings
			shown.Notes = append(h.specWarnings(view, spec), h.nameWarnings(ctx, c, view, spec)...)
			shown.Notes = append(shown.Notes, listingWarnings(c, view, spec)...)
			return nil
		},
		Removal: func(name string, ifRevision uint64) fsm.Command {
			return &fsm.RemoveObject{Kind: of.ID, Name: name, IfRevision: ifRevision}
		},
	}.Declare(&objects.Kind{
		Routes: []*operation.Route{put.Patchable(storedObject).Guarded(guard)},
		Check: func(d *objects.Document) error {
			spec := of.New()
			if err := json.Unmarshal(d.Spec, spec); err != nil { // a copy, because the names are replaced
				return err
			}
			return cmp.Or(of.ValidName(d.Name), resolveNames(spec, lookup.OfflineSubject, lookup.OfflinePattern), spec.Validate(), checkSpec(spec))
		},
		References: func(o *objects.Stored) []record.ObjectID { return objects.RecordOf[record.Object](o).References() },
		Put: func(p *objects.Planner, d *objects.Document, old *objects.Stored) error {
			for _, warning := range h.specWarnings(p.View, d.Value.(record.Spec)) {
				p.Warn("%s: %s", d.ID(), warning)
			}
			if naming, ok := d.Value.(record.NamingSpec); ok {
				p.WarnUnknownUsers(d, subjectsNamed(naming))
			}
			return p.Run(ops.Put, &PutObjectRequest{WriteOptions: old.IfMatch(), Name: d.Name, Spec: d.Value.(record.Spec), kind: of})
		},
	})
}

// A PutObjectRequest creates or replaces an object of any kind in record.Kinds.
type PutObjectRequest struct {
	adminapi.WriteOptions
	Name string      `cbor:"10,keyasint" path:"name"`
	Spec record.Spec `cbor:"11,keyasint" body:"json"`
	kind *record.Kind
}

// Kind returns the name of the object's kind.
func (r *PutObjectRequest) Kind() string { return r.kind.Name }

func (r *PutObjectRequest) About() adminapi.Resource {
	return objects.ResourceNamed(record.PatternKind(r.kind.Name), r.Name)
}

// storedObject returns the body that a patch of an object changes.
func storedObject(view *fsm.View, r operation.Request) (any, uint64, error) {
	put := r.(*PutObjectRequest)
	o, err := view.Object(0, put.kind, put.Name)
	if err != nil {
		return nil, 0, err
	}
	spec, err := o.Decode()
	if err != nil {
		return nil, 0, fault.New(fault.Unsupported, "cannot update %s %s: the node cannot read its settings", put.Kind(), put.Name).
			WithHint("replace it with --file (in the API: PUT)")
	}
	return spec, o.Revision, nil
}

func (h *Handlers) putObject(ctx context.Context, c *operation.Call, r *PutObjectRequest) (adminapi.Receipt, adminapi.Info, error) {
	if err := checkMovedSource(ctx, c, r); err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err == nil {
		err = resolveNames(r.Spec, n.ResolveSubject, n.Pattern)
	}
	if err == nil {
		err = cmp.Or(r.Spec.Validate(), checkSpec(r.Spec), checkReferences(n, r.Spec), h.checkListing(ctx, c, r.Name, r.Spec))
	}
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	spec, err := record.Encode(r.Spec)
	if err != nil {
		return adminapi.Receipt{}, adminapi.Info{}, err
	}
	return objects.WriteIfChanged(ctx, c, r.WriteOptions, r, &fsm.PutObject{Object: record.Object{Kind: r.kind.ID, Name: r.Name, Spec: spec}, IfRevision: r.IfMatch})
}

// checkReferences returns an error if spec names a credential that does not exist. A plan checks its
// references itself, after all of its changes.
func checkReferences(n *lookup.Resolver, spec record.Spec) error {
	referring, ok := spec.(record.ReferringSpec)
	if !ok || n.Call.Plan != nil || len(referring.References()) == 0 {
		return nil
	}
	view, _, err := n.Call.View(n.Ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	for _, id := range referring.References() {
		if _, err := view.Credential(0, id.Name); id.Kind == record.KindCredential && fault.Of(err) == fault.NotFound {
			return fault.New(fault.Invalid, "credential %s does not exist", id.Name).
				WithDetail(fault.DetailValue, id.Name).
				WithHint("to create it, run: mcpraft credentials add %s --value-file FILE", id.Name)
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

// checkSpec reports the errors in spec that the state machine cannot detect.
func checkSpec(spec record.Spec) error {
	if g, ok := spec.(*record.Guardrail); ok {
		return guardrail.Check(g)
	}
	if l, ok := spec.(*record.Listing); ok {
		return listings.CheckDocument(l.Document)
	}
	return nil
}

// specWarnings returns the likely errors in a valid spec.
func (h *Handlers) specWarnings(view *fsm.View, spec record.Spec) []string {
	g, ok := spec.(*record.Guardrail)
	if !ok {
		return nil
	}
	return guardrail.Environment{Issuers: len(h.Names.Issuers), HasConsoleURL: h.HasConsoleURL, Secret: func(name string) string {
		c, err := view.Credential(0, name)
		if err != nil {
			return ""
		}
		secret, _ := h.Keys.Open(record.PurposeCredential, []byte(name), c.Secret) // its use reports the error
		return string(secret)
	}}.Warnings(g)
}

// nameWarnings reports the unknown users and tools in an object's spec.
func (h *Handlers) nameWarnings(ctx context.Context, c *operation.Call, view *fsm.View, spec record.Spec) []string {
	naming, ok := spec.(record.NamingSpec)
	if !ok {
		return nil
	}
	n, err := h.Names.NewResolver(ctx, c)
	if err != nil {
		return nil // warnings are optional
	}
	warnings := n.UnknownUserWarnings(subjectsNamed(naming))
	if g, ok := spec.(*record.Guardrail); ok {
		return slices.Concat(warnings, n.UnmatchedTools(view, g.On, true), n.UnmatchedTools(view, g.Except, false))
	}
	return warnings
}

func subjectsNamed(spec record.NamingSpec) (subjects []string) {
	named, _ := spec.Names()
	for _, subject := range named {
		subjects = append(subjects, *subject)
	}
	return subjects
}

package apply

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// This file implements ApplySpec.Patch. Like a revert, such an apply writes documents and changes no owner.

// checkPatchOptions rejects the options that concern owners.
func checkPatchOptions(spec *adminapi.ApplySpec) error {
	setsOwner := spec.Owner != "" || spec.Adopt || spec.Resume
	prunes := spec.Prune || spec.AllowEmpty
	if setsOwner || prunes {
		return fault.New(fault.Invalid, "patch cannot be used with owner, prune, adopt, allow_empty or resume").
			WithHint("omit them, because a patch changes no owner and removes no object")
	}
	if len(spec.Documents) == 0 {
		return fault.New(fault.Invalid, "there are no documents").WithHint("give at least one document")
	}
	return nil
}

// completePatches replaces each patch with the whole document that results from it.
func (p *applier) completePatches() error {
	if !p.Spec.Patch {
		return nil
	}
	// A plan can be built twice, so the request must retain its patches.
	p.Spec = new(*p.Spec)
	p.Spec.Documents = slices.Clone(p.Spec.Documents)
	for i := range p.Spec.Documents {
		d := &p.Spec.Documents[i]
		stored, err := p.storedSpec(d)
		if err == nil {
			d.Spec, err = adminapi.MergePatch(d.Spec).Apply(stored)
		}
		if err != nil {
			return objects.Prefixed(cmp.Or(d.Source, fmt.Sprintf("documents[%d]", i)), err)
		}
	}
	// The rules for the files of an owner do not apply; see overrideOwners.
	clear(p.Owners)
	return nil
}

// storedSpec returns the spec that the patch d changes, or nil if d is the whole object.
func (p *applier) storedSpec(d *adminapi.Document) ([]byte, error) {
	k, err := objects.KindNamed(p.h.AllKinds, d.Kind)
	if err != nil {
		return nil, err
	}
	lacksName := k.Naming == adminapi.Named && d.Name == ""
	if k.Naming == adminapi.NamedBySpec || lacksName {
		return nil, nil
	}
	if !objects.CanRead(p.Call, k, d.Name) {
		return nil, p.Call.CheckAllowed(k.Ops.Show.String(), k.Pattern(d.Name))
	}
	stored, err := k.Get(p.Base, d.Name)
	if err != nil || stored == nil {
		return nil, err
	}
	return stored.Spec, nil
}

// overrideOwners requires Force for a patch of an object that files manage, and records the drift.
func (p *applier) overrideOwners() error {
	for _, change := range p.Result.Changes {
		id := record.ObjectID{Kind: change.Kind, Name: change.Name}
		owned, err := p.Base.Ownership(0, id)
		if err != nil {
			return err
		}
		if owned.Owner == "" {
			continue
		}
		if !p.Spec.Force {
			return fault.New(fault.Conflict, "cannot patch %s: it is managed by the files of owner %s", id, owned.Owner).
				WithDetail(adminapi.DetailOwner, owned.Owner).
				WithHint("change the files and apply them; to override them until the next apply, add --force")
		}
		p.Drift = append(p.Drift, id)
	}
	return nil
}

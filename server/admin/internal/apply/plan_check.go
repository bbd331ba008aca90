package apply

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/listings"
)

// checkReferences rejects a plan in which a declared object needs an object that will not exist. It
// tolerates the references that were already dangling, because single operations allow them.
func (p *applier) checkReferences() error {
	required := make(map[record.ObjectID]bool)
	for _, d := range p.Documents {
		if d.Of.References == nil || d.Inactive {
			continue
		}
		o, err := d.Of.Get(p.View, d.Name)
		if err != nil {
			return err
		}
		for _, id := range d.Of.References(o) {
			found, err := p.find(p.View, id)
			if err == nil && found.Kind == "" {
				err = p.dangling(d, id)
			}
			if err != nil {
				return d.Wrap(err)
			}
			if d.Changed && found.Kind != "" && !required[found] {
				required[found], p.Stored.Requires = true, append(p.Stored.Requires, found)
			}
		}
	}
	return nil
}

// find returns the object that id refers to, or the zero ObjectID if it does not exist.
func (p *applier) find(view *fsm.View, id record.ObjectID) (record.ObjectID, error) {
	for _, k := range p.h.AllKinds {
		if k.Name == id.Kind || id.Kind == record.KindServer && (k.Name == record.KindUpstream || k.Name == record.KindVirtual) {
			if o, err := k.Get(view, id.Name); o != nil || err != nil {
				return record.ObjectID{Kind: k.Name, Name: id.Name}, err
			}
		}
	}
	return record.ObjectID{}, nil
}

func (p *applier) dangling(d *objects.Document, id record.ObjectID) error {
	existed, err := p.find(p.Base, id)
	switch hidden := (id.Kind == record.KindServer || id.Kind == record.KindUpstream) && !p.Call.CanSeeServer(id.Name); {
	case err != nil, hidden:
		return err
	case p.Spec.Force, p.Spec.Patch, existed.Kind == "" && !d.Changed:
		p.Warn("%s refers to %s, which does not exist", d.ID(), id)
		return nil
	case p.Reverts != "":
		return fault.New(fault.Conflict, "it refers to %s, which does not exist", id).WithHint("revert its removal first, or create it again; to revert anyway, add --force")
	case existed.Kind != "":
		return fault.New(fault.Invalid, "it refers to %s, which would be pruned", id).WithHint("remove the reference, or declare %s again", id)
	}
	return fault.New(fault.Invalid, "it refers to %s, which does not exist", id).WithHint("check the spelling, or declare %s", id)
}

// checkLockout rejects a plan after which the caller could not make the same kinds of changes.
func (p *applier) checkLockout() error {
	caller, affected := p.Call.Caller, false
	if p.Spec.Force || p.Directory != nil || slices.Contains(p.h.Names.Standing, caller.Principal) {
		return nil
	}
	for _, change := range p.Result.Changes {
		affected = affected || change.Kind == record.KindRole || change.Kind == record.KindGrant
		if change.Kind != record.KindToken || change.Before == nil || caller.Method == auth.MethodJWT {
			continue
		}
		old, err := p.Base.Token(0, change.Name)
		now, unread := operation.Optional(p.View.Token(0, change.Name))
		switch {
		case err != nil || unread != nil:
			return cmp.Or(err, unread)
		case old.Principal != caller.Principal || !old.Expires.Time().Equal(caller.Expires): // another token
		case !bytes.Equal(old.Hash, now.Hash):
			return p.lockout("it revokes your token " + change.Name)
		default:
			caller.Roles, caller.Admin, affected = now.Roles, now.Admin, true
		}
	}
	if !affected {
		return nil
	}
	policy, err := access.PolicyOf(p.View, record.LogTimeAt(p.Call.Now()))
	if err != nil {
		return err
	}
	rights := policy.Of(new(caller.Identified()))
	for _, permission := range slices.Sorted(maps.Keys(p.Used)) {
		if act := p.Used[permission]; !rights.May(act).OK && (act.On.One() || rights.MaySome(act) == "") {
			return p.lockout("you would lose the permission " + permission)
		}
	}
	return nil
}

func (p *applier) lockout(reason string) error {
	return fault.New(fault.Conflict, "this plan would lock you out: %s", reason).WithHint("to apply it anyway, add --force")
}

// checkListings is like checkListing for a finished plan, which can move a name between listings.
func (p *applier) checkListings() error {
	changed := make(map[string]*record.Listing)
	for _, d := range p.Documents {
		if l, ok := d.Value.(*record.Listing); ok && d.Changed {
			if err := listings.CheckVersion(p.Base, d.Name, l); err != nil {
				return d.Wrap(err)
			}
			changed[d.Name] = l
		}
	}
	if len(changed) == 0 {
		return nil
	}
	return listings.CheckNames(p.View, p.h.RegistryNamespace, changed)
}

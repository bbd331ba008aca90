package apply

import (
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (p *applier) loadOwners() error {
	p.Owners = make(map[record.ObjectID]record.Ownership)
	for o, err := range p.Base.Ownerships(0) {
		if err != nil {
			return err
		}
		p.Owners[o.Object] = o
	}
	return nil
}

// prune handles the owner's objects of kind k that no document declares. With Prune, it calls
// remove for those that exist, except for a singleton, and releases all of them.
func (p *applier) prune(k *objects.Kind, remove func(old *objects.Stored) error) error {
	if p.Reverts != "" {
		return p.removeCreated(k, remove)
	}
	var ids []record.ObjectID
	for id, o := range p.Owners {
		if id.Kind == k.Name && o.Owner == p.Spec.Owner && p.Declared[id] == nil {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(x, y record.ObjectID) int { return strings.Compare(x.Name, y.Name) })
	for _, id := range ids {
		old, err := k.Get(p.View, id.Name)
		switch visible := objects.CanRead(p.Call, k, id.Name); {
		case err != nil:
			return err
		case !p.Spec.Prune:
			if visible && old != nil && k.Naming != adminapi.Singleton {
				p.Missing = append(p.Missing, id.String())
			}
			continue
		case !visible:
			return fault.New(fault.Forbidden, "permission denied: cannot prune, because owner %s has objects that you are not allowed to see", p.Spec.Owner).
				WithHint("use your own --owner")
		}
		change := adminapi.PlannedChange{Action: adminapi.PlanRelease, Kind: id.Kind, Name: id.Name}
		if old != nil && k.Naming != adminapi.Singleton && !keepsBlock(p.Planner, id, old, record.LogTimeAt(p.Call.Now())) {
			change.Action, change.Before, err = adminapi.PlanRemove, old.Spec, remove(old)
		} else {
			err = p.checkWritable(k, id.Name)
		}
		if err != nil {
			return objects.Prefixed("cannot prune "+id.String(), err)
		}
		p.Stored.Release, p.Result.Changes = append(p.Stored.Release, id), append(p.Result.Changes, change)
	}
	return nil
}

// checkWritable requires the permission to write an object for a change of its owner.
func (p *applier) checkWritable(k *objects.Kind, name string) error {
	err := p.Call.CheckAllowed(k.Ops.Put.String(), k.Pattern(name))
	if err != nil && p.Spec.DryRun && objects.CanReadEverything(p.Call, p.h.AllKinds) {
		p.NoteDenial(err)
		return nil
	}
	return err
}

// planOwners records the owner of the declared objects. An object that has no owner and already
// matches its document is left alone without Adopt, so that applying an export writes nothing.
func (p *applier) planOwners() error {
	if p.Reverts != "" {
		return nil
	}
	if p.Spec.Patch {
		return p.overrideOwners()
	}
	var unowned []string
	changes, kept := len(p.Result.Changes), 0
	for _, k := range p.h.AllKinds {
		for _, d := range p.documentsOf(k) {
			old, err := k.Get(p.Base, d.Name)
			if err != nil {
				return err
			}
			was, now := p.Owners[d.ID()], record.Ownership{Object: d.ID(), Restricts: d.Restricts}
			if !d.Changed {
				p.Result.Unchanged++
			}
			switch {
			case was.Owner == p.Spec.Owner:
				if kept++; !d.Inactive && (was.DriftAt != 0 || !slices.Equal(was.Restricts, now.Restricts)) {
					err, p.Stored.Own = p.checkWritable(k, d.Name), append(p.Stored.Own, now)
				}
			case d.Inactive:
			case was.Owner == "" && old == nil:
				p.Stored.Own = append(p.Stored.Own, now)
			case p.Spec.Adopt, was.Owner == "" && k.Naming == adminapi.Singleton && changes > 0:
				err = p.adopt(d, was, now)
			case was.Owner == "" && !d.Changed:
				unowned = append(unowned, d.ID().String())
			default:
				err = p.conflict(d, was.Owner)
			}
			if err != nil {
				return d.Wrap(err)
			}
		}
	}
	if len(unowned) > 0 {
		p.Warn("these objects match the files but have no owner: %s; to take ownership, add --adopt", operation.AbbreviateList(unowned))
	}
	if len(p.Missing) > 0 {
		p.Warn("owner %s has objects that the files do not declare: %s; to remove them, use --prune with --owner %[1]s", p.Spec.Owner, operation.AbbreviateList(p.Missing))
	}
	replacesOne := p.Directory != nil && len(p.Stored.Release) == 1 && len(p.Stored.Own) > 0 // as when a developer renames their first upstream
	if kept == 0 && len(p.Stored.Release) > 0 && !p.Spec.AllowEmpty && !replacesOne {
		return fault.New(fault.Conflict, "the files declare none of the objects of owner %s, so pruning would remove all of them", p.Spec.Owner).
			WithHint("check the files and the owner; if this is intended, add --allow-empty")
	}
	return nil
}

func (p *applier) adopt(d *objects.Document, was, now record.Ownership) error {
	if !d.Changed {
		p.Result.Unchanged--
		p.Result.Changes = append(p.Result.Changes, adminapi.PlannedChange{Action: adminapi.PlanAdopt, Kind: d.Kind, Name: d.Name, FormerOwner: was.Owner})
	}
	p.Stored.Adopt = append(p.Stored.Adopt, now)
	return p.checkWritable(d.Of, d.Name)
}

// conflict returns the error for an object that the owner does not have. A dry run reports it in the
// plan instead.
func (p *applier) conflict(d *objects.Document, owner string) error {
	err := fault.New(fault.Conflict, "it exists and has no owner").WithHint("to take ownership, add --adopt")
	if owner != "" {
		useOwner := ""
		if p.Directory == nil && owner != record.DirectoryOwner {
			useOwner = "if these are its files, add --owner " + owner + "; "
		}
		err = fault.New(fault.Conflict, "it belongs to owner %s", owner).WithDetail(adminapi.DetailOwner, owner).
			WithHint("%sto take it over, add --adopt, and remove it from the files of that owner", useOwner)
	}
	if !p.Spec.DryRun {
		return err
	}
	if len(p.Result.Conflicts) < objects.MaxPlanWarnings {
		p.Result.Conflicts = append(p.Result.Conflicts, d.ID().String()+": "+err.Message)
	}
	return nil
}

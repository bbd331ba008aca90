package admin

import (
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (p *planner) loadOwners() error {
	p.owners = make(map[record.ObjectID]record.Ownership)
	for o, err := range p.base.Ownerships(0) {
		if err != nil {
			return err
		}
		p.owners[o.Object] = o
	}
	return nil
}

// prune handles the owner's objects of kind k that no document declares. With Prune, it calls
// remove for those that exist, except for a singleton, and releases all of them.
func (p *planner) prune(k *kind, remove func(old *stored) error) error {
	var ids []record.ObjectID
	for id, o := range p.owners {
		if id.Kind == k.Name && o.Owner == p.spec.Owner && p.declared[id] == nil {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, func(x, y record.ObjectID) int { return strings.Compare(x.Name, y.Name) })
	for _, id := range ids {
		old, err := k.get(p.view, id.Name)
		switch visible := p.call.canRead(k, id.Name); {
		case err != nil:
			return err
		case !p.spec.Prune:
			if visible && old != nil && k.Naming != adminapi.Singleton {
				p.missing = append(p.missing, id.String())
			}
			continue
		case !visible:
			return fault.New(fault.Forbidden, "permission denied: cannot prune, because owner %s has objects that you are not allowed to see", p.spec.Owner).
				WithHint("use your own --owner")
		}
		change := adminapi.PlannedChange{Action: adminapi.PlanRelease, Kind: id.Kind, Name: id.Name}
		if old != nil && k.Naming != adminapi.Singleton && !p.keepsBlock(id, old, record.LogTimeAt(time.Now())) {
			change.Action, change.Before, err = adminapi.PlanRemove, old.spec, remove(old)
		} else {
			err = p.checkWritable(k, id.Name)
		}
		if err != nil {
			return prefixed("cannot prune "+id.String(), err)
		}
		p.plan.Release, p.result.Changes = append(p.plan.Release, id), append(p.result.Changes, change)
	}
	return nil
}

// checkWritable requires the permission to write an object for a change of its owner.
func (p *planner) checkWritable(k *kind, name string) error {
	err := p.call.checkAllowed(k.ops.Put.String(), k.pattern(name))
	if err != nil && p.spec.DryRun && p.call.canReadEverything(p.real.kinds) {
		p.noteDenial(err)
		return nil
	}
	return err
}

// planOwners records the owner of the declared objects. An object that has no owner and already
// matches its document is left alone without Adopt, so that applying an export writes nothing.
func (p *planner) planOwners() error {
	var unowned []string
	changes, kept := len(p.result.Changes), 0
	for _, k := range p.real.kinds {
		for _, d := range p.documentsOf(k) {
			old, err := k.get(p.base, d.Name)
			if err != nil {
				return err
			}
			was, now := p.owners[d.id()], record.Ownership{Object: d.id(), Restricts: d.restricts}
			if !d.changed {
				p.result.Unchanged++
			}
			switch {
			case was.Owner == p.spec.Owner:
				if kept++; !d.inactive && (was.DriftAt != 0 || !slices.Equal(was.Restricts, now.Restricts)) {
					err, p.plan.Own = p.checkWritable(k, d.Name), append(p.plan.Own, now)
				}
			case d.inactive:
			case was.Owner == "" && old == nil:
				p.plan.Own = append(p.plan.Own, now)
			case p.spec.Adopt, was.Owner == "" && k.Naming == adminapi.Singleton && changes > 0:
				err = p.adopt(d, was, now)
			case was.Owner == "" && !d.changed:
				unowned = append(unowned, d.id().String())
			default:
				err = p.conflict(d, was.Owner)
			}
			if err != nil {
				return d.wrap(err)
			}
		}
	}
	if len(unowned) > 0 {
		p.warn("these objects match the files but have no owner: %s; to take ownership, add --adopt", abbreviateList(unowned))
	}
	if len(p.missing) > 0 {
		p.warn("owner %s has objects that the files do not declare: %s; to remove them, use --prune with --owner %[1]s", p.spec.Owner, abbreviateList(p.missing))
	}
	replacesOne := p.directory != nil && len(p.plan.Release) == 1 && len(p.plan.Own) > 0 // as when a developer renames their first upstream
	if kept == 0 && len(p.plan.Release) > 0 && !p.spec.AllowEmpty && !replacesOne {
		return fault.New(fault.Conflict, "the files declare none of the objects of owner %s, so pruning would remove all of them", p.spec.Owner).
			WithHint("check the files and the owner; if this is intended, add --allow-empty")
	}
	return nil
}

func (p *planner) adopt(d *document, was, now record.Ownership) error {
	if !d.changed {
		p.result.Unchanged--
		p.result.Changes = append(p.result.Changes, adminapi.PlannedChange{Action: adminapi.PlanAdopt, Kind: d.Kind, Name: d.Name, FormerOwner: was.Owner})
	}
	p.plan.Adopt = append(p.plan.Adopt, now)
	return p.checkWritable(d.kind, d.Name)
}

// conflict returns the error for an object that the owner does not have. A dry run reports it in the
// plan instead.
func (p *planner) conflict(d *document, owner string) error {
	err := fault.New(fault.Conflict, "it exists and has no owner").WithHint("to take ownership, add --adopt")
	if owner != "" {
		useOwner := ""
		if p.directory == nil && owner != record.DirectoryOwner {
			useOwner = "if these are its files, add --owner " + owner + "; "
		}
		err = fault.New(fault.Conflict, "it belongs to owner %s", owner).WithDetail(adminapi.DetailOwner, owner).
			WithHint("%sto take it over, add --adopt, and remove it from the files of that owner", useOwner)
	}
	if !p.spec.DryRun {
		return err
	}
	if len(p.result.Conflicts) < maxPlanWarnings {
		p.result.Conflicts = append(p.result.Conflicts, d.id().String()+": "+err.Message)
	}
	return nil
}

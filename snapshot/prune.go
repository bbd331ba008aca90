package snapshot

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/failpoint"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// leftoverAge is the minimum age at which files without a manifest are pruned. Younger files may
// belong to a backup in progress.
const leftoverAge = 24 * time.Hour

// A PrunePlan describes what Prune would do. Creating a plan has no side effects.
type PrunePlan struct {
	Verdicts  []Verdict // one per backup, oldest first
	Leftovers []string  // IDs of unfinished or partly deleted backups
}

// Expired returns the IDs of the backups to delete.
func (p PrunePlan) Expired() []string {
	var ids []string
	for _, v := range p.Verdicts {
		if len(v.Keep) == 0 {
			ids = append(ids, v.Backup.ID)
		}
	}
	return ids
}

// PlanPrune determines which backups in the destination r retains. See Retention.Plan for now,
// zone and needed.
func (b Backups) PlanPrune(ctx context.Context, r Retention, now time.Time, zone *time.Location, needed func(Backup) bool) (PrunePlan, error) {
	if err := r.Validate(); err != nil {
		return PrunePlan{}, err
	}
	// List the files first, so that a backup that finishes between the two listings has a manifest
	// in the second.
	files, err := b.newestFiles(ctx)
	if err != nil {
		return PrunePlan{}, err
	}
	backups, err := b.List(ctx)
	if err != nil {
		return PrunePlan{}, err
	}
	plan := PrunePlan{Verdicts: r.Plan(backups, now, zone, needed)}
	for id, newest := range files {
		known := slices.ContainsFunc(backups, func(x Backup) bool { return x.ID == id })
		if !known && now.Sub(newest) > leftoverAge {
			plan.Leftovers = append(plan.Leftovers, id)
		}
	}
	slices.Sort(plan.Leftovers)
	return plan, nil
}

// newestFiles returns the modification time of each backup's latest file, by backup ID.
func (b Backups) newestFiles(ctx context.Context) (map[string]time.Time, error) {
	prefix := namePrefix(b.Cluster, states)
	newest := map[string]time.Time{}
	for info, err := range b.Store.List(ctx, prefix, "") {
		if err != nil {
			return nil, err
		}
		id, _, _ := strings.Cut(strings.TrimPrefix(info.Name, prefix), "/")
		if _, ok := parseID(id); ok && info.Modified.After(newest[id]) {
			newest[id] = info.Modified
		}
	}
	return newest, nil
}

// Prune deletes the backups that plan selects, one at a time, and returns the deleted IDs. It stops
// at the first error without undoing anything, and the next plan covers the remainder. It skips
// backups that were put on hold after the plan was created.
func (b Backups) Prune(ctx context.Context, plan PrunePlan) (deleted []string, err error) {
	for _, id := range append(plan.Expired(), plan.Leftovers...) {
		hold, spoilt, err := optional(ctx, b, holds, id, func(h Hold) string { return h.Backup })
		if err != nil {
			return deleted, err
		}
		if hold != nil || spoilt != nil {
			continue
		}
		if err := b.remove(ctx, id); err != nil {
			return deleted, err
		}
		deleted = append(deleted, id)
	}
	return deleted, nil
}

// remove deletes a backup. It deletes the manifest first, so that a partly deleted backup no longer
// counts as a backup.
func (b Backups) remove(ctx context.Context, id string) error {
	if err := ValidID(id); err != nil {
		return err
	}
	if err := b.Store.Delete(ctx, b.object(manifests, id)); err != nil {
		return cannotDelete(id, err)
	}
	if err := failpoint.Eval("snapshot/prune"); err != nil {
		return err
	}
	for info, err := range b.Store.List(ctx, b.file(id, ""), "") {
		if err == nil {
			err = b.Store.Delete(ctx, info.Name)
		}
		if err != nil {
			return cannotDelete(id, err)
		}
	}
	return b.Store.Delete(ctx, b.object(checks, id))
}

func cannotDelete(id string, err error) error {
	if fault.Of(err) != fault.Forbidden {
		return err
	}
	return fault.New(fault.Forbidden, "cannot delete backup %s: %v", id, err).
		WithHint("grant s3:DeleteObject, or remove the retention settings and use the bucket's lifecycle rules instead; they must not expire the archives of homes")
}

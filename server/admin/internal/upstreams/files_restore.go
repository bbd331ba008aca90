package upstreams

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// restore restores the selected homes that are lost.
func (j *filesJob) restore(ctx context.Context, spec *adminapi.FilesChangeSpec) {
	var lost []record.Files
	for _, f := range j.bound {
		isLost, err := j.isLost(ctx, &f)
		switch {
		case err != nil:
			j.fail(&f, err)
		case isLost:
			lost = append(lost, f)
			j.homeCounts[f.Node]--
		default:
			j.note("%s still has files, which are not restored; to move them, use --to without --restore", f.Node)
		}
	}
	j.each(ctx, "restoring homes", lost, func(f *record.Files) error {
		if err := checkRestorable(f, spec.To); err != nil {
			return err
		}
		if !spec.DryRun {
			return j.transfer(ctx, f, spec.To, j.Upstreams.RestoreHome)
		}
		if _, err := j.targets(f, spec.To); err != nil {
			return err
		}
		j.succeed(f, spec.To)
		return nil
	})
}

// isLost reports whether the node of f does not respond, or lacks the files.
func (j *filesJob) isLost(ctx context.Context, f *record.Files) (bool, error) {
	report := j.reports[f.Node]
	if report == nil {
		return true, nil
	}
	if !f.Home {
		return slices.Contains(report.Missing, filesKey(f.ID)), nil
	}
	response, err := j.query(ctx, f.Node, homes.Query{Holds: &f.ID}) // the list of missing files has a limit
	return !response.Holds, err
}

// checkRestorable returns an error if the archive of f would not bring back all its files. to is the requested node.
func checkRestorable(f *record.Files, to string) error {
	if !f.Home {
		return fault.New(fault.NotFound, "cannot restore the shared files of upstream %s: paths outside the homes have no archive", f.ID.Alias).
			WithHint("put your own copy on a node, and run: %s --to NODE; to start without them, run: %[1]s --discard", filesCommand(f))
	}
	if f.Archive.ID.IsZero() {
		return fault.New(fault.NotFound, "cannot restore home %s of upstream %s: it has no archive", f.ID.Owner(), f.ID.Alias).
			WithHint("put your own copy on a node, and run: %s --to NODE; to start with an empty home, run: %[1]s --discard", filesCommand(f))
	}
	if len(f.Paths) > 0 && to == "" {
		return fault.New(fault.Precondition, "cannot restore the shared files of upstream %s: only the home has an archive, and not the paths outside it", f.ID.Alias).
			WithHint("put your own copy of those paths on a node, and run: %s --restore --to NODE", filesCommand(f))
	}
	return nil
}

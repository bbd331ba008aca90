package upstreams

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// moveTo makes the node to serve the selected files.
func (j *filesJob) moveTo(ctx context.Context, to string) {
	movesShared := make(map[string]bool)
	for _, f := range j.bound {
		if f.ID.Shared() {
			movesShared[f.ID.Alias] = true
		}
	}
	j.each(ctx, "moving homes", j.bound, func(f *record.Files) error {
		sharedFailed := movesShared[f.ID.Alias] && j.sharedNode(f.ID.Alias) != to
		if sharedFailed && !f.ID.Shared() {
			return fault.New(fault.Precondition, "cannot move home %s of upstream %s: the files that all users share have not moved", f.ID.Owner(), f.ID.Alias).
				WithHint("correct that, and repeat the command")
		}
		return j.moveOne(ctx, f, to)
	})
}

// moveOne has the cluster move the home of f, unless an administrator has put it on the node to.
func (j *filesJob) moveOne(ctx context.Context, f *record.Files, to string) error {
	if slices.Contains(retainingNodes(f), to) {
		return fault.New(fault.Conflict, "cannot move home %s of upstream %s: node %s has a copy from before the home was restored", f.ID.Owner(), f.ID.Alias, to).
			WithHint("to serve that copy instead, run: %s --unused --to %s; to delete it, run: %[1]s --node %[2]s --unused --discard", filesCommand(f), to)
	}
	if !j.transfers || !f.Home || f.Node == to {
		return j.useCopy(ctx, f, to)
	}
	inspect := homes.Query{Alias: f.ID.Alias, Inspect: f}
	target, err := j.query(ctx, to, inspect)
	if err != nil {
		return err
	}
	if target.Inspection.HasHome {
		return j.useCopy(ctx, f, to)
	}
	if j.reports[f.Node] == nil {
		return fault.New(fault.Precondition, "cannot move home %s of upstream %s: node %s does not respond, and node %s has no copy", f.ID.Owner(), f.ID.Alias, f.Node, to).
			WithHint("start that node, or copy the files there first; if the node is lost, run: mcpraft upstreams files --node %s --restore", f.Node)
	}
	if len(f.Paths) > 0 {
		source, err := j.query(ctx, f.Node, inspect)
		if err == nil && isOutdated(target.Inspection.Paths, source.Inspection.Paths) { // otherwise the original is gone
			return outdatedError(f, to)
		}
	}
	return j.transfer(ctx, f, to, j.Upstreams.MoveHome)
}

// useCopy binds f to the copy that an administrator has put on the node to. The copy must match its original, if the
// original can be read.
func (j *filesJob) useCopy(ctx context.Context, f *record.Files, to string) error {
	owner := f.ID.Owner()
	q := homes.Query{Alias: f.ID.Alias, Measure: []string{owner}}
	var source homes.Report
	if f.Node != to && j.reports[f.Node] != nil {
		var err error
		source, err = j.query(ctx, f.Node, q)
		if err != nil {
			return err
		}
	}

	// Only a request for one user passes a home on.
	q.KeepHolder = j.transfers && !j.filter.namesUser()
	q.Accept = f
	target, err := j.query(ctx, to, q)
	if err != nil {
		return err
	}
	original, hasOriginal := source.Sizes[owner]
	copied, hasCopy := target.Sizes[owner]
	canCompare := hasOriginal && hasCopy && !slices.Contains(source.Missing, filesKey(f.ID))
	if canCompare && isOutdated(copied, original) {
		return outdatedError(f, to)
	}
	if err := j.propose(ctx, &fsm.MoveFiles{ID: f.ID, From: f.Node, To: to}); err != nil {
		return err
	}
	j.succeed(f, to)
	return nil
}

func isOutdated(copied, original homes.Size) bool {
	return copied.Bytes != original.Bytes || copied.Modified < original.Modified
}

func outdatedError(f *record.Files, to string) error {
	return fault.New(fault.Precondition, "cannot move the files of upstream %s: the copy of %s on node %s is older than the original on node %s, or has another size", f.ID.Alias, f.ID.Owner(), to, f.Node).
		WithHint("stop the server with mcpraft upstreams disable %s, and copy the files again; to delete the copy of a home, run: %s --node %s --unused --discard", f.ID.Alias, filesCommand(f), to)
}

// serveUnused binds the selected files to their unused copies on the node to. The nodes that have served them so far
// set their homes aside.
func (j *filesJob) serveUnused(ctx context.Context, to string) error {
	report, err := j.query(ctx, to, homes.Query{Alias: j.filter.alias, Scan: true, Unused: true})
	if err != nil {
		return err
	}
	copies := slices.DeleteFunc(report.Unused, func(f record.Files) bool { return !j.filter.matches(f.ID, to) || !j.authorize(&f) })
	if len(copies) == 0 {
		j.note("a home that was set aside cannot be served with --to; see docs/guides/stdio-files.md#unused-copies")
	}
	j.each(ctx, "switching homes", copies, func(unused *record.Files) error {
		f, err := j.binding(ctx, unused.ID)
		if err != nil {
			return err
		}
		if f.Node == "" {
			return fault.New(fault.Precondition, "cannot serve home %s of upstream %s: the upstream keeps no such files", unused.ID.Owner(), unused.ID.Alias).
				WithHint("to see its settings, run: mcpraft upstreams show %s", unused.ID.Alias)
		}
		if _, err := j.query(ctx, to, homes.Query{Alias: f.ID.Alias, Accept: &f, KeepHolder: j.transfers}); err != nil {
			return err
		}
		if err := j.propose(ctx, &fsm.MoveFiles{ID: f.ID, From: f.Node, To: to}); err != nil {
			return err
		}
		j.succeed(&f, to)
		j.note("%s sets the replaced homes aside; to list them, run: mcpraft upstreams files --node %[1]s --unused", f.Node)
		return nil
	})
	return nil
}

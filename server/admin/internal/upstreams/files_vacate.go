package upstreams

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

// maxNamed limits the files that one error names.
const maxNamed = 10

// An Evacuation moves the homes off a node that is to be removed.
type Evacuation struct {
	job  *filesJob
	node string
}

// NewEvacuation returns the Evacuation of a node. The permission to remove the node covers its moves.
func (h *Handlers) NewEvacuation(c *operation.Call, node string) *Evacuation {
	j := h.newFilesJob(c, fileFilter{node: node})
	j.vacating = node
	return &Evacuation{job: j, node: node}
}

// Result returns the totals and the notes so far.
func (e *Evacuation) Result() adminapi.FilesChange { return e.job.result }

// Check returns the number of homes on the node. It returns an error if the node has files that Move would leave.
func (e *Evacuation) Check(ctx context.Context) (count int, err error) {
	j := e.job
	if err := j.load(ctx); err != nil {
		return 0, err
	}
	responds := j.reports[e.node] != nil
	if responds && j.transfers {
		if err := e.checkDisk(ctx); err != nil {
			return 0, err
		}
	}
	if !responds && len(j.retained) > 0 {
		j.note("%s may still have its own copies of restored homes (%d), with later writes; keep its disk if you need them", e.node, len(j.retained))
	}
	if len(j.bound) == 0 {
		return 0, nil
	}
	if !j.transfers {
		return 0, fault.New(fault.Conflict, "cannot remove node %s: it has files of upstream %s", e.node, j.bound[0].ID.Alias).
			WithHint("to list its files, run: mcpraft upstreams files --node %s; copy them and add --to NODE, or add --discard", e.node)
	}
	if !responds {
		return 0, fault.New(fault.Conflict, "cannot remove node %s: it does not respond, and has files of %s", e.node, nameUpstreams(j.bound)).
			WithHint("start it; if it is lost, first restore its homes: mcpraft upstreams files --node %s --restore", e.node)
	}
	if err := e.checkPaths(); err != nil {
		return 0, err
	}
	for _, f := range j.bound {
		if _, err := j.targets(&f, ""); err != nil {
			cause := fault.As(err)
			return 0, fault.New(fault.Conflict, "cannot remove node %s: %s", e.node, cause.Message).WithHint("%s", cause.Hint)
		}
	}
	return len(j.bound), nil
}

// checkDisk has the node bind all its files, and returns an error if it has unused copies or lacks a home.
func (e *Evacuation) checkDisk(ctx context.Context) error {
	e.job.call.ReportStep("checking the files on %s", e.node)
	report, err := e.job.query(ctx, e.node, homes.Query{Scan: true, Unused: true})
	if err != nil {
		return fault.New(fault.Conflict, "cannot remove node %s: cannot check its files: %s", e.node, fault.As(err).Message).
			WithHint("repeat the command")
	}
	if len(report.Unused) > 0 {
		return fault.New(fault.Conflict, "cannot remove node %s: only its disk has unused copies of files of %s", e.node, nameUpstreams(report.Unused)).
			WithHint("to list them, run: mcpraft upstreams files %s --node %s --unused; add --to %[2]s to serve them, or --discard to delete them", report.Unused[0].ID.Alias, e.node)
	}
	if len(report.Missing) > 0 {
		alias, _, _ := strings.Cut(report.Missing[0], "/")
		return fault.New(fault.Conflict, "cannot remove node %s: files of upstream %s are missing on it", e.node, alias).
			WithHint("first restore its homes: mcpraft upstreams files --node %s --restore", e.node)
	}
	if err := e.job.loadState(ctx); err != nil {
		return err
	}
	// A scan of many homes can time out, so only the check of a vacant node depends on it.
	if report.ScanError != "" && len(e.job.bound) == 0 {
		return fault.New(fault.Conflict, "cannot remove node %s: it cannot check all its files: %s", e.node, report.ScanError).
			WithHint("correct that on the node, and repeat the command; if you do not need its files, stop the node first")
	}
	if report.ScanError != "" { // a later check reports the copies
		return nil
	}
	return e.noteSetAside(ctx)
}

// noteSetAside reports the homes that the node has set aside. An administrator has chosen other copies, so they do not
// stop the removal.
func (e *Evacuation) noteSetAside(ctx context.Context) error {
	report, err := e.job.query(ctx, e.node, homes.Query{Copies: new(homes.CopyQuery)})
	if err != nil {
		return err
	}
	if len(report.Copies) > 0 {
		e.job.note("only the disk of %s has homes that were set aside, such as %s; copy the directories that end in .moved before "+
			"you erase the disk, if you need them", e.node, report.Copies[0].SetAside)
	}
	return nil
}

// checkPaths returns an error if paths outside the homes bind an upstream to the node.
func (e *Evacuation) checkPaths() error {
	var aliases, names []string
	for _, f := range e.job.bound {
		if f.Home && len(f.Paths) == 0 {
			continue
		}
		name := "upstream " + f.ID.Alias
		if paths := describeFiles(e.job.call, &f).Paths; len(paths) > 0 {
			name += " (" + strings.Join(paths, ", ") + ")"
		}
		aliases = append(aliases, f.ID.Alias)
		names = append(names, name)
	}
	if len(names) == 0 {
		return nil
	}
	return fault.New(fault.Conflict, "cannot remove node %s: the cluster does not move the paths outside the homes of %s", e.node, joinSome(names, len(names), ", ")).
		WithHint("disable each such upstream, copy its paths to another node, run mcpraft upstreams files %s --node %s --to NODE, and enable it; "+
			"if you do not need the paths, run: mcpraft upstreams files %[1]s --id shared --discard", aliases[0], e.node)
}

// Move runs Check, and moves the homes that it has found. It returns their number.
func (e *Evacuation) Move(ctx context.Context) (count int, err error) {
	count, err = e.Check(ctx)
	if err != nil || count == 0 {
		return 0, err
	}
	j := e.job
	j.each(ctx, "moving homes", j.bound, func(f *record.Files) error { return j.transfer(ctx, f, "", j.Upstreams.MoveHome) })
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	if j.result.Failed == 0 {
		return count, nil
	}
	var reasons []string
	for _, failure := range j.result.Failures {
		reasons = append(reasons, failure.Error.Message)
	}
	list := joinSome(reasons, int(j.result.Failed), "; ")
	return 0, fault.New(fault.Conflict, "cannot remove node %s: %d of its %d homes have not moved: %s", e.node, j.result.Failed, count, list).
		WithHint("%s", j.result.Failures[0].Error.Hint)
}

// RemainingFiles returns the files that are bound to a removed node, or nil. With unused, it includes the copies that
// the node has retained after a restore. It reads only this node's replica.
func RemainingFiles(ctx context.Context, c *operation.Call, node string, unused bool) (*adminapi.RemainingFiles, error) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	var remaining *adminapi.RemainingFiles
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil {
			return nil, err
		}
		isRetained := unused && slices.Contains(retainingNodes(&f), node)
		if f.Node != node && !isRetained {
			continue
		}
		item := describeFiles(c, &f)
		if isRetained {
			item.Node = node
			item.State = adminapi.FilesUnused
		}
		if remaining == nil {
			remaining = new(adminapi.RemainingFiles)
		}
		remaining.Count++
		if !f.Archive.ID.IsZero() {
			remaining.Archived++
		}
		if len(remaining.Items) < adminapi.MaxChangedFiles {
			remaining.Items = append(remaining.Items, item)
		}
	}
	return remaining, nil
}

// nameUpstreams names the upstreams of files, which are sorted by upstream.
func nameUpstreams(files []record.Files) string {
	var names []string
	for _, f := range files {
		names = append(names, "upstream "+f.ID.Alias)
	}
	names = slices.Compact(names)
	return joinSome(names, len(names), ", ")
}

// joinSome joins up to maxNamed items, and counts the rest of total.
func joinSome(items []string, total int, separator string) string {
	items = items[:min(len(items), maxNamed)]
	text := strings.Join(items, separator)
	if total > len(items) {
		text += fmt.Sprintf("%sand %d more", separator, total-len(items))
	}
	return text
}

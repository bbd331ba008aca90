package upstreams

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/homes"
)

const moveTimeout = 5 * time.Minute

func (h *Handlers) moveFiles(ctx context.Context, c *operation.Call, r *adminapi.MoveFilesRequest) (moved adminapi.MovedFiles, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return moved, info, err
	}
	if r.Discard == (r.To != "") {
		return moved, info, fault.New(fault.Invalid, "invalid request: must have either to or discard")
	}
	filter, err := h.newFileFilter(ctx, c, r.Alias, r.Node, r.User, r.ID)
	if err != nil {
		return moved, info, err
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return moved, info, err
	}
	defer view.Close()
	bound, _, err := filter.bindings(view, "", -1)
	if err != nil {
		return moved, info, err
	}
	nodes, err := operation.NodeNames(view)
	if err == nil && r.To != "" {
		err = h.checkCopies(ctx, bound, nodes, r.To)
	}
	if err != nil {
		return moved, info, err
	}
	for _, f := range bound {
		move := &fsm.MoveFiles{ID: f.ID, From: f.Node, To: r.To}
		if r.Discard { // no node may announce an earlier copy
			move.Others = nodes
		}
		if _, info, err = c.Propose(ctx, r.WriteOptions, r, move); err != nil {
			return moved, info, err
		}
		moved.Count++
	}
	// A node that does not respond acts when it is back.
	h.queryFiles(ctx, nodes, func(string) homes.Query { return homes.Query{Alias: r.Alias, MinIndex: info.Index, Scan: true} })
	return moved, info, nil
}

// checkCopies returns an error unless the node to has a copy of all files. A copy must match its original, if the
// original can be read.
func (h *Handlers) checkCopies(ctx context.Context, bound []record.Files, members []string, to string) error {
	if !slices.Contains(members, to) {
		return fault.New(fault.NotFound, "node %.64q is not a member", to).WithHint("to list the members, run: mcpraft cluster members")
	}
	absent := make(map[string]bool)
	for _, f := range bound {
		owner := f.ID.Owner()
		q := homes.Query{Alias: f.ID.Alias, Measure: []string{owner}}
		var source *homes.Report
		if f.Node != to && !absent[f.Node] {
			source = h.queryFiles(ctx, []string{f.Node}, func(string) homes.Query { return q })[f.Node]
			absent[f.Node] = source == nil
		}
		q.Accept = &f
		target, err := h.Upstreams.Files(ctx, to, q)
		if err != nil {
			return err
		}
		if source == nil || slices.Contains(source.Missing, fsm.FilesKey(f.ID.Alias, owner)) {
			continue
		}
		original, measured := source.Sizes[owner]
		if copied, ok := target.Sizes[owner]; ok && measured && (copied.Bytes != original.Bytes || copied.Modified < original.Modified) {
			return fault.New(fault.Precondition, "cannot move the files of upstream %s: the copy of %s on node %s is older than the original on node %s, or has another size", f.ID.Alias, owner, to, f.Node).
				WithHint("stop the server with mcpraft upstreams disable %s, and copy the files again", f.ID.Alias)
		}
	}
	return nil
}

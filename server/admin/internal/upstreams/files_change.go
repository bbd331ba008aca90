package upstreams

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// moveTimeout limits upstreams.move_files, which reports no progress.
const moveTimeout = 5 * time.Minute

func (h *Handlers) changeFiles(ctx context.Context, c *operation.Call, spec *adminapi.FilesChangeSpec) (adminapi.FilesChange, adminapi.Info, error) {
	j, err := h.runFilesJob(ctx, c, spec)
	if err != nil {
		return adminapi.FilesChange{}, adminapi.Info{}, err
	}
	slices.SortFunc(j.result.Items, compareFiles)
	slices.SortFunc(j.result.Failures, func(a, b adminapi.FilesFailure) int { return compareFiles(a.Files, b.Files) })
	return j.result, j.info, nil
}

func compareFiles(a, b adminapi.Files) int {
	return cmp.Or(cmp.Compare(a.Upstream, b.Upstream), cmp.Compare(a.User, b.User), cmp.Compare(a.ID, b.ID))
}

// moveFiles is like changeFiles for one upstream, but fails if any home has failed.
func (h *Handlers) moveFiles(ctx context.Context, c *operation.Call, r *adminapi.MoveFilesRequest) (adminapi.MovedFiles, adminapi.Info, error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return adminapi.MovedFiles{}, adminapi.Info{}, err
	}
	if r.Discard == (r.To != "") {
		return adminapi.MovedFiles{}, adminapi.Info{}, fault.New(fault.Invalid, "invalid request: must have either to or discard")
	}
	spec := &adminapi.FilesChangeSpec{Upstream: r.Alias, Node: r.Node, User: r.User, ID: r.ID, To: r.To, Discard: r.Discard}
	j, err := h.runFilesJob(ctx, c, spec)
	if err != nil {
		return adminapi.MovedFiles{}, adminapi.Info{}, err
	}
	return adminapi.MovedFiles{Count: j.result.Count}, j.info, j.firstError
}

func (h *Handlers) runFilesJob(ctx context.Context, c *operation.Call, spec *adminapi.FilesChangeSpec) (*filesJob, error) {
	if err := validFilesChange(spec); err != nil {
		return nil, err
	}
	timed, cancel := context.WithTimeout(ctx, operation.Timeout)
	defer cancel()
	filter, err := h.newFileFilter(timed, c, spec.Upstream, spec.Node, spec.User, spec.ID)
	if err != nil {
		return nil, err
	}
	j := h.newFilesJob(c, filter)
	if err := j.load(ctx); err != nil {
		return nil, err
	}
	if err := j.checkSpec(spec); err != nil {
		return nil, err
	}
	j.bound = slices.DeleteFunc(j.bound, func(f record.Files) bool { return !j.authorize(&f) })

	switch {
	case spec.Discard:
		err = j.discard(ctx, spec)
	case spec.Restore:
		j.restore(ctx, spec)
	case spec.Unused:
		err = j.serveUnused(ctx, spec.To)
	default:
		j.moveTo(ctx, spec.To)
	}
	c.Audited = j.audited && j.result.Failed == 0
	if err != nil {
		return nil, err
	}
	if j.audited {
		j.settle(ctx)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if j.result.Count+j.result.Copies+j.result.Failed == 0 && spec.Upstream != "" {
		return j, j.checkUpstream(ctx, spec.Upstream)
	}
	return j, nil
}

func validFilesChange(spec *adminapi.FilesChangeSpec) error {
	places := spec.To != "" || spec.Restore
	switch {
	case spec.Upstream+spec.Node+spec.User+spec.ID == "":
		return fault.New(fault.Invalid, "invalid request: must select files").WithHint("set upstream, node, user or id")
	case spec.Discard == places:
		return fault.New(fault.Invalid, "invalid request: must have to, restore or discard").WithHint("combine only to and restore")
	case spec.Unused && spec.Restore:
		return fault.New(fault.Invalid, "invalid request: an unused copy has no archive").WithHint("omit unused or restore")
	case spec.DryRun && !spec.Restore && !spec.Discard:
		return fault.New(fault.Invalid, "invalid request: dry_run needs restore or discard").WithHint("to see the files, list them")
	}
	return nil
}

// checkSpec rejects a request that no home could satisfy.
func (j *filesJob) checkSpec(spec *adminapi.FilesChangeSpec) error {
	needsTransfers := spec.Restore || spec.Unused && spec.Discard
	if needsTransfers && !j.transfers {
		return fault.New(fault.Unsupported, "cannot change the files: the request needs cluster version %d", fsm.HomeArchivesSince).
			WithHint("upgrade all nodes; to see which are left, run: mcpraft status")
	}
	selectsNothing := len(j.bound) == 0 && !spec.Unused
	if spec.To == "" || selectsNothing {
		return nil
	}
	if !slices.Contains(j.memberNames(), spec.To) {
		return fault.New(fault.NotFound, "node %.64q is not a member", spec.To).WithHint("to list the members, run: mcpraft cluster members")
	}
	if j.reports[spec.To] == nil {
		return fault.New(fault.Conflict, "cannot move the files to node %s: it does not respond", spec.To).
			WithHint("start it or choose another node; to check the nodes, run: mcpraft status")
	}
	return nil
}

// authorize reports whether the caller is allowed to change f. Denied files count as a failure if the caller can list
// them, so that a discard does not seem to be complete.
func (j *filesJob) authorize(f *record.Files) bool {
	upstream := operation.UpstreamNamed(f.ID.Alias)
	err := j.call.CheckAllowed(adminapi.OpMoveFiles.String(), upstream)
	if err != nil && j.call.AllowedAny(upstream, adminapi.OpFiles) {
		j.fail(f, err)
	}
	return err == nil
}

// checkUpstream returns an error if the upstream does not exist.
func (j *filesJob) checkUpstream(ctx context.Context, alias string) error {
	view, err := j.view(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	_, err = view.Upstream(0, alias)
	return err
}

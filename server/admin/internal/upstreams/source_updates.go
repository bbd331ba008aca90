package upstreams

import (
	"context"
	"fmt"
	"iter"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/sources"
)

func updates(ctx context.Context, c *operation.Call, r *adminapi.UpdatesRequest) (adminapi.Page[adminapi.Update], adminapi.Info, error) {
	read := func(view *fsm.View) iter.Seq2[sources.Tracked, error] { return sources.AllTracked(view, r.After) }
	return operation.List(ctx, c, r.ReadOptions, r.Limit, read, operation.Listing[sources.Tracked, adminapi.Update]{
		Kind: record.PatternUpstream,
		Key:  func(t *sources.Tracked) string { return t.Alias },
		Size: func(t *sources.Tracked) int {
			return 256 + len(t.Pinned) + len(t.Latest) + len(t.Message) + len(t.Error)
		},
		Show: (*sources.Tracked).Update,
	})
}

func (h *Handlers) checkUpdates(ctx context.Context, c *operation.Call, r *adminapi.CheckUpdatesRequest) (result adminapi.CheckedUpdates, info adminapi.Info, err error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, "it changes no configuration"); err != nil {
		return result, info, err
	}
	if _, info, err = h.enabledSources(ctx, c, adminapi.ReadOptions{}); err != nil { // Check reads the local replica, which is now current
		return result, info, err
	}
	result.Remaining, err = h.Sources.Check(ctx, func(t *sources.Tracked) bool { return c.CanSee(operation.UpstreamNamed(t.Alias)) })
	return result, info, err
}

const maxUpdateNotices = 5

// UpdateNotices describes the enabled upstreams that the caller is allowed to see. It ignores errors,
// because the rest of the status is still useful.
func UpdateNotices(ctx context.Context, c *operation.Call) (notices []string) {
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any)
	if err != nil {
		return nil
	}
	defer view.Close()
	for t, err := range sources.AllTracked(view, "") {
		if err != nil {
			break
		}
		update := t.Update()
		if notice := update.Notice(); notice != "" && !t.Disabled && c.AllowedAny(operation.UpstreamNamed(t.Alias), adminapi.OpUpstreams) {
			notices = append(notices, notice)
		}
	}
	if more := len(notices) - maxUpdateNotices; more > 1 {
		notices = append(notices[:maxUpdateNotices], fmt.Sprintf("%d more upstreams have notices; to list them, run: mcpraft upstreams outdated", more))
	}
	return notices
}

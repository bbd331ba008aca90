package cluster

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/logbuffer"
)

// logs returns recent lines of this node's log.
func (h *Handlers) logs(ctx context.Context, c *operation.Call, r *adminapi.LogsRequest) (adminapi.NodeLog, adminapi.Info, error) {
	none := adminapi.NodeLog{}
	q := logbuffer.Query{After: r.After, Level: slog.LevelDebug, MaxLines: int(min(r.Limit, adminapi.MaxNodeLogLines+1)), MaxBytes: operation.MaxPageBytes}
	switch {
	case r.Limit == 0:
		q.MaxLines = adminapi.DefaultNodeLogLines
	case r.Limit > adminapi.MaxNodeLogLines:
		return none, adminapi.Info{}, fault.InvalidValue("limit", "%d: a node retains at most %d lines", r.Limit, adminapi.MaxNodeLogLines)
	}
	if words := []string{"debug", "info", "warn", "error"}; r.Level != "" && !slices.Contains(words, r.Level) {
		return none, adminapi.Info{}, fault.InvalidValue("level", "%q: must be one of %s", r.Level, strings.Join(words, ", "))
	}
	if r.Level != "" {
		_ = q.Level.UnmarshalText([]byte(r.Level)) // validated above
	}
	info, err := diagnosticInfo(ctx, c, r.ReadOptions)
	if err != nil {
		return none, info, err
	}
	log := adminapi.NodeLog{Node: h.Node, Lines: []adminapi.NodeLogLine{}}
	if h.Log != nil {
		lines, next, missed := h.Log.Read(q)
		for _, line := range lines {
			log.Lines = append(log.Lines, adminapi.NodeLogLine{Number: line.Number, Line: line.Text})
		}
		log.Next, log.Missed = next, missed
	}
	return log, info, nil
}

// diagnosticInfo returns the Info for a diagnostic request. Unless o sets options, it ignores
// errors: diagnostics do not need the state, and unreadable state may be the very problem.
func diagnosticInfo(ctx context.Context, c *operation.Call, o adminapi.ReadOptions) (adminapi.Info, error) {
	view, info, err := c.View(ctx, o, adminapi.Any)
	if err == nil {
		view.Close()
	}
	if o == (adminapi.ReadOptions{}) {
		err = nil
	}
	return info, err
}

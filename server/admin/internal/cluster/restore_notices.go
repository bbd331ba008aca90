package cluster

import (
	"context"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// restoreNotices names the operations that a restore has hidden, of the upstreams that the caller is allowed
// to see. It ignores errors, because the rest of the status is still useful.
func restoreNotices(ctx context.Context, c *operation.Call) (notices []string) {
	const shown = 5
	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any)
	if err != nil {
		return nil
	}
	defer view.Close()
	hidden, _ := view.HiddenTools(0)
	for _, rule := range hidden.Rules {
		if of, _ := record.ParsePattern(rule.Of); rule.By == record.RestoreActor && c.AllowedAny(operation.UpstreamNamed(of.Server), adminapi.OpUpstreams) {
			notices = append(notices, rule.Conflict())
		}
	}
	if more := len(notices) - shown; more > 1 {
		notices = append(notices[:shown], fmt.Sprintf("a restore has hidden %d more operations; to list them, run: mcpraft tools ls --all", more))
	}
	return notices
}

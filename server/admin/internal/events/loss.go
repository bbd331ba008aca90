package events

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func (h *Handlers) acknowledgeAudit(ctx context.Context, c *operation.Call, r *adminapi.AcknowledgeAuditSpec) (adminapi.AcknowledgedAudit, adminapi.Info, error) {
	done := adminapi.AcknowledgedAudit{DryRun: r.DryRun, Losses: []adminapi.AuditLoss{}}
	if !r.DryRun || r.Reason != "" {
		if err := record.ValidText("reason", r.Reason, record.MaxLossReason); err != nil {
			return done, adminapi.Info{}, err
		}
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return done, info, err
	}
	defer view.Close()
	losses, err := h.Reader.Losses(ctx, view)
	if err != nil {
		return done, info, err
	}
	for i := range losses {
		losses[i].Reason = r.Reason
		done.Losses = append(done.Losses, adminapi.AuditLossOf(&losses[i]))
	}
	if len(losses) > 0 && !r.DryRun {
		_, info, err = c.Propose(ctx, adminapi.WriteOptions{}, r, &fsm.AcknowledgeLoss{Losses: losses})
	}
	return done, info, err
}

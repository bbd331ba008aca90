package apply

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/consequences"
	"github.com/mcpraft/mcpraft/server/admin/internal/objects"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// preview plans one request as a dry run, and returns its consequences or its rejection.
func (h *Handlers) preview(ctx context.Context, c *operation.Call, r *adminapi.PreviewRequest) (adminapi.Preview, adminapi.Info, error) {
	route, request, err := h.previewedRequest(c, &r.PreviewSpec)
	if err != nil {
		return adminapi.Preview{}, adminapi.Info{}, err
	}
	base, info, err := c.View(ctx, r.ReadOptions, adminapi.Linearizable)
	if err != nil {
		return adminapi.Preview{}, info, err
	}
	defer base.Close()
	var plan *objects.Planner
	planned, err := h.planRequest(ctx, c, base, &adminapi.ApplySpec{DryRun: true}, nil, func(p *objects.Planner) error {
		plan = p
		return p.Run(route.Op.Op, request)
	})
	result := adminapi.Preview{Consequences: []adminapi.Consequence{}}
	switch {
	case err == nil:
		defer planned.View.Close()
	case plan != nil && isRejection(err):
		result.Rejection = new(adminapi.ErrorOf(fault.As(err), c.RequestID))
	default:
		return adminapi.Preview{}, info, err
	}
	found, err := consequences.Of(plan, result.Rejection != nil)
	if err != nil {
		return adminapi.Preview{}, info, err
	}
	result.Consequences = append(result.Consequences, found...)
	return result, info, nil
}

// isRejection reports whether err follows from the request, its caller and the state.
func isRejection(err error) bool {
	switch fault.Of(err) {
	case fault.Invalid, fault.Forbidden, fault.NotFound, fault.Conflict, fault.Precondition, fault.Quota, fault.TooLarge, fault.Unsupported:
		return true
	}
	return false
}

// withPreventedLoss adds to the rejection of a plan what the plan would have destroyed.
func (p *applier) withPreventedLoss(rejection error) error {
	prevented, err := consequences.Of(p.Planner, true)
	if err != nil || len(prevented) == 0 {
		return rejection
	}
	explained := fault.As(rejection).Clone()
	if explained.Hint != "" {
		return explained.WithHint("%s; %s", prevented[0].Message, explained.Hint)
	}
	return explained.WithHint("%s", prevented[0].Message)
}

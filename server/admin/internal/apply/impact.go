package apply

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/admin/internal/people"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/usage"
)

// prepareImpact authorizes a request for the impact of a plan, and then calls FlushUsage. The impact
// requires users.read, because even the counts for a planned block reveal what one user does.
func (h *Handlers) prepareImpact(ctx context.Context, c *operation.Call, spec *adminapi.ApplySpec) (missing []string, err error) {
	if spec.Impact == 0 {
		return nil, nil
	}
	if !spec.DryRun {
		return nil, fault.New(fault.Invalid, "impact requires dry_run")
	}
	if err := usage.CheckWindow(spec.Impact.Duration()); err != nil {
		return nil, err
	}
	if c.Rights.MaySome(c.Act(record.MayReadUsage, operation.AllUpstreams)) == "" {
		return nil, c.CheckAllowed(record.MayReadUsage, operation.AllUpstreams)
	}
	if err := c.CheckReadsUsers(); err != nil {
		return nil, err
	}
	return h.People.FlushUsage(ctx, c)
}

// impact evaluates the recorded uses against the plan.
func (p *applier) impact(missing []string) (*adminapi.Impact, error) {
	timeout := people.ImpactTimeout
	if deadline, ok := p.Ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)*3/4) // leaves time for the response
	}
	ctx, cancel := context.WithTimeout(p.Ctx, timeout)
	defer cancel()
	draft := p.Draft.View()
	defer draft.Close()
	impact, err := p.h.People.UsageHistory(ctx, p.Call, p.Base, missing).Impact(ctx, p.Spec.Impact.Duration(), draft, p.Result.Changes)
	if err == nil && !p.Call.AllowedAny(operation.AllUpstreams, adminapi.OpUsageReport) {
		impact.NotEvaluated = append(impact.NotEvaluated, "servers on which you lack "+record.MayReadUsage)
	}
	return impact, err
}

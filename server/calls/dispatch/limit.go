package dispatch

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/policy/ratelimit"
)

// take counts the client message of t against the rate limits that match it. It returns nil if
// nothing was counted. If the configuration has been switched, take counts nothing and returns
// configgate.ErrSwitched, even if a limit rejects the message.
func (d *Dispatcher) take(ctx context.Context, t *Target) (*ratelimit.Taken, error) {
	taken, err := d.count(ctx, t)
	if switched := t.ticket().Check(); switched != nil {
		t.call.refund()
		return nil, switched
	}
	return taken, err
}

// count implements take, without regard to the configuration.
func (d *Dispatcher) count(ctx context.Context, t *Target) (*ratelimit.Taken, error) {
	if t.of == nil || t.call.counted || t.shape == shapeControl {
		return nil, nil //nolint:nilnil // no limit applies
	}
	call := t.limitCall()
	taken, err := d.limits.Take(ctx, &call)
	return taken, d.charge(t, taken, err)
}

// limitCall describes t to the rate limits. Notifications and subscriptions cannot wait.
func (t *Target) limitCall() ratelimit.Call {
	call := ratelimit.Call{Caller: &t.of.Request.Caller, On: record.Pattern{What: t.kind, Server: t.server, Name: t.item}, Via: t.via}
	if t.shape == shapeExtension {
		call.On.What, call.On.Name = record.PatternServer, t.server
	}
	switch {
	case !t.call.canWait:
	case t.call.sends <= 1:
		call.Arrived = t.Received()
	default: // after an approval or a login, which can take much longer
		call.Arrived = time.Now()
	}
	return call
}

// charge records the decision of the rate limits on t, and returns the error for the client.
func (d *Dispatcher) charge(t *Target, taken *ratelimit.Taken, err error) error {
	t.call.charge, t.call.counted = taken, err == nil
	if refused := ratelimit.RefusedOf(err); refused != nil {
		if refused.CanWait {
			return ErrMustWait
		}
		exhausted := refused.Limit
		exhausted.Refused = true
		t.reportLimit(exhausted)
		if refused.Why != ratelimit.UsedUp {
			return fault.New(fault.Quota, "rate limit %s: cannot determine the remaining quota right now, try again in %s: %w", refused.Name, formatRoundedUp(refused.Reset), mcp.ErrRateLimited).
				After(refused.Reset).WithDetail(callcause.DetailRule, refused.Name)
		}
		denial := rateLimited(&refused.Limit)
		caller, subjects := &t.of.Request.Caller, d.limits.Subjects(refused.Name)
		if doubt := caller.Doubt(subjects...); doubt != "" {
			denial.Message += " (" + doubt + ")"
		}
		if advice := caller.Advice(caller.Restricted(subjects...)); advice != "" {
			denial = denial.WithDetail(exchange.DetailAdvice, advice)
		}
		return denial.WithDetail(callcause.DetailRule, refused.Name)
	}
	if taken != nil {
		t.reportLimit(taken.Nearest())
	}
	return err
}

// reportLimit sets the limit for the headers of the response. After a wait, the transport may be writing
// those headers already.
func (t *Target) reportLimit(l exchange.Limit) {
	if t.call.sends <= 1 && !t.call.queued {
		t.of.Limit = l
	}
}

// rateLimited returns the error for an exhausted limit. The message names the limit and the retry
// time, because a model reads nothing else.
func rateLimited(l *exchange.Limit) *fault.Error {
	switch l.Limit {
	case 0:
		return fault.New(fault.Forbidden, "rate limit %s allows no calls: %w", l.Name, mcp.ErrRateLimited).
			WithHint("do not retry; ask an administrator of this gateway")
	case 1:
		return fault.New(fault.Quota, "rate limit %s: reached the limit of 1 call %s, try again in %s: %w", l.Name, each(l.Window), formatRoundedUp(l.Reset), mcp.ErrRateLimited).After(l.Reset)
	default:
		return fault.New(fault.Quota, "rate limit %s: reached the limit of %d calls %s, try again in %s: %w", l.Name, l.Limit, each(l.Window), formatRoundedUp(l.Reset), mcp.ErrRateLimited).After(l.Reset)
	}
}

// each formats a window as a rate, such as "a minute".
func each(window time.Duration) string {
	switch window {
	case time.Second:
		return "per second"
	case time.Minute:
		return "per minute"
	case time.Hour:
		return "per hour"
	case 24 * time.Hour:
		return "per day"
	}
	if window%time.Second != 0 {
		return fmt.Sprintf("per %d ms", window.Milliseconds())
	}
	return "per " + formatRoundedUp(window)
}

// formatRoundedUp formats d in a single unit, rounded up.
func formatRoundedUp(d time.Duration) string {
	for _, u := range []struct {
		one  time.Duration
		name string
	}{{time.Second, "s"}, {time.Minute, "min"}, {time.Hour, "h"}} {
		if n := max(1, (d+u.one-1)/u.one); n < 120 {
			return fmt.Sprintf("%d %s", n, u.name)
		}
	}
	return fmt.Sprintf("%d days", (d+24*time.Hour-1)/(24*time.Hour))
}

package upstream

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
)

// Without a health check, a node probes a process only if its calls get no response. The node reports a
// process that also ignores the probes, but does not kill it: a server that handles one request at a time
// may be in the middle of a write.

// hangCheckInterval is how often a node looks for calls that get no response.
const hangCheckInterval = 2 * time.Second

// backlogSilence is how long a process with several calls can be silent before it is probed. Some clients
// give up on a call without canceling it.
const backlogSilence = 30 * time.Second

// recordSilence records that a call has failed with err, and that the process has sent nothing since the
// call began. It adds that possible cause to the hint of a request timeout.
func (ch *channel) recordSilence(ctx context.Context, err error) {
	l := ch.childLink()
	l.abandonedAt.Store(time.Now().UnixNano())
	wait.Wake(l.mayHang)
	f, ok := errors.AsType[*fault.Error](err)
	if !ok || f.Kind != fault.Timeout || ctx.Err() != nil {
		return
	}
	ch.recordHang()
	if healthy, _ := l.child.Slot.Health.Healthy(); !healthy {
		f.Hint = "" // a longer timeout is unlikely to help
	}
	f.Hint = strings.TrimSuffix("the process has sent nothing since the call began; if it hangs, run: mcpraft upstreams restart "+ch.up.rec.Alias+"; "+f.Hint, "; ")
}

// recordHang counts a request without a response. A health check counts only its own probes, because it
// kills the process.
func (ch *channel) recordHang() {
	c, alias := ch.childLink().child, ch.up.rec.Alias
	reason := "its process has stopped responding; run: mcpraft upstreams restart " + alias + "; to restart it automatically, set --health-interval"
	if !ch.up.settings().checks.probes && c.Slot.Health.RecordFailure(reason) {
		ch.up.log.Warn("process is failing", "claim", c.Slot.Name, "pid", c.Proc.PID(), "failures", c.Slot.Health.Failures())
	}
}

// A hangDetector decides when to probe a process that has no health check.
type hangDetector struct {
	link         *childLink
	backlogSince time.Time // zero unless several calls are running
	lastProbe    time.Time
}

// isCalm reports whether shouldProbe would return false until the link signals mayHang.
func (d *hangDetector) isCalm() bool {
	c := d.link.child
	if c.Calls() >= DefaultCheckThreshold {
		return false
	}
	d.backlogSince = time.Time{}
	return d.link.abandonedAt.Load() <= c.Slot.Health.LastResponse()
}

// shouldProbe must be called every hangCheckInterval, unless isCalm is true. The probes end once the process is
// reported, so that they do not fill its input. Its response to any of them ends the report.
func (d *hangDetector) shouldProbe() bool {
	c := d.link.child
	if c.Calls() < DefaultCheckThreshold {
		d.backlogSince = time.Time{}
	} else if d.backlogSince.IsZero() {
		d.backlogSince = time.Now()
	}
	responded := time.Unix(0, c.Slot.Health.LastResponse())
	if healthy, _ := c.Slot.Health.Healthy(); !healthy && d.lastProbe.After(responded) {
		return false
	}
	stuck := !d.backlogSince.IsZero() && min(time.Since(d.backlogSince), time.Since(responded)) > backlogSilence
	if !stuck && d.link.abandonedAt.Load() <= responded.UnixNano() {
		return false
	}
	d.lastProbe = time.Now()
	return true
}

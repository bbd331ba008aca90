package upstream

import (
	"context"
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// probeWhenIdle probes a process whenever it has been silent for the check interval, and kills it
// when consecutive failures reach the threshold. The supervisor then handles the failure as the
// upstream record specifies. While the record has no health check, probeWhenIdle only reports a process
// that hangs. It returns when the process ends.
func (ch *channel) probeWhenIdle(c *stdio.Child, st *sessionState) {
	h := &c.Slot.Health
	knowsPing, method := false, mcp.Ping
	if st.version.Modern() {
		method = mcp.Discover // the modern era has no ping
	}
	var took time.Duration
	hang := hangDetector{link: ch.childLink()}
	for {
		now := ch.up.settings()
		k := now.checks
		h.SetThreshold(k.threshold)
		if !k.probes && hang.isCalm() {
			select {
			case <-hang.link.mayHang:
			case <-now.outdated:
			case <-ch.mux.Done():
				return
			}
			continue
		}
		pause := hangCheckInterval
		if k.probes {
			pause = max(0, k.interval-took)
		}
		select {
		case <-time.After(pause):
		case <-now.outdated:
			continue
		case <-ch.mux.Done():
			return
		}
		if took = 0; k.probes && h.RespondedWithin(k.interval) || !k.probes && !hang.shouldProbe() {
			continue
		}
		before, started := h.LastResponse(), time.Now()
		pong := ch.probe(st, method)
		knowsPing = knowsPing || pong
		if !pong && !knowsPing { // some servers ignore ping, in violation of the specification
			ch.probe(st, mcp.ToolsList)
		}
		took = time.Since(started)
		if h.LastResponse() != before || ch.ended() || c.Stopping() || c.Proc.PausedSince(started) {
			continue
		}
		if !k.probes {
			ch.recordHang()
			continue
		}
		if h.RecordFailure("it does not respond to pings") {
			claim, _ := c.Claim()
			ch.up.log.Warn("process is failing", "claim", claim, "pid", c.Proc.PID(), "failures", k.threshold)
		}
		if h.Failures() >= k.threshold {
			c.Proc.Kill(fmt.Sprintf("it did not respond to %d consecutive probes", k.threshold))
			return
		}
	}
}

// probe sends a request to the process and reports whether it responded. An error response counts.
func (ch *channel) probe(st *sessionState, method string) bool {
	ctx, cancel := context.WithTimeoutCause(context.Background(), ch.up.settings().checks.timeout, errTimeout)
	defer cancel()
	p := &path{up: ch.up, state: st}
	_, err := p.roundTrip(ctx, new(Caller), mcp.Request(mcp.NumberID(0), method, nil))
	return err == nil
}

// recordChildResponse records that the process has sent a message.
func (up *upstream) recordChildResponse(c *stdio.Child) {
	if changed, after := c.Slot.Health.RecordResponse(); changed {
		up.log.Info("process has recovered", "claim", c.Slot.Name, "pid", c.Proc.PID(), "after", after.Round(time.Millisecond).String())
	}
}

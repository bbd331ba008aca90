package upstream

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/stdio"
)

// A process drains before every planned stop: it finishes its running calls and receives no new calls.
// New calls wait in awaitChild, because the next process of a slot starts only after the previous process
// has exited. Removing or disabling the upstream, a logout and the loss of the claim stop a process
// immediately, also during a drain.

// defaultDrainTimeout leaves a queued call time to finish within the minute that many clients wait.
const defaultDrainTimeout = 30 * time.Second

// childLink returns the link to the process of ch, or nil if ch is nil or a network connection.
func (ch *channel) childLink() *childLink {
	if ch == nil {
		return nil
	}
	l, _ := ch.link.(*childLink)
	return l
}

// stopWhenOutdated drains and stops the process of ch when its upstream is retired or a drain is
// requested. It retires the upstream after a change to env_files or to the files for which the
// sandbox was built. It also stops an idle process that starts on demand. It returns when the process ends.
func (ch *channel) stopWhenOutdated(k sessionKey) {
	up, c := ch.up, ch.childLink().child
	filesChanged := c.Proc.WatchEnvFiles()
	stopChecks := up.checkRegularly(func() {
		if !c.IsDraining() {
			up.drainIfIdle(k, c)
			up.retireIfOutdated(c, filesChanged)
		}
	})
	defer stopChecks()
	select {
	case <-up.ctx.Done():
		c.Drain()
	case <-c.Draining():
	case <-ch.mux.Done():
		return
	}
	if !up.ups.children.leaving() { // otherwise the deadline of Leave applies
		ch.finishDrain()
	}
}

// retireIfOutdated has the upstream replaced if the files with which c has started are outdated.
func (up *upstream) retireIfOutdated(c *stdio.Child, envFilesChanged func() bool) {
	var reason string
	switch {
	case envFilesChanged():
		reason = "a file in env_files has changed"
	case c.Proc.SandboxOutdated():
		reason = "a Kubernetes volume was updated, and the sandbox denies its new files"
	case c.Proc.CanReadSecret():
		reason = "a protected file was replaced with a file that the sandbox does not hide"
	default:
		return
	}
	if !up.outdated.Swap(true) {
		up.log.Info("restarting processes", "reason", reason)
		c.Slot.Log.Say("mcpraft: restarting, because " + reason)
		up.ups.Changed(up.rec.Alias)
	}
}

// RestartChanged drains and replaces this node's processes of each command whose definition has changed.
func (u *Upstreams) RestartChanged() {
	for _, up := range u.all() {
		if up.commandChanged() {
			up.outdated.Store(true)
			u.Changed(up.rec.Alias)
		}
	}
}

// finishDrain stops a draining process after its last call, or at the timeout in the latest record.
func (ch *channel) finishDrain() {
	up, l := ch.up, ch.childLink()
	for began := time.Now(); ; {
		latest := cmp.Or(up.ups.cached(up.rec.Alias), up).settings()
		timeout := cmp.Or(milliseconds(latest.FailoverTimeout), defaultDrainTimeout)
		select {
		case <-latest.outdated:
			continue
		case <-l.child.Drain():
		case <-ch.mux.Done():
		case <-time.After(timeout - time.Since(began)):
			l.drainExpired.Store(&timeout)
			up.log.Warn("stopping a process whose calls did not finish in time", "claim", l.child.Slot.Name, "calls", l.child.Calls(), "timeout", timeout.String())
		}
		break
	}
	ch.close()
	<-ch.mux.Done()
	up.ups.children.requestReconcile(l.child.Slot.Name) // see releaseWhenDrained
}

// acceptsCalls reports whether the session has a process for new calls. It detaches a draining process,
// so that ensureOpen starts its successor.
func (s *session) acceptsCalls() bool {
	st := s.openState(nil)
	if st != nil && st.channel.childLink().child.IsDraining() {
		s.clearState(st)
		return false
	}
	return st != nil
}

// run sends a caller's request to the process and waits for the response. If the process is about to be
// replaced, run sends nothing and returns an error that makes route try again.
func (l *childLink) run(ctx context.Context, out *call) (*mcp.Message, error) {
	c, alias := l.child, out.up.rec.Alias
	var err error
	if bound := out.delivery.bound(); bound && !c.Continue() {
		err = errChannelEnded
	} else if !bound && (out.up.ctx.Err() != nil || !c.Enter()) {
		err = errNotHeld(c.Slot.Name)
	}
	if err != nil {
		out.endSpan(nil, err)
		return nil, err
	}
	defer c.Exit()
	if c.Calls() >= DefaultCheckThreshold {
		wait.Wake(l.mayHang)
	}
	if err := l.beginRequest(ctx); err != nil {
		out.endSpan(nil, err)
		return nil, err
	}
	if out.path.channel().shared && out.sink != nil {
		out.sink = noRequestsSink{out.sink, out.up}
	}
	before := c.Slot.Health.LastResponse()
	reply, err := out.do(ctx)
	if unbound := l.home.End(ctx); unbound != nil && err == nil {
		return nil, out.up.unboundError(unbound)
	}
	if timeout := l.drainExpired.Load(); timeout != nil && errors.Is(err, demux.ErrStreamEnded) {
		return nil, fault.New(fault.OutcomeUnknown, "the process of upstream %q was replaced, and the call did not finish within %v of the change", alias, *timeout).
			WithDetail(callcause.Detail, callcause.ProcessExited).
			WithReason(fault.ReasonMayHaveRun).
			WithHint("the call may have been executed; to give calls more time, run: mcpraft upstreams set %s --failover-timeout 5m", alias).WithDetail("upstream", alias)
	}
	if eviction := c.Proc.Eviction(); eviction != nil && errors.Is(err, demux.ErrStreamEnded) {
		return nil, out.up.evictedError(eviction)
	}
	if err != nil && c.Slot.Health.LastResponse() == before {
		out.path.channel().recordSilence(ctx, err)
	}
	return reply, err
}

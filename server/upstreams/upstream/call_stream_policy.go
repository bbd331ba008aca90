package upstream

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// This file decides which calls wait for the session's GET stream before they are sent. Python SDK
// servers send progress and requests such as sampling on that stream, and drop them while it is not
// open. A listener opens it only some time after the session starts.

// ownedByCaller reports whether the client of c is the only user of the upstream session.
func (c *call) ownedByCaller() bool {
	if c.path.singleCall {
		return true
	}
	k := c.path.session.key
	return k.exclusive() && k.session == c.callerSession
}

// neverListens reports whether the client of c has no GET stream, which is true of modern clients.
func (c *call) neverListens() bool { return c.caller.Modern && c.callerSession == "" }

// ownedByUser reports whether c is from a modern client, in an upstream session that only clients of
// the same user share.
func (c *call) ownedByUser() bool {
	k, _ := c.up.keyFor(c.caller)
	return c.neverListens() && k.mode == modePerPrincipal
}

// usesGET reports whether messages about c may arrive on a GET stream.
func (c *call) usesGET() bool {
	return c.mayGetProgressOnGET() || c.mayGetRequestOnGET() || c.mayGetLogOnGET()
}

// needsGET reports whether c must wait for the GET stream before it is sent.
func (c *call) needsGET() bool {
	return c.mayGetProgressOnGET() && c.up.progress.expected() || c.mayGetRequestOnGET() || c.mayGetLogOnGET()
}

// mayGetLogOnGET reports whether c has requested logs, in a session of its user where its client has no
// listener. In a session of all users, the logs can be for any user.
func (c *call) mayGetLogOnGET() bool {
	p, mode := c.path, &c.up.progress
	if c.logLevel == 0 || p.byAll || !p.common && !p.singleCall || p.state.id == "" || !c.usesItem() {
		return false
	}
	listens := !p.singleCall && c.caller.Attachment != nil && c.caller.Attachment.Protocol != ""
	return !listens && declares(p.state.initializeResult, "logging") && time.Now().Unix() >= max(mode.noStream.Load(), mode.slowStream.Load())
}

// usesItem reports whether c runs a tool, a prompt or a resource handler.
func (c *call) usesItem() bool {
	return c.method == mcp.ToolsCall || c.method == mcp.PromptsGet || c.method == mcp.ResourcesRead
}

// mayGetProgressOnGET reports whether c asks for progress in a Streamable HTTP session.
func (c *call) mayGetProgressOnGET() bool {
	return c.progressToken != nil && c.path.session != nil && c.path.channel() == nil
}

// mayGetRequestOnGET reports whether c can cause a request that its client could answer, in a
// session whose GET stream may have no listener yet.
func (c *call) mayGetRequestOnGET() bool {
	st := c.path.state
	if c.path.session == nil || st == nil || st.id == "" || st.channel != nil || len(c.capabilities) <= len("{}") {
		return false
	}
	if !c.neverListens() && (st.streamTrials.Load() >= trialCalls || !c.ownedByCaller()) {
		return false
	}
	if !c.usesItem() {
		return false
	}
	if _, pausedUntil := c.streamWait(); time.Now().Unix() < max(c.up.progress.noStream.Load(), pausedUntil.Load()) {
		return false
	}
	can := mcp.ParseClientCapabilities(c.capabilities)
	if !can.Roots && !can.Sampling && !can.ElicitationForm && !can.ElicitationURL || c.up.streams.hasListener(c.path) {
		st.endStreamTrials()
		return false
	}
	return true
}

// streamWait returns how long c waits for the stream to receive requests, and the end of the pause
// that follows a timeout.
func (c *call) streamWait() (timeout time.Duration, pausedUntil *atomic.Int64) {
	if c.neverListens() {
		return onlyStreamOpenTimeout, &c.up.progress.slowOnlyStream
	}
	return streamOpenTimeout, &c.up.progress.slowStream
}

// endStreamTrials stops the calls of a session from opening its GET stream for requests.
func (st *sessionState) endStreamTrials() { st.streamTrials.Store(trialCalls) }

// awaitStream joins the sessionStream and waits until it is open, or is held by another connection.
func (r *progressRelay) awaitStream(ctx context.Context) {
	c, mode := r.call, &r.call.up.progress
	if c.progressToken != nil && !mode.onGET.Load() {
		mode.trials.Add(1)
	}
	timeout, pausedUntil := streamOpenTimeout, &mode.slowStream
	if c.mayGetRequestOnGET() {
		c.path.state.streamTrials.Add(1)
		timeout, pausedUntil = c.streamWait()
	}
	r.joinStream()
	select {
	case <-r.stream.ready:
	case <-time.After(timeout):
		pausedUntil.Store(time.Now().Add(slowStreamPause).Unix())
	case <-ctx.Done():
	}
}

package upstream

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// restore reapplies the log level and subscriptions in a new upstream session. Rejections are
// logged and do not fail the caller's request. Other callers already use the session, so the work
// continues in the background if the caller gives up or has waited for maxHandshakeTime.
func (s *session) restore(ctx context.Context, c *Caller, st *sessionState) {
	s.mu.Lock()
	if c.Attachment != nil && s.key.exclusive() {
		for _, uri := range c.Attachment.Subscriptions {
			s.subscriptions[uri] = true
		}
	}
	if s.logLevel == "" {
		s.logLevel = c.LogLevel
	}
	if st.version.Modern() {
		s.mu.Unlock()
		return // each request carries its level, and listeners resubscribe
	}
	level, uris := s.logLevel, slices.Collect(maps.Keys(s.subscriptions))
	for uri := range s.watched {
		if !s.subscriptions[uri] {
			uris = append(uris, uri)
		}
	}
	uris = uris[:min(len(uris), record.MaxSubscriptions)] // listeners subscribe to the rest
	s.mu.Unlock()
	done := make(chan struct{})
	if !s.up.ups.spawn(func() { defer close(done); s.resendSettings(context.WithoutCancel(ctx), c, st, level, uris) }) {
		return
	}
	waiting, cancel := context.WithTimeout(ctx, maxHandshakeTime)
	defer cancel()
	select {
	case <-done:
	case <-waiting.Done():
	}
}

// resendSettings sends the log level and subscriptions one at a time. It gives up if no
// subscription succeeds for maxHandshakeTime.
func (s *session) resendSettings(ctx context.Context, c *Caller, st *sessionState, level string, uris []string) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.up.ctx, func() { cancel(context.Canceled) })()
	timeout := time.AfterFunc(maxHandshakeTime, func() { cancel(errTimeout) })
	defer timeout.Stop()
	p := &path{up: s.up, state: st}
	if level != "" && declares(st.initializeResult, "logging") {
		p.sendOwnRequest(ctx, c, mcp.SetLevel, "level", level)
	}
	for i, uri := range uris {
		if p.sendOwnRequest(ctx, c, mcp.ResourcesSub, "uri", uri) {
			s.markSubscribed(uri, st)
			timeout.Reset(maxHandshakeTime)
		}
		if ctx.Err() != nil {
			s.up.log.WarnContext(ctx, "upstream session not restored in time", "subscriptions", len(uris), "missing", len(uris)-i)
			return
		}
	}
}

// declares reports whether an initialize result lists a capability. It returns true if the result
// is unknown.
func declares(result []byte, capability string) bool {
	return result == nil || mcp.Field(result, "capabilities", capability) != nil
}

// recordSettings records the session state that a successful request from c has set. In a shared
// session, listeners track the subscriptions instead.
func (s *session) recordSettings(c *Caller, m *mcp.Message) {
	switch m.Method() {
	case mcp.SetLevel:
		if level, ok := mcp.Text(mcp.Field(m.Params(), "level")); ok {
			s.mu.Lock()
			s.logLevel = level
			s.mu.Unlock()
		}
	case mcp.ResourcesSub, mcp.ResourcesUnsub:
		uri, ok := mcp.Text(mcp.Field(m.Params(), "uri"))
		if !ok || !s.key.belongsTo(c) {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if m.Method() == mcp.ResourcesUnsub {
			delete(s.subscriptions, uri)
		} else if len(s.subscriptions) < record.MaxSubscriptions {
			s.subscriptions[uri] = true
		}
	}
}

// raiseLevel makes the upstream session's log level as verbose as any of its callers requires. A
// modern caller sets a level per request, but a legacy session has only one level.
func (p *path) raiseLevel(ctx context.Context, c *Caller, m *mcp.Message) {
	if p.modern() || c.LogLevel == "" || m.Method() == mcp.SetLevel || !declares(p.state.initializeResult, "logging") {
		return
	}
	wanted := mcp.Severity(c.LogLevel)
	p.session.mu.Lock()
	set := mcp.Severity(p.session.logLevel)
	raise := wanted != 0 && (set == 0 || wanted < set)
	if raise {
		p.session.logLevel = c.LogLevel
	}
	p.session.mu.Unlock()
	if raise {
		p.sendOwnRequest(ctx, c, mcp.SetLevel, "level", c.LogLevel)
	}
}

// sendOwnRequest sends a gateway request with one parameter and reports whether it succeeded. It
// logs failures, unless ctx has ended.
func (p *path) sendOwnRequest(ctx context.Context, c *Caller, method, name, value string) (agreed bool) {
	m := mcp.Request(mcp.NumberID(0), method, mcp.WithField(nil, mcp.Quote(value), name))
	reply, err := p.roundTrip(ctx, c, m)
	if err == nil && reply.Kind() == mcp.KindFailure {
		err = reply.Err()
	}
	if err != nil && ctx.Err() == nil {
		p.up.log.WarnContext(ctx, "upstream session not restored", "method", method, "error", sanitize(err.Error()))
	}
	return err == nil
}

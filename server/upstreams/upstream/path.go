package upstream

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A path is the route that one caller's requests currently take to an upstream. Handshakes and the
// gateway's own requests use a path that has a state but no session.
type path struct {
	up         *upstream
	era        *era
	session    *session      // nil for a modern HTTP upstream, which has no sessions
	state      *sessionState // state of session
	directSite *site         // used if there is no session
	singleCall bool          // the session exists for one call only
	reopener   *Caller       // the caller that reopens a lost session
	renewed    bool          // the session was already reopened for this request; see renewIfLost
	lost       bool          // the upstream no longer knows state
	common     bool          // all nodes use the session for a group of callers; see commonSession
	byAll      bool          // that group is all users

	sentCredential *credential // sent with the last request; may be nil

	probing bool // sends initialize to a modern server; see acceptsInitialize
}

// acquirePath returns the path for c. As needed, it probes the era, performs a handshake or adopts
// a session that another node opened. On success, the caller must call release. If announce is set,
// a new unshared upstream session is recorded in the gateway session; Open returns it to its caller
// instead.
func (up *upstream) acquirePath(ctx context.Context, c *Caller, announce bool) (*path, error) {
	if up.stdio() { // each process has its own era
		return up.acquireSessionPath(ctx, c, nil, announce)
	}
	for range 2 {
		e, err := up.eraFor(ctx, c)
		if err != nil {
			return nil, err
		}
		if e.sessionless() {
			return up.directPath(ctx, c, e)
		}
		p, err := up.acquireSessionPath(ctx, c, e, announce)
		if err == nil {
			return p, nil
		}
		if !suggestsOtherEra(err) || !up.eraChanged(ctx, e) {
			return nil, err
		}
	}
	return nil, fault.New(fault.Unreachable, "upstream %q keeps switching between legacy and modern protocol versions", up.rec.Alias).
		WithDetail(callcause.Detail, callcause.UnsupportedVersion)
}

// directPath returns a path for c in the sessionless era e.
func (up *upstream) directPath(ctx context.Context, c *Caller, e *era) (*path, error) {
	at, err := up.siteFor(ctx, c)
	if err != nil {
		return nil, err
	}
	return &path{up: up, era: e, directSite: at}, nil
}

// eraFor returns the era to use for c. It skips the probe if the caller already has an upstream
// session, so that any node can continue that session immediately.
func (up *upstream) eraFor(ctx context.Context, c *Caller) (*era, error) {
	if e := up.era.Load(); e != nil {
		return e.forCaller(c), nil
	}
	if b := c.Attachment; b != nil && len(b.Session) > 0 && mcp.Version(b.Protocol).Known() && !up.connectionBased() && up.pinned() == "" {
		return nil, nil
	}
	e, err := up.currentEra(ctx)
	return e.forCaller(c), err
}

// acquireSessionPath finds or opens the session of c.
func (up *upstream) acquireSessionPath(ctx context.Context, c *Caller, e *era, announce bool) (*path, error) {
	up.detectCommonSession(ctx, c)
	wasStateless := up.stateless()
	k, shared := up.keyFor(c)
	if !shared {
		st, err := up.handshakeFor(ctx, c)
		if err != nil {
			return nil, err
		}
		up.metrics.sessionOpened(false)
		return &path{up: up, era: e, session: newSession(up, sessionKey{mode: modePerCall}), state: st, singleCall: true}, nil
	}
	stands, resolved, err := up.resolveSession(ctx, c, k)
	if err != nil {
		return nil, err
	}
	s := up.acquireSession(resolved)
	st, err := s.ensureOpen(ctx, stands, announce || stands != c)
	if err == nil && wasStateless && !up.stateless() { // k is obsolete; this happens only once
		s.release()
		return up.acquireSessionPath(ctx, c, e, announce)
	}
	if err == nil && c.replica != 0 && c.replica != st.site.id {
		err = errInstanceLost
	}
	if err != nil {
		s.release()
		return nil, err
	}
	p := &path{up: up, era: e, session: s, state: st, reopener: stands, common: stands != c}
	p.byAll = p.common && k.mode == modeShared
	if announce && p.unrecorded(c, k) {
		p.recordInSession(c)
	}
	return p, nil
}

// site returns the destination of the path's requests.
func (p *path) site() *site {
	if p.state != nil {
		return p.state.site
	}
	return p.directSite
}

// channel returns the path's channel, or nil if each request is a separate HTTP exchange.
func (p *path) channel() *channel {
	if p.state == nil {
		return nil
	}
	return p.state.channel
}

// modern reports whether the path uses the modern era. A modern process still has a session here,
// which represents the process.
func (p *path) modern() bool { return p.state == nil || p.state.version.Modern() }

// version returns the protocol version for modern requests.
func (p *path) version() mcp.Version {
	if p.state != nil {
		return p.state.version
	}
	return p.era.version
}

// release releases the path. It must be called exactly once.
func (p *path) release(ctx context.Context) {
	if p.session == nil {
		return
	}
	if !p.singleCall {
		p.session.release()
		return
	}
	if p.state.channel != nil {
		p.state.channel.close()
	}
	p.up.deleteSession(context.WithoutCancel(ctx), p.state)
}

// suggestsOtherEra reports whether a handshake error suggests a server of another era.
func suggestsOtherEra(err error) bool {
	r, ok := errors.AsType[*rejection](err)
	return ok && !r.inconclusive() || fault.Of(err) == fault.Unsupported || errors.Is(err, errNoHandshake)
}

func (p *path) eraContradictedBy(r *rejection) bool {
	if p.era == nil {
		return r.code() == mcp.CodeUnsupportedVersion
	}
	return p.era.contradictedBy(r)
}

// applyResult records the state that a result implies: tools and their headers, or session
// settings. It returns the response to give to the caller.
func (p *path) applyResult(c *Caller, m, reply *mcp.Message) *mcp.Message {
	if p.session != nil {
		p.session.recordSettings(c, m)
		return reply
	}
	if method := m.Method(); (method == mcp.ToolsList || method == mcp.EventsList) && c.replica == 0 { // a comparison also lists held replicas
		cache, first := &p.up.tools, mcp.Field(m.Params(), "cursor") == nil
		if method == mcp.EventsList {
			cache = &p.up.eventTypes
		}
		return reply.WithResult(cache.cachePage(p.up, reply.Result(), first))
	}
	return reply
}

// sendHandshake sends a handshake request. It retries if the credential is rejected and another is
// available.
func (p *path) sendHandshake(ctx context.Context, c *Caller, m *mcp.Message, timeout time.Duration) (*call, *mcp.Message, error) {
	for try := 1; ; try++ {
		out, err := p.newCall(ctx, c, m)
		if err != nil {
			return nil, nil, err
		}
		out.timeout = timeout
		reply, err := out.do(asHandshake(ctx))
		if r, ok := errors.AsType[*rejection](err); ok && r.status == http.StatusUnauthorized && p.up.invalidateCredential(p.sentCredential) && try < maxAttempts {
			continue
		}
		return out, reply, err
	}
}

// roundTrip sends one of the gateway's own requests over p.
func (p *path) roundTrip(ctx context.Context, c *Caller, m *mcp.Message) (*mcp.Message, error) {
	out, err := p.newCall(ctx, c, m)
	if err != nil {
		return nil, err
	}
	out.timeout = min(out.timeout, gatewayRequestTimeout)
	return out.do(ctx)
}

// notify sends a notification if the caller has an open session.
func (up *upstream) notify(ctx context.Context, c *Caller, m *mcp.Message) error {
	k, ok := up.keyFor(c)
	if e := up.era.Load().forCaller(c); !ok || e != nil && e.modern {
		return nil
	}
	c, k, err := up.resolveSession(ctx, c, k)
	if err != nil {
		return err
	}
	s := up.acquireSession(k)
	defer s.release()
	st := s.openState(c.Attachment)
	if st == nil || st.version.Modern() || m.Method() == mcp.Initialized {
		return nil // already sent in the handshake, or the upstream has no use for it
	}
	err = up.notifyIn(ctx, st, m)
	if r, ok := errors.AsType[*rejection](err); ok && r.provesSessionLost(st.id != "") {
		s.markLost(ctx, st) // a new session has no state that the notification could affect
		return nil
	}
	return err
}

func (up *upstream) notifyIn(ctx context.Context, st *sessionState, m *mcp.Message) error {
	headers, err := up.headers(ctx, st)
	if err != nil {
		return err
	}
	return up.withCurrentCredential(ctx, nil, headers.post, func(header http.Header) error {
		if st.channel != nil {
			return st.channel.post(ctx, m, header)
		}
		return up.post(ctx, st.site, st.site.url, header, m.Bytes())
	})
}

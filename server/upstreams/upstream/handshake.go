package upstream

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// maxHandshakeTime caps the timeout for initialize.
const maxHandshakeTime = 30 * time.Second

// handshakeFor opens a session at the site for c.
func (up *upstream) handshakeFor(ctx context.Context, c *Caller) (*sessionState, error) {
	at, err := up.siteFor(ctx, c)
	if err != nil {
		return nil, err
	}
	return up.handshake(ctx, c, at.forSession())
}

// handshake opens a legacy session by sending initialize and notifications/initialized. If the
// rejection of initialize suggests that the URL does not accept POST, it tries HTTP+SSE.
func (up *upstream) handshake(ctx context.Context, c *Caller, at *site) (*sessionState, error) {
	if up.piped() {
		return up.handshakePipe(ctx, c, at)
	}
	if up.connectionBased() {
		return up.handshakeSSE(ctx, c, at)
	}
	st, err := up.initialize(ctx, c, at, nil)
	r, ok := errors.AsType[*rejection](err)
	if !ok || !r.mayBeSSE() {
		return st, err
	}
	st, sseErr := up.handshakeSSE(ctx, c, at)
	if r, ok := errors.AsType[*rejection](sseErr); ok && r.rejectsAll() {
		return nil, sseErr
	}
	if sseErr != nil {
		return nil, err // report the error for the more likely transport
	}
	if up.setEra(&era{connectionBased: true, detectedAt: time.Now()}) {
		up.log.WarnContext(ctx, "upstream supports only HTTP+SSE: each session is a connection held by one node, and ends if that node stops")
	}
	if up.heldElsewhere() {
		st.channel.close()
		return nil, errNotHeld(up.connectionsClaim)
	}
	return st, nil
}

// handshakeSSE opens an HTTP+SSE session.
func (up *upstream) handshakeSSE(ctx context.Context, c *Caller, at *site) (*sessionState, error) {
	ch, err := at.openSSE(ctx, up.sharedWith(c))
	if err != nil {
		return nil, err
	}
	st, err := up.initialize(ctx, c, at, ch)
	if err != nil {
		ch.close()
		if fault.Of(err) == fault.Timeout && ctx.Err() == nil && !at.health.HasFailures() { // only the POST was accepted
			at.recordHandshakeTimeout()
		}
		return nil, err
	}
	return st, nil
}

// mayBeSSE reports whether a rejection of initialize is typical of a server that does not accept
// POST at that URL.
func (r *rejection) mayBeSSE() bool {
	if r.hasModernCode() {
		return false
	}
	switch r.status {
	case http.StatusBadRequest, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusUnsupportedMediaType, http.StatusNotImplemented:
		return true
	}
	return false
}

// initialize opens a session, over ch if it is not nil. For an unshared session, it offers the
// caller's protocol version, so that messages can be relayed unchanged.
func (up *upstream) initialize(ctx context.Context, c *Caller, at *site, ch *channel) (*sessionState, error) {
	if up.pinned() != "" {
		return up.initializePinned(ctx, c, at, ch)
	}
	offer := mcp.NewestLegacy
	if k, shared := up.keyFor(c); (!shared || k.exclusive()) && slices.Contains(mcp.LegacyVersions(), c.Version) {
		offer = c.Version
	}
	st, err := up.initializeAs(ctx, c, at, ch, offer)
	if r, ok := errors.AsType[*rejection](err); ok {
		if err := up.secondSessionFault(r); err != nil {
			return nil, err
		}
		// The upstream asks for another offer instead of responding with its own version.
		for _, other := range r.fallbackVersions(offer) {
			if st, retry := up.initializeAs(ctx, c, at, ch, other); retry == nil {
				return st, nil
			}
		}
	}
	return st, err
}

func newestLegacy(list []mcp.Version) mcp.Version {
	var newest mcp.Version
	for _, v := range list {
		if v.Known() && !v.Modern() && v > newest {
			newest = v
		}
	}
	return newest
}

// initializeAs opens a legacy session, offering the given version.
func (up *upstream) initializeAs(ctx context.Context, c *Caller, at *site, ch *channel, offer mcp.Version) (*sessionState, error) {
	p, params := &path{up: up, state: &sessionState{site: at, channel: ch}}, up.initializeParams(c, offer)
	st, err := p.initialize(ctx, c, params)
	if r, ok := errors.AsType[*rejection](err); ok && r.mayRejectMembers() {
		if plain := mcp.Rewrite(params, "capabilities", withoutMembers); !bytes.Equal(plain, params) {
			if opened, again := p.initialize(ctx, c, plain); again == nil {
				st, err = opened, nil
			}
		}
	}
	if err != nil {
		return nil, err
	}
	if st.id != "" {
		up.markStateful()
	} else if ch == nil {
		up.markStateless(at)
	}
	return st, up.sendInitialized(ctx, st)
}

// mayRejectMembers reports whether a rejection of initialize can come from a decoder that knows no members of the
// capabilities elicitation and sampling, as in the Java SDK up to 0.17.
func (r *rejection) mayRejectMembers() bool {
	return (r.status == http.StatusOK || r.status == http.StatusBadRequest) && !r.throttled() && !r.hasModernCode()
}

// withoutMembers returns capabilities as they were before 2025-11-25. An empty elicitation means form mode.
func withoutMembers(capabilities []byte) []byte {
	capabilities = mcp.Rewrite(capabilities, "sampling", func([]byte) []byte { return []byte("{}") })
	if mcp.ParseClientCapabilities(capabilities).ElicitationForm {
		return mcp.WithField(capabilities, []byte("{}"), "elicitation")
	}
	return mcp.WithoutField(capabilities, "elicitation")
}

// initialize performs the first half of the handshake.
func (p *path) initialize(ctx context.Context, c *Caller, params []byte) (*sessionState, error) {
	up, at, ch := p.up, p.state.site, p.state.channel
	if ch != nil && ch.noRoots {
		params = mcp.WithoutField(params, "capabilities", "roots")
	}
	m := mcp.Request(mcp.NumberID(0), mcp.Initialize, params)
	limit := min(up.settings().timeout, maxHandshakeTime)
	if ch != nil && ch.startupTimeout > 0 {
		limit = ch.startupTimeout
	}
	out, reply, err := p.sendHandshake(ctx, c, m, limit)
	if err != nil {
		return nil, err
	}
	if reply.Kind() == mcp.KindFailure {
		return nil, &rejection{status: http.StatusOK, failure: reply}
	}
	st := &sessionState{site: at, initializeResult: reply.Result(), id: out.responseSession, channel: ch, opened: time.Now()}
	if f := up.ups.config.initialized; f != nil && printable(st.id) {
		f(up, st)
	}
	if err := st.validate(up.rec.Alias); err != nil {
		return nil, err
	}
	return st, nil
}

func (up *upstream) initializeParams(c *Caller, offer mcp.Version) []byte {
	capabilities, info := c.Capabilities, up.ups.info
	if len(capabilities) == 0 {
		capabilities = []byte("{}")
	}
	if k, shared := up.keyFor(c); (!shared || k.exclusive()) && len(c.ClientInfo) > 0 {
		info = c.ClientInfo
	} else if string(mcp.Field(capabilities, "elicitation")) == `{"form":{}}` { // every server knows the short form
		capabilities = mcp.WithField(capabilities, []byte("{}"), "elicitation")
	}
	params := mcp.WithField(nil, mcp.Quote(string(offer)), "protocolVersion")
	params = mcp.WithField(params, capabilities, "capabilities")
	return up.ups.withClusterName(mcp.WithField(params, info, "clientInfo"))
}

// validate validates the result of initialize. It accepts any known legacy version, regardless of
// the version offered.
func (st *sessionState) validate(alias string) error {
	name, _ := mcp.Text(mcp.Field(st.initializeResult, "protocolVersion"))
	st.version = mcp.Version(name)
	if !st.version.Known() || st.version.Modern() {
		return fault.New(fault.Unsupported, "upstream %q uses protocol version %q, which this gateway does not support", alias, sanitize(name)).
			WithDetail(callcause.Detail, callcause.UnsupportedVersion).
			WithDetail("upstream", alias)
	}
	if len(st.id) > maxSessionID || !printable(st.id) {
		return fault.New(fault.Unreachable, "upstream %q returned a session ID that cannot be sent in a header", alias).
			WithDetail(callcause.Detail, callcause.BadResponse).WithDetail("upstream", alias)
	}
	return nil
}

// sendInitialized completes the handshake. It tolerates servers that do not know the notification,
// but not a server that has already lost the new session.
func (up *upstream) sendInitialized(ctx context.Context, st *sessionState) error {
	err := up.notifyIn(ctx, st, mcp.Notification(mcp.Initialized, nil))
	r, ok := errors.AsType[*rejection](err)
	if ok && r.provesSessionLost(st.id != "") {
		r.repeatedLoss = up.sessionLosses.add(st) || r.isUnknownSession() // a restart during a handshake is rare
	} else if ok && !r.inconclusive() {
		up.log.WarnContext(ctx, "upstream rejected notifications/initialized", "status", r.status)
		return nil
	}
	return err
}

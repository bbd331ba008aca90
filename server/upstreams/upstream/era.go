package upstream

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

const (
	probeTimeout = 10 * time.Second

	// minReprobeInterval is the minimum interval between probes triggered by responses that
	// contradict the cached era. Many such responses are ordinary errors.
	minReprobeInterval = 10 * time.Second

	// discoverTTL is how long Open caches the result of server/discover.
	discoverTTL = time.Minute

	// A provisional era is probed again after a pause that doubles within these bounds.
	minReviewPause, maxReviewPause = time.Minute, time.Hour
)

// An era describes the protocol to use with an upstream. It is immutable. Each process of a stdio
// upstream has its own era (see initializeProcess), and the upstream reports that of the newest
// process.
type era struct {
	modern          bool
	connectionBased bool        // a session is a connection: HTTP+SSE, TCP, WebSocket or a child process
	version         mcp.Version // set for a modern upstream or a process
	discover        []byte      // raw result of server/discover; nil if legacy or unavailable
	legacy          *era        // for a modern upstream, its legacy era; nil if unsupported
	detectedAt      time.Time

	// legacyUnknown is set if the probe for initialize support was inconclusive.
	legacyUnknown bool

	// provisional is set for a legacy era if the failure of the probe could have been temporary.
	provisional bool
}

// sessionless reports whether requests in era e need no session.
func (e *era) sessionless() bool { return e != nil && e.modern && !e.connectionBased }

// forCaller returns the era to use for c. If the upstream supports both eras, that is the caller's
// era, which avoids a lossy translation.
func (e *era) forCaller(c *Caller) *era {
	if e != nil && e.legacy != nil && !c.Modern {
		return e.legacy
	}
	return e
}

// supports reports whether an upstream of era e also supports other.
func (e *era) supports(other *era) bool {
	return e.same(other) || e.legacy != nil && e.legacy.same(other)
}

func (e *era) same(other *era) bool {
	return e.modern == other.modern && e.connectionBased == other.connectionBased && e.version == other.version
}

// currentEra returns the upstream's era, probing if it is not cached. A nil era means that the
// probe was inconclusive and the caller may try initialize.
func (up *upstream) currentEra(ctx context.Context) (*era, error) {
	if e := up.era.Load(); e != nil {
		return e, nil
	}
	return up.probing.do(ctx, func() (*era, error) {
		if e := up.era.Load(); e != nil {
			return e, nil
		}
		e, err := up.probe(ctx, nil)
		if e != nil {
			up.setEra(e)
		}
		return e, err
	})
}

// setEra caches the upstream's era and reports whether it changed.
func (up *upstream) setEra(e *era) bool {
	old := up.era.Swap(e)
	up.foundSSE.Store(e.connectionBased)
	if e.provisional {
		up.ups.spawn(func() { up.review(e) })
	}
	changed := old == nil || !old.same(e)
	if changed && (old != nil || !up.perUser() || up.user == record.Catalog) { // not once for each user
		up.log.Info("upstream probed", "modern", e.modern, "legacy", !e.modern || e.legacy != nil, "connected", e.connectionBased, "version", string(e.version))
	}
	return changed
}

// review probes until the upstream gives a definite response, or its era is no longer the provisional era e.
func (up *upstream) review(e *era) {
	backoff := wait.Backoff{Min: minReviewPause, Max: maxReviewPause}
	for backoff.Sleep(up.ctx) == nil && up.era.Load() == e {
		if fresh, _ := up.probe(up.ctx, e); fresh != nil && !fresh.provisional && up.era.Load() == e { // after a failure, e remains
			up.setEra(fresh)
		}
	}
}

// eraChanged probes again after a response contradicted old, and reports whether the era has
// changed. An inconclusive probe has no effect.
func (up *upstream) eraChanged(ctx context.Context, old *era) bool {
	if old == nil {
		old = new(era) // the session was resumed without a probe
	}
	now := up.era.Load()
	if now != nil && !now.supports(old) {
		return true
	}
	if now != nil && time.Since(now.detectedAt) < minReprobeInterval {
		return false
	}
	fresh, err := up.probing.do(ctx, func() (*era, error) { return up.probe(ctx, nil) })
	if err != nil || fresh == nil {
		return false
	}
	up.setEra(fresh)
	return !fresh.supports(old)
}

// probe detects the era of the upstream. It returns nil without an error if the response to
// server/discover proves nothing and the upstream may still accept initialize. If known is not
// nil, probe only refreshes the result of server/discover where it can.
func (up *upstream) probe(ctx context.Context, known *era) (*era, error) {
	e, err := up.transport.detectEra(ctx, up, known)
	switch {
	case err != nil:
		up.metrics.countProbe("failed")
	case e == nil:
		up.metrics.countProbe("inconclusive")
	case e.modern:
		up.metrics.countProbe("modern")
	default:
		up.metrics.countProbe("legacy")
	}
	return e, err
}

func (mcpTransport) detectEra(ctx context.Context, up *upstream, known *era) (*era, error) {
	reached := false // the probe was sent, and the upstream has not asked for a delay
	e, err := up.negotiate(func(version mcp.Version) ([]byte, error) {
		at, err := up.siteFor(ctx, nil)
		if err != nil {
			return nil, err
		}
		result, err := up.discoverAt(ctx, at, version)
		_, unsent := errors.AsType[*httpclient.NotSentError](err)
		_, local := errors.AsType[localError](err)
		r, rejected := errors.AsType[*rejection](err)
		reached = !unsent && !local && !(rejected && r.retryAfter > 0)
		return result, err
	})
	// Only a result of server/discover proves the modern era. Proxies reject unknown methods in any way.
	if unproven := err != nil || e != nil && e.modern && e.discover == nil; unproven && reached && up.pinned() == "" && !up.piped() && ctx.Err() == nil {
		switch {
		case known != nil && known.provisional:
			return nil, err
		case known != nil:
		case err != nil && up.oneSession(): // the server may accept only the caller's initialize
			return nil, nil
		default:
			if legacy, failure := up.tryInitialize(ctx); legacy != nil {
				return legacy, nil
			} else if err != nil {
				return nil, cmp.Or(failure, err)
			}
		}
	}
	if e != nil && e.modern && e.legacy == nil && up.pinned() == "" {
		accepts, certain := known != nil && known.legacy != nil, known != nil && known.modern && !known.legacyUnknown
		if !certain {
			accepts, certain = up.acceptsInitialize(ctx)
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if e.legacyUnknown = !certain; accepts {
			e.legacy = &era{detectedAt: e.detectedAt}
		}
	}
	for each := e; each != nil; each = each.legacy {
		each.connectionBased = up.piped()
	}
	return e, err
}

// tryInitialize opens and ends a legacy session after a failed probe, and returns the era if that works.
// Otherwise it returns the upstream's rejection, unless the error of the probe explains more.
func (up *upstream) tryInitialize(ctx context.Context) (*era, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, min(up.settings().timeout, probeTimeout), errTimeout)
	defer cancel()
	st, err := up.handshakeFor(ctx, new(Caller))
	if err == nil {
		if st.channel != nil {
			st.channel.close()
		}
		up.deleteSession(ctx, st)
	}
	switch r, rejected := errors.AsType[*rejection](err); {
	case up.connectionBased(): // the handshake has found HTTP+SSE
		return &era{connectionBased: true, detectedAt: time.Now()}, nil
	case err == nil:
		return &era{detectedAt: time.Now(), provisional: true}, nil
	case rejected && r.inconclusive():
		return nil, err
	}
	return nil, nil
}

// acceptsInitialize opens and ends a legacy session at an upstream that lists only modern versions.
// Servers of the Python SDK 2 list no legacy version, but serve legacy clients.
func (up *upstream) acceptsInitialize(ctx context.Context) (accepts, certain bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	at, err := up.siteFor(ctx, nil)
	if err != nil {
		return false, false
	}
	at = at.forSession()
	var ch *channel
	if up.piped() {
		if ch, err = at.openPipe(ctx, true); err != nil {
			return false, false
		}
		defer ch.close()
	}
	p := &path{up: up, state: &sessionState{site: at, channel: ch}, probing: ch == nil}
	st, err := p.initialize(ctx, new(Caller), up.initializeParams(new(Caller), mcp.NewestLegacy))
	if err == nil {
		// A modern-only server of the Go SDK responds to initialize, and rejects the next message.
		err = up.notifyIn(ctx, st, mcp.Notification(mcp.Initialized, nil))
		up.deleteSession(ctx, st)
	}
	if err == nil {
		return true, true
	}
	r, rejected := errors.AsType[*rejection](err)
	_, unsent := errors.AsType[*httpclient.NotSentError](err)
	return false, !unsent && !(rejected && r.inconclusive())
}

// asProbe adds the headers and metadata that a modern server requires of every request, so that it
// rejects only the version, and does not report a malformed request.
func (c *call) asProbe(params []byte) []byte {
	c.header = maps.Clone(c.header)
	c.header[mcp.HeaderMethod] = []string{c.method}
	c.header[mcp.HeaderVersion] = []string{string(mcp.NewestLegacy)}
	params = mcp.WithField(params, mcp.Quote(string(mcp.NewestLegacy)), "_meta", mcp.MetaProtocolVersion)
	params = mcp.WithField(params, []byte("{}"), "_meta", mcp.MetaClientCapabilities)
	return mcp.WithField(params, c.up.ups.info, "_meta", mcp.MetaClientInfo)
}

// negotiate determines the era by calling discover with successive protocol versions.
func (up *upstream) negotiate(discover func(version mcp.Version) ([]byte, error)) (*era, error) {
	if up.pinned() != "" {
		return up.pinnedEra(discover)
	}
	version := mcp.ModernVersions()[0]
	for range len(mcp.ModernVersions()) + 1 {
		result, err := discover(version)
		if err == nil {
			return eraFromDiscover(result), nil
		}
		r, ok := errors.AsType[*rejection](err)
		if !ok {
			return nil, fatalProbeError(err)
		}
		if r.code() != mcp.CodeUnsupportedVersion {
			return eraFromRejection(r, version)
		}
		// This is a modern server that wants another version, or a legacy server that knows the new
		// error. Its list of versions distinguishes the two.
		other := newestModern(r.supported())
		if other == "" {
			return &era{detectedAt: time.Now()}, nil
		}
		version = other
	}
	return nil, fault.New(fault.Unsupported, "upstream %q rejects every protocol version that it advertises", up.rec.Alias).
		WithDetail(callcause.Detail, callcause.UnsupportedVersion)
}

// eraFromDiscover derives the era from a server/discover result.
func eraFromDiscover(result []byte) *era {
	list := versionsIn(mcp.Field(result, "supportedVersions"))
	version := newestModern(list)
	if version == "" {
		return &era{detectedAt: time.Now()} // a legacy server that implements server/discover
	}
	e := &era{modern: true, version: version, discover: result, detectedAt: time.Now()}
	if slices.ContainsFunc(list, func(v mcp.Version) bool { return v.Known() && !v.Modern() }) {
		e.legacy = &era{detectedAt: e.detectedAt}
	}
	return e
}

// eraFromRejection derives the era from a rejection of server/discover.
func eraFromRejection(r *rejection, version mcp.Version) (*era, error) {
	switch {
	case r.rejectsAll():
		return nil, r
	case r.inconclusive():
		return nil, nil
	case r.hasModernCode():
		return &era{modern: true, version: version, detectedAt: time.Now()}, nil
	default: // without a JSON-RPC error, the response can come from a proxy during a deployment
		return &era{detectedAt: time.Now(), provisional: r.failure == nil}, nil
	}
}

// fatalProbeError returns the error for a failed probe. It returns nil if the upstream sent an
// unusable response, in which case initialize may still work.
func fatalProbeError(err error) error {
	if errors.Is(err, errNotJSONRPC) || errors.Is(err, errNoResponse) {
		return nil
	}
	return err
}

func newestModern(list []mcp.Version) mcp.Version {
	var newest mcp.Version
	for _, v := range list {
		if v.Known() && v.Modern() && v > newest {
			newest = v
		}
	}
	return newest
}

// discoverAt sends server/discover to one site, using the given protocol version.
func (up *upstream) discoverAt(ctx context.Context, at *site, version mcp.Version) ([]byte, error) {
	limit := min(up.settings().timeout, probeTimeout)
	if up.piped() {
		return at.discoverOverPipe(ctx, version, limit)
	}
	p := &path{up: up, era: &era{modern: true, version: version}, directSite: at}
	return p.discover(ctx, limit)
}

// A localError means that this node could not build a probe, for example because it cannot load a credential.
// It shows nothing about the upstream.
type localError struct{ error }

func (e localError) Unwrap() error { return e.error }

// discover sends server/discover with the timeout limit. It returns a JSON-RPC error as a
// *rejection, regardless of the HTTP status.
func (p *path) discover(ctx context.Context, limit time.Duration) ([]byte, error) {
	sent, reply, err := p.sendHandshake(ctx, &Caller{Modern: true}, mcp.Request(mcp.NumberID(0), mcp.Discover, p.up.ups.withClusterName(nil)), limit)
	if err != nil && sent == nil {
		return nil, localError{err}
	} else if err != nil {
		return nil, err
	}
	if reply.Kind() == mcp.KindFailure {
		return nil, &rejection{status: http.StatusOK, failure: reply}
	}
	return reply.Result(), nil
}

// contradictedBy reports whether r may mean that the upstream's era is not e. If so, the request
// was not processed, and a new probe settles the question.
func (e *era) contradictedBy(r *rejection) bool {
	switch r.code() {
	case mcp.CodeUnsupportedVersion, mcp.CodeMethodNotFound:
		return true
	}
	if r.status == http.StatusNotFound || r.status == http.StatusMethodNotAllowed {
		return true
	}
	// A server that uses sessions rejects a request without a session.
	return e.modern && r.status == http.StatusBadRequest && !r.hasModernCode() && r.code() != mcp.CodeInvalidParams
}

// versionsIn parses a list of protocol versions, omitting unknown versions.
func versionsIn(raw []byte) []mcp.Version {
	var names []string
	if raw == nil || mcp.Unmarshal(raw, &names) != nil {
		return nil
	}
	var known []mcp.Version
	for _, name := range names {
		if v := mcp.Version(name); v.Known() {
			known = append(known, v)
		}
	}
	return known
}

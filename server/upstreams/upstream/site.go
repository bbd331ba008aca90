package upstream

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/cookiejar"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/health"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// ReturnAfter is how long a recovered URL must stay healthy before new sessions and calls return to
// it from a working fallback URL.
const ReturnAfter = 30 * time.Second

// A site is this node's view of one URL or replica of an upstream. The processes of a stdio upstream
// share a placeholder site.
//
// Each upstream session has a copy of its site with a separate jar, so every request and response
// of the session uses the cookies of that session and no others.
type site struct {
	*siteState
	up  *upstream
	jar *cookiejar.Jar // nil outside a session

	sessionRedirect atomic.Pointer[url.URL] // see redirected
}

// siteState is the part of a site that all sessions and users share.
type siteState struct {
	index  uint8      // index among the record's URLs; unused for a replica
	url    *url.URL   // nil for stdio
	client httpSender // nil unless the transport is HTTP
	health health.Tracker
	pipes  atomic.Int64 // open TCP or WebSocket connections
	origin string       // identifies the server that cookies belong to

	address record.ID // see receipt.Instance
	id      replicaID // also without a balancer; 0 for stdio
	replica *replica  // nil unless the upstream is balanced

	redirect atomic.Pointer[url.URL] // see redirected

	certificateRequested atomic.Bool // the server has asked for a client certificate
	responded            atomic.Bool // the server has accepted a connection and responded

	probeSession *sessionState // session for probes; used only by the probing goroutine
	recovering   atomic.Bool   // see probeForRecovery
	watched      atomic.Bool   // see watchForRecovery
}

// forSession returns s with an empty cookie jar.
func (s *site) forSession() *site {
	return &site{siteState: s.siteState, up: s.up, jar: new(cookiejar.Jar)}
}

// replaceHostOverride replaces the Host override in a URL that the server sent with the host of the
// site. Servers build redirects and endpoints from the Host header.
func (s *site) replaceHostOverride(to *url.URL) {
	if s != nil && s.up.rec.HostHeader != "" && httpclient.SameOrigin(to, &url.URL{Scheme: s.url.Scheme, Host: s.up.rec.HostHeader}) {
		to.Host = s.url.Host
	}
}

// sites holds the URLs of an upstream. New sessions and calls go to the first URL that is not
// failing. Each node decides independently, from its own observations. It is empty for an upstream that
// has a balancer.
type sites struct {
	all  []*site
	root *sites // chooses the active site for a derived upstream; nil for the root

	mu          sync.Mutex
	activeIndex int // index of the active site
}

func newSites(up *upstream) (*sites, error) {
	s := new(sites)
	for i, text := range up.rec.URLs() {
		at, err := newSite(up, text)
		if err != nil {
			return nil, err
		}
		at.index = uint8(i)
		s.all = append(s.all, at)
	}
	return s, nil
}

func newSite(up *upstream, address string) (*site, error) {
	target, err := url.Parse(address)
	if err != nil {
		return nil, fault.New(fault.Invalid, "upstream %q: cannot parse a URL: %w", up.rec.Alias, err)
	}
	a := up.rec.Addresses()[0]
	a.URL = address
	at := &site{siteState: &siteState{url: target, address: receipt.AddressID(a), id: replicaIDOf(address, netip.Addr{})}, up: up}
	at.health.SetThreshold(up.settings().checks.threshold)
	at.origin = target.Scheme + "://" + target.Host + "\t" + up.rec.HostHeader
	if up.overHTTP {
		if at.client, err = at.newClient(); err != nil {
			return nil, fault.New(fault.Invalid, "upstream %q cannot be reached: the proxy in the environment is not a valid URL: %w", up.rec.Alias, err).
				WithHint("correct HTTPS_PROXY and HTTP_PROXY in the environment of the node").WithDetail(callcause.Detail, callcause.ProxyFailed)
		}
	}
	return at, nil
}

func (s *site) closeIdle() {
	if c, ok := s.client.(*httpclient.Client); ok {
		c.CloseIdle()
	}
}

// forUser returns the sites of a derived upstream.
func (s *sites) forUser(d *upstream) *sites {
	own := &sites{root: s}
	for _, at := range s.all {
		own.all = append(own.all, &site{siteState: at.siteState, up: d})
	}
	return own
}

// active returns the site for new sessions and calls. It leaves a working fallback only for a site
// that has been healthy for ReturnAfter. If all sites are failing, the active site does not change.
func (s *sites) active() *site {
	if len(s.all) == 1 {
		return s.all[0]
	}
	if s.root != nil {
		return s.all[s.root.active().index]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if next := s.choose(); next != s.activeIndex {
		from, to := s.all[s.activeIndex], s.all[next]
		s.activeIndex = next
		to.up.metrics.failedOver()
		to.up.log.Info("upstream switched to another URL", "url", to.name(), "before", from.name())
	}
	return s.all[s.activeIndex]
}

// choose returns the index of the site to use. s.mu must be held.
func (s *sites) choose() int {
	second := s.activeIndex
	for i, at := range s.all {
		healthy, since := at.health.Healthy()
		switch {
		case !healthy:
		case i >= s.activeIndex || time.Since(since) >= ReturnAfter:
			return i
		case second == s.activeIndex:
			second = i // better than a failing site
		}
	}
	return second
}

// byIndex returns the site that an Attachment names, or the first site if that index no longer
// exists.
func (s *sites) byIndex(n uint8) *site {
	if int(n) < len(s.all) {
		return s.all[n]
	}
	return s.all[0]
}

// find returns the first site that matches, or nil.
func (s *sites) find(matches func(*site) bool) *site {
	if i := slices.IndexFunc(s.all, matches); i >= 0 {
		return s.all[i]
	}
	return nil
}

// name returns a label for logs and metrics, with the site's number if there are several. It omits
// the path and query, which some servers use for API keys.
func (s *site) name() string { return s.nameAt(s.urlIndex()) }

func (s *site) nameAt(urlIndex int) string {
	if s.url == nil {
		return s.up.rec.Command
	}
	name := s.url.Scheme + "://" + s.url.Host
	if urlIndex > 0 || urlIndex == 0 && len(s.up.settings().FallbackURLs) > 0 {
		name = fmt.Sprintf("%s (URL %d)", name, urlIndex+1)
	}
	if s.replica != nil && s.replica.addr.IsValid() {
		name += " at " + s.replica.addr.String()
	}
	return name
}

// urlIndex returns the index of the site's URL in the latest record, or -1 if the URL was removed.
func (s *site) urlIndex() int {
	if s.replica == nil {
		return int(s.index)
	}
	return slices.Index(s.up.settings().URLs(), s.replica.url)
}

// recordOutcome updates the site's health from the outcome of a request. Any response counts as
// healthy, except for statuses with which a proxy reports a missing backend, and for ambiguous
// statuses, which recordRejection handles after the body is read.
func (s *site) recordOutcome(ctx context.Context, res *response, err error) {
	switch _, stopped := errors.AsType[*httpclient.StoppedError](err); {
	case stopped:
	case err == nil && isBackendDown(res.Status):
		s.recordFailure(fmt.Sprintf("it responded with HTTP %d", res.Status))
	case err == nil && s.up.rejectsSecret(res.Status):
		s.up.secretRejections.add(res.Status)
	case err == nil && !isAmbiguousStatus(res.Status):
		s.up.secretRejections.reset()
		s.recordSuccess()
	case err == nil:
	case ctx.Err() != nil && !errors.Is(context.Cause(ctx), errTimeout):
	case httpclient.Unsent(err) && ctx.Err() != nil:
		s.recordUnreachable(reasonConnectTimeout)
	case httpclient.Unsent(err):
		s.recordUnreachable(connectFailureReason(err))
	case ctx.Err() == nil:
		s.recordFailure(connectFailureReason(err))
	case ctx.Value(handshakeKey{}) != nil:
		s.recordHandshakeTimeout()
	default:
		s.recordFailure(reasonTimeout)
	}
}

// handshakeKey marks the context of a handshake request. Its timeout is not due to a slow tool, so a probe
// can show a recovery.
type handshakeKey struct{}

func asHandshake(ctx context.Context) context.Context {
	return context.WithValue(ctx, handshakeKey{}, true)
}

// recordHandshakeTimeout records a failure. If a session is a connection, that connection has failed.
func (s *site) recordHandshakeTimeout() {
	if s.up.connectionBased() {
		s.recordUnreachable(reasonHandshakeTimeout)
	} else {
		s.recordFailure(reasonHandshakeTimeout)
	}
}

func isBackendDown(status int) bool {
	return status == http.StatusBadGateway || status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout
}

// isAmbiguousStatus reports whether a status can come either from a healthy MCP server, with a
// JSON-RPC error, or from something that responds in its place.
func isAmbiguousStatus(status int) bool {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound:
		return true
	}
	return status >= 500 && !isBackendDown(status)
}

// recordRejection marks the site healthy if a rejection with an ambiguous status contains a
// JSON-RPC error. Without one, the rejection proves nothing: the cause may be one caller's request,
// an ended session or an unsupported feature. It counts as a failure only for a probe; see
// recordProbe.
func (s *site) recordRejection(r *rejection) {
	if s != nil && (r.status == http.StatusUnauthorized || r.status == http.StatusForbidden) {
		s.up.signer.Rejected()
	}
	if s != nil && isAmbiguousStatus(r.status) && r.failure != nil {
		s.recordSuccess()
	}
}

func (s *site) recordSuccess() {
	if changed, after := s.health.RecordResponse(); changed {
		s.up.log.Info("upstream has recovered", "url", s.name(), "after", after.Round(time.Millisecond).String())
		if s.replica != nil {
			s.up.balancer.requestComparison() // it may run another version now
		}
	}
}

func (s *site) recordFailure(reason string) { s.afterFailure(s.health.RecordFailure(reason), reason) }

// recordUnreachable records a failure to connect. Without a health check, no threshold applies to it.
func (s *site) recordUnreachable(reason string) {
	if s.up.settings().checks.probes {
		s.recordFailure(reason)
	} else {
		s.afterFailure(s.health.RecordOutage(reason), reason)
	}
}

func (s *site) afterFailure(startedFailing bool, reason string) {
	if r := s.replica; r != nil && r.unlisted.Load() && !r.isRemoved() {
		s.up.balancer.rebuild(nil) // first, so that no probe goes to an address that has left DNS
	}
	if reason != reasonTimeout {
		s.watchForRecovery()
	}
	if !startedFailing {
		return
	}
	s.up.log.Warn("upstream is failing", "url", s.name(), "failures", s.health.Failures(), "reason", reason)
	if len(s.up.sites.all) > 1 || s.replica != nil {
		s.moveListeners()
	}
}

// reconnectListeners makes all listeners reconnect. The stream of an unresponsive site would
// otherwise stay open forever.
func (up *upstream) reconnectListeners() {
	up.mu.Lock()
	defer up.mu.Unlock()
	for _, leave := range up.listeners {
		leave()
	}
}

// canStayAtSite reports whether a session can remain at its site. A session without an ID or a
// connection always moves to the active site.
func (st *sessionState) canStayAtSite(k sessionKey) bool {
	if st.site.replica != nil {
		return st.canStayAtReplica(k)
	}
	if st.site.url == nil || len(st.site.up.sites.all) == 1 || st.site.index == st.site.up.sites.active().index {
		return true
	}
	healthy, _ := st.site.health.Healthy()
	return healthy && (st.id != "" || st.channel != nil)
}

// withFailover runs a harmless operation, and retries it at another site after a failure to connect.
func withFailover[T any](ctx context.Context, up *upstream, do func() (T, error)) (T, error) {
	for began := time.Now(); ; {
		at := up.activeSite()
		if done, err := do(); err == nil || !up.awaitOtherSite(ctx, at, began, err) {
			return done, err
		}
	}
}

// activeSite returns the site for new sessions and calls, or nil if a balancer chooses among several.
func (up *upstream) activeSite() *site {
	if up.balancer != nil {
		return nil
	}
	return up.sites.active()
}

// awaitOtherSite reports whether another site can be reached after err, within the failover timeout since
// began. tried is the activeSite before the failure.
func (up *upstream) awaitOtherSite(ctx context.Context, tried *site, began time.Time, err error) bool {
	_, unreachable := errors.AsType[*httpclient.NotSentError](err)
	if _, ofCaller := errors.AsType[*callerRejectedError](err); ofCaller {
		return false
	}
	if !unreachable && !errors.Is(err, errInstanceLost) || len(up.sites.all) == 1 || ctx.Err() != nil || time.Since(began) >= up.failoverTimeout() {
		return false
	}
	if up.balancer != nil {
		set := up.balancer.current.Load()
		return (set.hasHealthy() || set.pending) && wait.Sleep(ctx, routeRetryDelay) == nil
	}
	next := up.sites.active()
	healthy, _ := next.health.Healthy()
	if healthy && next != tried {
		trace.Of(ctx).Event("goes to the next URL", trace.Upstream, up.rec.Alias)
		return true
	}
	return healthy && wait.Sleep(ctx, routeRetryDelay) == nil
}

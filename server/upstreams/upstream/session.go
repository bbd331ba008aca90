package upstream

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

const (
	// maxSessions is the number of sessions that a node retains per upstream. At the limit, it
	// samples a few sessions and evicts the one that has been idle longest.
	maxSessions = 1 << 16

	// sessionIdleTimeout is how long a session may be idle before the node evicts it. A session
	// that belongs to a gateway session can be restored from its Attachment.
	sessionIdleTimeout = 15 * time.Minute

	// connectionIdleTimeout replaces sessionIdleTimeout for a connection-based session, which
	// cannot be restored.
	connectionIdleTimeout = 2 * time.Hour

	maxSessionID = 512 // in bytes
	maxLostIDs   = 4
)

// A sessionState is the result of a handshake. It is immutable, except for its atomic fields.
type sessionState struct {
	site             *site
	version          mcp.Version
	id               string    // Mcp-Session-Id; "" if the upstream sent none
	initializeResult []byte    // raw initialize result or its equivalent; nil if another node opened the session
	discover         []byte    // raw server/discover result, if that opened the session
	channel          *channel  // nil unless the session is a connection
	opened           time.Time // zero if another node opened the session

	cachedHeaders atomic.Pointer[headerSet]
	streamTrials  atomic.Int32 // calls that opened the GET stream for requests; see mayGetRequestOnGET
	lastThrottled atomic.Int64 // see needsVerification
	renewedAt     atomic.Int64 // when it replaced a rejected session, in Unix nanoseconds
	tentative     atomic.Bool  // another node's session can still replace this one; see activate
}

// A session is an upstream session as its callers see it. It outlives the session on the server,
// which can be lost and reopened.
type session struct {
	up      *upstream
	key     sessionKey
	opening singleFlight[*sessionState]

	mu             sync.Mutex    // never held while blocking
	state          *sessionState // nil if not open
	lostIDs        []string      // IDs that the upstream no longer knows, oldest first
	lastUsed       time.Time
	users          int
	logLevel       string                   // current log level
	subscriptions  map[string]bool          // resources that the session's only client subscribed to
	watched        map[string]resourceWatch // resources that listeners watch
	serverRequests map[*serverRequests]bool // pending requests outside calls, one entry per stream

	recorded map[string]time.Time // by gateway session; see recordInSession
}

// acquireSession finds or creates the session for k. The caller must call release.
func (up *upstream) acquireSession(k sessionKey) *session {
	up.mu.Lock()
	defer up.mu.Unlock()
	s := up.sessions[k]
	if s == nil {
		up.evictIfFull()
		s = newSession(up, k)
		if !up.retired {
			up.sessions[k] = s
		}
	}
	s.acquire()
	return s
}

// acquire adds a user, who must call release.
func (s *session) acquire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.users++
}

func newSession(up *upstream, k sessionKey) *session {
	return &session{up: up, key: k, subscriptions: make(map[string]bool), watched: make(map[string]resourceWatch), serverRequests: make(map[*serverRequests]bool)}
}

func (s *session) release() {
	s.mu.Lock()
	s.users--
	s.lastUsed = time.Now()
	gone := s.users == 0 && s.state != nil && s.state.channel != nil
	st := s.state
	s.mu.Unlock()
	if !gone {
		return
	}
	s.up.mu.Lock()
	kept := s.up.sessions[s.key] == s
	s.up.mu.Unlock()
	if !kept {
		st.channel.close() // the session was dropped while in use
	}
}

// evictIfFull evicts an idle session if the upstream has maxSessions. up.mu must be held.
func (up *upstream) evictIfFull() {
	if len(up.sessions) < maxSessions {
		return
	}
	var victim *session
	looked := 0
	for _, s := range up.sessions {
		s.mu.Lock()
		idle := s.users == 0
		if idle && (victim == nil || s.lastUsed.Before(victim.lastUsed)) {
			victim = s
		}
		s.mu.Unlock()
		if looked++; looked >= 16 {
			break
		}
	}
	if victim != nil {
		delete(up.sessions, victim.key)
		victim.drop()
	}
}

// sweep evicts sessions that have exceeded their idle limit. It also ends them at the upstream,
// unless a gateway session can still restore them.
func (up *upstream) sweep(ctx context.Context, now time.Time) {
	var idle []*session
	up.mu.Lock()
	for k, s := range up.sessions {
		s.mu.Lock()
		if s.users == 0 && now.Sub(s.lastUsed) > up.idleLimit(s) {
			idle = append(idle, s)
			delete(up.sessions, k)
		}
		s.mu.Unlock()
	}
	up.mu.Unlock()
	for _, s := range idle {
		st := s.drop()
		if st != nil && !s.key.exclusive() {
			up.deleteSession(ctx, st)
		}
	}
}

// idleLimit returns how long s may be idle. s.mu must be held.
func (up *upstream) idleLimit(s *session) time.Duration {
	switch {
	case up.processes && s.state == nil:
		return unusedClaimTimeout // it has no process but still occupies a slot in the pool
	case up.processes:
		return up.processKeepAlive()
	case s.key.exclusive() && s.state != nil && s.state.channel != nil:
		return connectionIdleTimeout
	default:
		return sessionIdleTimeout
	}
}

// processKeepAlive returns how long a process of a stdio upstream may be idle.
func (up *upstream) processKeepAlive() time.Duration {
	return cmp.Or(milliseconds(up.settings().Pool.KeepAlive), connectionIdleTimeout)
}

// drop closes the session's channel, unless the session is in use. It returns the last state.
func (s *session) drop() *sessionState {
	s.mu.Lock()
	st := s.state
	busy := s.users > 0
	if !busy {
		s.state = nil
	}
	s.mu.Unlock()
	if st != nil && st.channel != nil && !busy {
		st.channel.close()
	}
	return st
}

// openState returns the open state, or nil. The cluster's state b takes precedence, because another
// node may have reopened the session.
func (s *session) openState(b *record.Attachment) *sessionState {
	s.mu.Lock()
	defer s.mu.Unlock()
	if adopted := s.adoptable(b); adopted != nil {
		s.state = adopted
		s.shareCookies(adopted)
	}
	if st := s.state; b != nil && len(b.Cookies) > 0 && st != nil && st.site.jar != nil && st.id == string(b.Session) {
		st.site.jar.Merge(st.site.origin, b.Cookies)
	}
	if s.state != nil && s.state.channel != nil && s.state.channel.ended() {
		s.state = nil
	}
	if s.state != nil && !s.state.canStayAtSite(s.key) {
		if s.state.channel != nil {
			s.state.channel.close()
		}
		s.markLostLocked(context.Background()) // not caused by a request
	}
	return s.state
}

// settledState is like openState, but returns nil for a tentative state.
func (s *session) settledState(b *record.Attachment) *sessionState {
	if st := s.openState(b); st != nil && !st.tentative.Load() {
		return st
	}
	return nil
}

// adoptable returns the state that b describes, or nil if it is the current state or is known to be
// lost. s.mu must be held.
func (s *session) adoptable(b *record.Attachment) *sessionState {
	if b == nil || !s.key.exclusive() || len(b.Session) == 0 {
		return nil
	}
	id, version := string(b.Session), mcp.Version(b.Protocol)
	if !version.Known() || version.Modern() || slices.Contains(s.lostIDs, id) {
		return nil
	}
	if pin := s.up.pinned(); pin != "" && pin != version || b.Login != s.up.login() {
		s.addLostID(id) // so that the session that replaces it is recorded
		return nil
	}
	if s.state != nil && (s.state.id == id || s.state.channel != nil) {
		return nil
	}
	at := s.up.attachedSite(b)
	if at == nil {
		return nil
	}
	st := &sessionState{site: at.forSession(), version: version, id: id}
	if !st.canStayAtSite(s.key) {
		return nil
	}
	for _, uri := range b.Subscriptions {
		s.subscriptions[uri] = true
	}
	return st
}

// ensureOpen returns the open state of the session. If there is none, one of the waiting callers
// performs the handshake.
func (s *session) ensureOpen(ctx context.Context, c *Caller, announce bool) (*sessionState, error) {
	if st := s.settledState(c.Attachment); st != nil {
		return st, nil
	}
	open := func(ctx context.Context) (*sessionState, error) {
		if st := s.openState(c.Attachment); st != nil {
			return st, nil
		}
		st, err := s.handshake(ctx, c)
		if err != nil {
			return nil, err
		}
		return s.activate(ctx, c, st, announce), nil
	}
	if !s.up.processes {
		return s.opening.do(ctx, func() (*sessionState, error) { return open(ctx) })
	}
	// A stdio server may install itself first, so it must not restart whenever a caller gives up.
	return s.opening.doDetached(ctx, s.up.ups.spawn, func() (*sessionState, error) {
		s.acquire()
		defer s.release()
		return open(s.up.ctx)
	})
}

// activate installs st after a handshake and returns it. If another node opened a session at the
// same time, activate returns that node's state instead, and deletes st. Other calls wait for that
// decision, because the deletion would end them.
func (s *session) activate(ctx context.Context, c *Caller, st *sessionState, announce bool) *sessionState {
	st.tentative.Store(s.key.exclusive() && st.id != "")
	retry := s.install(st)
	if st.id == "" && s.key.exclusive() && s.up.oneSession() {
		s.shareLocally(c, st)
	}
	s.shareCookies(st)
	s.up.metrics.sessionOpened(retry)
	s.restore(ctx, c, st)
	if s.key.exclusive() && (announce || retry) {
		st = s.publish(ctx, st)
	}
	st.tentative.Store(false)
	return st
}

// publish records st in the gateway session. If another node recorded a state first, that state
// replaces st.
func (s *session) publish(ctx context.Context, st *sessionState) *sessionState {
	s.mu.Lock()
	lost := slices.Clone(s.lostIDs)
	s.mu.Unlock()
	for range 2 {
		held := s.up.ups.sessions.Attach(s.key.session, s.attachment(st), lost)
		if held == nil {
			break
		}
		_ = s.up.locateSession(context.WithoutCancel(ctx), held) // otherwise st replaces it
		if other := s.openState(held); other != nil && other != st {
			s.up.deleteSession(ctx, st)
			return other
		}
		lost = append(lost, string(held.Session)) // that session cannot be continued
	}
	return st
}

// withInitializeResult returns st with an initialize result, for a shared session that another node
// opened. It gets the result from a temporary session, or else from the catalog.
func (s *session) withInitializeResult(ctx context.Context, c *Caller, st *sessionState) (*sessionState, error) {
	up, same := s.up, *c
	if up.oneSession() {
		same.Capabilities = allCapabilities
	}
	known := &sessionState{site: st.site, version: st.version, id: st.id}
	switch asked, err := up.handshake(ctx, &same, st.site.forSession()); {
	case err != nil:
		if _, rejected := errors.AsType[*rejection](err); (rejected || errors.Is(err, errSecondSession)) && up.oneSession() {
			known.initializeResult = up.ups.catalog.InitializeResult(up.rec.Alias)
		}
		if known.initializeResult == nil {
			return nil, err
		}
	case asked.id == st.id:
		known = asked
	case up.oneSession() && (&path{up: up, state: st}).probe(ctx, c, mcp.Ping, nil).provesSessionLost(true):
		s.markLost(ctx, st) // the server may accept no session after this one
		return s.activate(ctx, c, asked, true), nil
	default:
		up.deleteSession(ctx, asked)
		known.initializeResult = asked.initializeResult
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == st {
		s.state = known
	}
	return known, nil
}

func (s *session) handshake(ctx context.Context, c *Caller) (*sessionState, error) {
	if s.up.processes {
		return s.up.handshakeChild(ctx, s.key, c)
	}
	if s.up.inClients {
		return s.up.handshakeClientProcess(ctx, c)
	}
	if !s.key.exclusive() {
		one := *c
		one.Capabilities = s.up.declaredFor(c)
		c = &one
	}
	st, err := s.up.handshakeFor(ctx, c.at(s.key.replica))
	if err == nil && (s.key.mode == modeShared || s.up.oneSession()) && st.id == "" && st.channel == nil {
		// The server has no session to stick to, and would see one client's cookies on another
		// client's calls.
		st.site.jar.Disable()
	}
	return st, err
}

// install makes st the current state and reports whether an earlier state was lost.
func (s *session) install(st *sessionState) (retry bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state = st
	return len(s.lostIDs) > 0
}

// markLost records that the upstream no longer knows st. It does nothing if st was already
// replaced.
func (s *session) markLost(ctx context.Context, st *sessionState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != st {
		return
	}
	s.markLostLocked(ctx)
}

// markLostLocked drops the current state and cancels the pending server-to-client requests, whose
// responses the upstream no longer expects. s.mu must be held, and s.state must not be nil.
func (s *session) markLostLocked(ctx context.Context) {
	for a := range s.serverRequests {
		a.cancelAll(errCanceledByUpstream)
	}
	s.addLostID(s.state.id)
	s.state = nil
	s.up.log.InfoContext(ctx, "upstream session lost")
}

// addLostID records that the upstream session ID must not be used again. s.mu must be held.
func (s *session) addLostID(id string) {
	s.lostIDs = append(s.lostIDs, id)
	if len(s.lostIDs) > maxLostIDs {
		s.lostIDs = slices.Delete(s.lostIDs, 0, 1)
	}
}

// clearState drops st, whose process or connection is gone, if it is still the current state.
func (s *session) clearState(st *sessionState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == st {
		s.state = nil
	}
}

// discard closes the connection st and removes the session, which will not be used again.
func (s *session) discard(st *sessionState) {
	s.up.mu.Lock()
	defer s.up.mu.Unlock()
	if s.up.sessions[s.key] == s {
		delete(s.up.sessions, s.key)
	}
	st.channel.close()
}

// attachment returns the upstream session state to store in the gateway session.
func (s *session) attachment(st *sessionState) record.Attachment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return record.Attachment{
		Alias: s.up.rec.Alias, Protocol: string(st.version), Session: []byte(st.id),
		Site: uint8(st.site.urlIndex()), Replica: uint64(st.site.replicaID()), Address: st.site.address,
		Subscriptions: slices.Sorted(maps.Keys(s.subscriptions)), Cookies: st.cookies(), Login: s.up.login(),
	}
}

// endSession ends the upstream session that belongs only to c.
func (up *upstream) endSession(ctx context.Context, c *Caller) {
	k, ok := up.keyFor(c)
	if c.Attachment != nil && len(c.Attachment.Session) > 0 {
		k, ok = sessionKey{mode: modePerSession, session: c.Session}, true // even if it represented a group of callers
	}
	if e := up.era.Load().forCaller(c); !ok || !k.exclusive() || e.sessionless() {
		return
	}
	_ = up.locateSession(ctx, c.Attachment) // otherwise the session expires
	s := up.acquireSession(k)
	defer s.release()
	st := s.openState(c.Attachment)
	up.mu.Lock()
	if up.sessions[k] == s {
		delete(up.sessions, k)
	}
	up.mu.Unlock()
	if st == nil {
		return
	}
	if st.channel != nil {
		st.channel.close()
	}
	up.deleteSession(ctx, st)
}

// release frees this node's state for a gateway session that has ended. It does not notify the
// upstream.
func (up *upstream) release(session string) {
	k := sessionKey{mode: modePerSession, session: session}
	up.mu.Lock()
	if up.stdio() { // these keys also include the principal, and are few enough to scan
		for other := range up.sessions {
			if other.exclusive() && other.session == session {
				k = other
			}
		}
	}
	s := up.sessions[k]
	delete(up.sessions, k)
	up.mu.Unlock()
	if s != nil {
		s.drop()
	}
}

// cleanupTimeout is the timeout for cleanup requests.
const cleanupTimeout = 3 * time.Second

// deleteSession asks the upstream to end a session, and ignores the response.
func (up *upstream) deleteSession(ctx context.Context, st *sessionState) {
	if st.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	headers, err := up.headers(ctx, st)
	if err != nil {
		return
	}
	res, err := st.site.send(ctx, &httpclient.Request{Method: http.MethodDelete, URL: st.site.url, Header: headers.get, Idempotent: true})
	if err != nil {
		return
	}
	res.Body.Close()
}

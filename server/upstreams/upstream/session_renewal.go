package upstream

import (
	"context"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A restarted server loses its sessions. The specification requires it to respond with HTTP 404,
// but servers also use 400, 401, 403, 410, 500 and 503, or any JSON-RPC error with status 200.
// Apart from a few unambiguous messages, the error alone is therefore not trusted. A session counts
// as lost if the upstream rejects a ping in the same way as the call, and then opens a new session.
// Whether the call is also resent is a separate question; see evidence.go.

const (
	// sessionCheckTimeout is the timeout for a request that checks whether a session is alive.
	sessionCheckTimeout = 5 * time.Second

	// sessionCheckPause is how long session checks for an upstream are suspended after a session
	// was found alive, or a replacement session did not help.
	sessionCheckPause = 2 * time.Second
)

// sessionChecks records when a session of an upstream was last suspected needlessly.
type sessionChecks struct {
	lastAlive         atomic.Int64 // when a ping succeeded, in Unix nanoseconds
	lastFailedRenewal atomic.Int64 // when a new session did not help, in Unix nanoseconds
	lastThrottled     atomic.Int64 // see needsVerification
}

func storeNow(at *atomic.Int64) { at.Store(time.Now().UnixNano()) }
func withinCheckPause(at *atomic.Int64) bool {
	return time.Since(time.Unix(0, at.Load())) < sessionCheckPause
}

// provesSessionLost reports whether r states unambiguously that the upstream does not know the
// request's session. A tool can produce the same response; see evidence.go.
func (r *rejection) provesSessionLost(hadID bool) bool {
	switch r.code() {
	case mcp.CodeMethodNotFound, mcp.CodeUnsupportedVersion, mcp.CodeInvalidParams:
		return false
	}
	switch {
	case r.status == http.StatusUnauthorized || r.status == http.StatusForbidden || r.status < 400 || r.status >= 500 || r.status == http.StatusTooManyRequests:
		return false // the error may refer to another kind of session
	case r.status == http.StatusNotFound || r.status == http.StatusGone:
		return hadID && (r.failure == nil || r.isUnknownSession())
	}
	return r.isUnknownSession()
}

// namedNotFound matches the errors that an mcpraft upstream returns for a name that it does not
// know. The name is arbitrary and may contain "session".
var namedNotFound = regexp.MustCompile(
	`^((tool|prompt|resource|server|virtual server|upstream) "([^"\\]|\\.)*"|(method|path) [^;]+) not found(;|$)`)

// isUnknownSession reports whether the message describes an unknown session. It ignores case and
// separators, so session_not_found and SessionNotFound also match.
func (r *rejection) isUnknownSession() bool {
	if namedNotFound.MatchString(r.lowerMessage()) {
		return false
	}
	text := letters(r.lowerMessage())
	return r.uninitialized() || containsAny(text, "notransportfound", "noactivetransport", "sseconnectionnotestablished") || strings.Contains(text, "session") && containsAny(text,
		"notfound", "notfind", "novalid", "invalid", "notvalid", "unknown", "expired", "terminated", "closed", "missing", "required", "notexist", "noactive", "nosession", "nosuch", "badsession")
}

// uninitialized reports whether the upstream is waiting for initialize, as it does after a restart.
// Many servers still respond to ping in that state.
func (r *rejection) uninitialized() bool {
	text := letters(r.lowerMessage())
	return strings.Contains(text, "beforeinitializ") ||
		(r.status == http.StatusBadRequest || containsAny(text, "server", "session")) && containsAny(text, "notinitialized", "notbeeninitialized", "uninitialized")
}

// letters returns only the lowercase ASCII letters of text.
func letters(text string) string {
	return strings.Map(func(r rune) rune {
		if r < 'a' || r > 'z' {
			return -1
		}
		return r
	}, text)
}

func containsAny(text string, words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) })
}

// mayConcernSession reports whether the session may be the cause of r. Some rejections depend only
// on the request.
func (r *rejection) mayConcernSession() bool {
	if r.status == http.StatusTooManyRequests || r.retryAfter > 0 && !r.isUnknownSession() {
		return false
	}
	switch r.code() {
	case mcp.CodeMethodNotFound, mcp.CodeUnsupportedVersion, mcp.CodeURLElicitation:
		return false
	case mcp.CodeInvalidParams, mcp.CodeResourceNotFound, mcp.CodeInternal:
		return r.status >= 300 || r.isUnknownSession()
	}
	switch r.status {
	case http.StatusMethodNotAllowed, http.StatusNotAcceptable, http.StatusRequestTimeout, http.StatusRequestEntityTooLarge,
		http.StatusUnsupportedMediaType, http.StatusNotImplemented:
		return false
	}
	return r.status < 300 || r.status >= 400
}

// sameStatusAndCode reports whether two rejections have the same HTTP status and error code. It is false
// if other is a successful probe.
func (r *rejection) sameStatusAndCode(other *rejection) bool {
	return r.status == other.status && r.code() == other.code() && (other.status >= 300 || other.failure != nil || other.text != "")
}

// renewIfLost checks whether r means that the upstream has lost the session of p. If so, it opens a
// replacement, at most once per request. unprocessed is true if the upstream did not process the
// request, so that it may be resent. byTool is set if a tool can have caused r.
func (p *path) renewIfLost(ctx context.Context, byTool bool, r *rejection) (renewed, unprocessed bool) {
	rejected := r.status >= 400 && r.status < 500
	explicit := r.uninitialized() || rejected && r.isUnknownSession() && r.code() != mcp.CodeInvalidParams
	d := &p.up.sessionChecks
	switch {
	case p.state == nil || p.reopener == nil || !p.up.overHTTP || p.state.id == "" && p.state.channel == nil:
		return false, false // there is no session to lose
	case !r.mayConcernSession() || withinCheckPause(&d.lastFailedRenewal) || !explicit && withinCheckPause(&d.lastAlive):
		return false, false
	case p.renewed, !explicit && withinCheckPause(&p.state.renewedAt):
		storeNow(&d.lastFailedRenewal)
		return false, false
	}
	unprocessed = !byTool
	if byTool || !explicit {
		probe := p.probeLike(ctx, p.reopener, r)
		if !r.sameStatusAndCode(probe) && !probe.provesSessionLost(true) {
			storeNow(&d.lastAlive)
			return false, false
		}
		unprocessed = unprocessed || r.unprocessedLike(probe)
	}
	if _, err := withFailover(ctx, p.up, func() (any, error) { return nil, p.session.renew(ctx, p.reopener, p.state) }); err != nil {
		p.up.log.Debug("cannot replace a rejected upstream session", "error", err)
		storeNow(&d.lastFailedRenewal)
		return false, false
	}
	p.up.metrics.sessionLost()
	r.repeatedLoss, p.lost = p.up.sessionLosses.add(p.state) && unprocessed, true
	return true, unprocessed
}

// probeLike tries to reproduce r with a harmless request. It returns the result of probe.
func (p *path) probeLike(ctx context.Context, c *Caller, r *rejection) *rejection {
	probe := p.probe(ctx, c, mcp.Ping, nil)
	if (r.isUnknownSession() || r.provesSessionLost(true)) && !r.sameStatusAndCode(probe) {
		return p.probe(ctx, c, mcp.ToolsList, nil) // some servers respond to ping in any session
	}
	return probe
}

// renew replaces st with a new upstream session. If none can be opened, it retains st: the upstream
// is then rejecting the callers and has not lost the session.
func (s *session) renew(ctx context.Context, c *Caller, st *sessionState) error {
	_, err := s.opening.do(ctx, func() (*sessionState, error) {
		if now := s.openState(nil); now != nil && now != st {
			return now, nil // another caller already replaced it
		}
		fresh, err := s.handshake(ctx, c)
		if err != nil {
			return nil, err
		}
		storeNow(&fresh.renewedAt)
		s.markLost(ctx, st)
		fresh = s.activate(ctx, c, fresh, true)
		s.up.ups.spawn(func() { s.up.discard(st) })
		return fresh, nil
	})
	return err
}

// discard closes any remains of a replaced session.
func (up *upstream) discard(st *sessionState) {
	if st.channel != nil {
		st.channel.close()
	}
	up.deleteSession(up.ctx, st)
}

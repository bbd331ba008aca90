package upstream

import (
	"errors"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An Audience is a group of callers that an upstream cannot distinguish outside calls, so one
// listener can serve them all. Audiences are comparable.
type Audience struct {
	key       sessionKey
	stateless bool // the upstream has no sessions
	allUsers  bool // all users share the session or process

	user   record.Principal // set if the upstream identifies users, or the user has to log in
	login  uint64
	sender string // see senderKey

	// waiting is set until the user logs in. A delegated caller waits forever, apart from its user.
	waiting, delegated bool
}

// Alone reports whether a is a single gateway session, which can receive server-to-client requests.
func (a Audience) Alone() bool { return a.key.exclusive() }

// Delivers reports whether a client receives the notifications other than changes, such as logs. In a session
// of all users they can be for any user, so an aggregate, which its clients did not point at the upstream, omits them.
func (a Audience) Delivers(aggregate bool) bool { return !aggregate || !a.allUsers }

// ErrOtherAudience ends a listener whose Audience is out of date, because the upstream record has
// changed or the node has learned more about the upstream.
var ErrOtherAudience = errors.New("the upstream now groups its callers differently")

// Audience returns the audience of c at an upstream, and the caller to listen as.
func (u *Upstreams) Audience(alias string, c Caller) (Audience, Caller, error) {
	up, err := u.findFor(alias, &c)
	if _, needsLogin := exchange.LoginOf(err); needsLogin {
		as := Caller{Principal: c.Principal, holder: c.holder, Request: &exchange.Request{Caller: exchange.Caller{Delegated: c.delegated()}}}
		return Audience{key: sessionKey{holder: c.holder}, user: c.Principal, waiting: true, delegated: c.delegated()}, as, nil
	}
	if err != nil {
		return Audience{}, c, err
	}
	a, as := up.audience(&c)
	return a, as, nil
}

// audience returns the audience of c and a caller in that audience, which can outlive c's request.
func (up *upstream) audience(c *Caller) (Audience, Caller) {
	a, as := up.sessionAudience(c)
	a.allUsers = !a.stateless && up.sharedWith(c)
	if as.Request = nil; up.mayIdentify() {
		a.user, a.login, as.Request = up.user, identity{account: c.account}.login(), up.senderOf(c)
	}
	if up.rec.IdentifiesCallers() {
		a.sender = senderKey(as.Request)
	}
	return a, as
}

// sessionAudience groups callers by their upstream session. When in doubt it picks the smaller
// audience, because an upstream of unknown era may have sessions.
func (up *upstream) sessionAudience(c *Caller) (Audience, Caller) {
	alone := Audience{key: sessionKey{mode: modePerSession, session: c.Session}}
	as := Caller{Principal: c.Principal, Capabilities: c.Capabilities, Modern: true, holder: c.holder, account: c.account, process: c.process}
	e := up.era.Load()
	if spoken := e.forCaller(c); !up.processes && spoken != nil && spoken.modern {
		// The upstream sees the same credential for all callers, but a session mode in its record
		// still separates them.
		var k sessionKey
		switch mode := up.rec.SessionMode; {
		case mode == modePerSession && c.Session != "":
			return alone, *c
		case mode == modePerSession, mode == modePerPrincipal:
			k.principal = c.Principal
			k.holder = c.holder
		}
		as.Capabilities = nil
		return Audience{key: k, stateless: true}, as
	}
	k, _ := up.keyFor(&as)
	if c.Session != "" {
		if own, _ := up.keyFor(c); own != k || k.mode != modeShared || e.forCaller(c) != e {
			return alone, *c
		}
	}
	return Audience{key: k}, as
}

// A Hold controls a running listener that serves an Audience. It is valid for one call of Listen,
// and is safe for concurrent use.
type Hold struct {
	Audience Audience

	streamOpen atomic.Bool
	noStream   atomic.Bool              // the upstream offers no stream, and the listener is paused
	uris       atomic.Pointer[[]string] // set by Amend; nil means the URIs of the Watch
	subscriber atomic.Pointer[subscriber]
}

// Stands reports whether the listener's stream is open.
func (h *Hold) Stands() bool { return h.streamOpen.Load() }

// Amend replaces the resources that the listener watches, and returns the URIs that the upstream
// rejects. It waits for the upstream's responses, or until the listener stops. If ok is false, the
// caller needs a new listener: an open stream can be amended only in a legacy session that this
// node reaches directly.
func (h *Hold) Amend(uris []string) (rejected []string, ok bool) {
	if s := h.subscriber.Load(); s != nil && h.Stands() {
		h.uris.Store(&uris)
		return s.amend()
	}
	if !h.noStream.Load() {
		return nil, false
	}
	h.uris.Store(&uris)
	return uris, h.noStream.Load() // if not, the next attempt may have started without the URIs
}

// watchedURIs returns the URIs that l currently watches.
func (l *listener) watchedURIs() []string {
	if h := l.watch.Hold; h != nil {
		if uris := h.uris.Load(); uris != nil {
			return *uris
		}
	}
	return l.watch.URIs
}

// audienceChanged reports whether the audience of l no longer matches how up groups its callers.
func (l *listener) audienceChanged(up *upstream) bool {
	if l.watch.Hold == nil || l.stateChanged != nil { // a fanIn checks for its branches
		return false
	}
	a, _ := up.audience(l.caller)
	return a != l.watch.Hold.Audience
}

// publishState publishes the state of the stream to the Hold of l, if any.
func (l *listener) publishState(stands, deaf bool) {
	if h := l.watch.Hold; h != nil {
		h.streamOpen.Store(stands)
		h.noStream.Store(deaf)
	}
	if l.stateChanged != nil {
		l.stateChanged()
	}
}

package upstream

import (
	"errors"
	"sync/atomic"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// An Audience is all callers whom an upstream cannot tell apart outside calls, so that one listener
// can hear for them. It can be compared.
type Audience struct {
	key       key
	stateless bool // the upstream has no sessions
}

// Alone reports whether a is one session of the gateway: the upstream may ask it questions.
func (a Audience) Alone() bool { return a.key.own() }

// ErrOtherAudience ends a listener whose Audience is no longer right: the upstream's record has
// changed, or more is known of the upstream by now.
var ErrOtherAudience = errors.New("the upstream now groups its callers differently")

// Audience is that of c at an upstream, with the caller to listen as.
func (u *Upstreams) Audience(alias string, c Caller) (Audience, Caller, error) {
	up, err := u.find(alias)
	if err != nil {
		return Audience{}, c, err
	}
	a, as := up.audience(&c)
	return a, as, nil
}

// audience errs on the side of a smaller one: an upstream whose era is not known yet may have
// sessions. The caller that it gives has the same audience.
func (up *upstream) audience(c *Caller) (Audience, Caller) {
	alone := Audience{key: key{mode: modePerSession, session: c.Session}}
	as := Caller{Principal: c.Principal, Capabilities: c.Capabilities, Modern: true}
	e := up.era.Load()
	if spoken := e.spokenBy(c); !up.stdio() && spoken != nil && spoken.modern {
		// It is shown the same credential for all. A mode in its record keeps them apart all the same.
		var of record.Principal
		switch mode := up.rec.SessionMode; {
		case mode == modePerSession && c.Session != "":
			return alone, *c
		case mode == modePerSession, mode == modePerPrincipal:
			of = c.Principal
		}
		as.Capabilities = nil
		return Audience{key{principal: of}, true}, as
	}
	k, _ := up.keyFor(&as)
	if c.Session != "" {
		if own, _ := up.keyFor(c); own != k || k.mode != modeShared || e.spokenBy(c) != e {
			return alone, *c
		}
	}
	return Audience{key: k}, as
}

// A Hold is how a listener that hears for an Audience is steered while it runs. It is for one call
// of Listen; any goroutine may use it.
type Hold struct {
	Audience Audience

	stands     atomic.Bool
	deaf       atomic.Bool              // the upstream offers no stream, and is left alone for now
	uris       atomic.Pointer[[]string] // as last amended; nil: those of the Watch
	subscriber atomic.Pointer[subscriber]
}

// Stands reports whether the listener's stream is open.
func (h *Hold) Stands() bool { return h.stands.Load() }

// Amend has the listener hear of these resources in the place of those that it had, and gives those
// that the upstream refuses. It waits for the upstream's answers, no longer than the listener runs.
// False means that it takes another listener: only a legacy session that this node reaches itself
// can be told of more while its stream stands.
func (h *Hold) Amend(uris []string) (refused []string, ok bool) {
	if s := h.subscriber.Load(); s != nil && h.Stands() {
		h.uris.Store(&uris)
		return s.amend()
	}
	if !h.deaf.Load() {
		return nil, false
	}
	h.uris.Store(&uris)
	return uris, h.deaf.Load() // else the next attempt may have begun without them
}

// wanted are the resources that l is to hear of by now.
func (l *listener) wanted() []string {
	if h := l.watch.Hold; h != nil {
		if uris := h.uris.Load(); uris != nil {
			return *uris
		}
	}
	return l.watch.URIs
}

// misplaced reports whether l hears for callers who do not belong together at up, or who belong with
// others.
func (l *listener) misplaced(up *upstream) bool {
	if l.watch.Hold == nil {
		return false
	}
	a, _ := up.audience(l.caller)
	return a != l.watch.Hold.Audience
}

// note tells the Hold of l, if it has one, how its stream is.
func (l *listener) note(stands, deaf bool) {
	if h := l.watch.Hold; h != nil {
		h.stands.Store(stands)
		h.deaf.Store(deaf)
	}
}

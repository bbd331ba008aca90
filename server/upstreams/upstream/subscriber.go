package upstream

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const maxRelayedUpdates = 64 // queued updates per subscriber

// A subscriber subscribes a legacy upstream session to the resources that one listener watches.
//
// In a shared session, the listeners own the subscriptions, on the node that reaches the upstream.
// A client's resources/subscribe is forwarded, so that the upstream can reject it. Its
// resources/unsubscribe is not, because other clients may want the same resource. A resource is
// unsubscribed when no listener wants it, unless other nodes also use the session; then the
// subscription lasts as long as the session. No history is needed: when a process moves or a lost
// session is replaced, the listeners reconnect and subscribe again. The code that delivers updates
// to a client drops those that the client does not want.
//
// Some servers report an update only in the response to the call that caused it, which reaches one
// caller. Subscribers relay it to the other callers in the session.
type subscriber struct {
	l      *listener
	caller *Caller // the listener's caller when it joined this session
	p      *path

	relayed chan *mcp.Message // updates from other callers' calls; dropped when full
	ctx     context.Context   // ends before the subscriptions are removed

	mu        chan struct{}   // capacity 1; a lock for the fields below and for requests to the upstream
	wanted    []string        // last argument to setSubscriptions
	wantedSet map[string]bool // wanted as a set; each entry is counted in the session
}

// subscribe subscribes a legacy upstream to the resources of l until undo is called.
func (l *listener) subscribe(ctx context.Context, p *path) (undo func()) {
	following, stop := context.WithCancel(ctx)
	s := &subscriber{
		l: l, caller: l.caller, p: p, relayed: make(chan *mcp.Message, maxRelayedUpdates), ctx: following,
		mu: make(chan struct{}, 1), wantedSet: make(map[string]bool),
	}
	s.setSubscriptions(ctx, l.watch.URIs)
	l.rejectedURIs = p.session.rejectedURIs(l.watch.URIs, p.state)
	var follower supervise.Crew
	if !p.session.key.belongsTo(l.caller) {
		p.up.subscribers.Store(s, nil)
		var changed <-chan struct{} // nil if there is no session to follow
		unfollow := func() {}
		if l.caller.Session != "" {
			changed, unfollow = p.up.ups.sessions.Follow(l.caller.Session) // first, so that no change is missed
			s.syncSubscriptions(ctx)
		}
		follower.Go(func() {
			defer unfollow()
			s.run(following, changed)
		})
	}
	if h := l.watch.Hold; h != nil {
		h.subscriber.Store(s)
	}
	return func() {
		if h := l.watch.Hold; h != nil {
			h.subscriber.Store(nil)
		}
		p.up.subscribers.Delete(s)
		stop()
		follower.Wait()
		defer s.lock()()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		s.setSubscriptions(ctx, nil)
	}
}

// lock acquires s.mu and returns a function that releases it.
func (s *subscriber) lock() (give func()) {
	s.mu <- struct{}{}
	return func() { <-s.mu }
}

// amend implements Hold.Amend.
func (s *subscriber) amend() (rejected []string, ok bool) {
	defer s.lock()()
	if s.ctx.Err() != nil {
		return nil, false
	}
	uris, more := s.l.watchedURIs(), []string(nil)
	if s.caller.Session != "" && !s.p.session.key.belongsTo(s.caller) {
		more, _ = s.p.up.ups.sessions.Subscribed(s.caller.Session, s.p.up.rec.Alias)
	}
	s.setSubscriptions(s.ctx, slices.Concat(uris, more))
	return s.p.session.rejectedURIs(uris, s.p.state), s.ctx.Err() == nil
}

// watches reports whether the listener watches uri.
func (s *subscriber) watches(uri string) bool {
	defer s.lock()()
	return s.wantedSet[uri]
}

// run tracks the client's subscriptions and delivers updates from s.relayed, until ctx ends.
func (s *subscriber) run(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
			s.syncSubscriptions(ctx)
		case m := <-s.relayed:
			if uri, _ := mcp.Text(mcp.Field(m.Params(), "uri")); s.watches(uri) {
				s.l.deliver(m)
			}
		case <-ctx.Done():
			return
		}
	}
}

// relayUpdate relays a resource update from the response of c to the other callers in its session.
func (c *call) relayUpdate(m *mcp.Message) {
	c.up.subscribers.Range(func(key, _ any) bool {
		s := key.(*subscriber)
		if s.p.session != c.path.session || c.callerSession != "" && s.caller.Session == c.callerSession {
			return true // this caller receives it through the call
		}
		select {
		case s.relayed <- m:
		default:
			c.up.warnLimited("dropped a resource update: its reader is too slow")
		}
		return true
	})
}

// syncSubscriptions applies the client's current subscriptions, made through any node.
func (s *subscriber) syncSubscriptions(ctx context.Context) {
	defer s.lock()()
	if uris, ok := s.p.up.ups.sessions.Subscribed(s.caller.Session, s.p.up.rec.Alias); ok {
		s.setSubscriptions(ctx, slices.Concat(s.l.watchedURIs(), uris))
	}
}

// setSubscriptions sets this listener's subscriptions to uris, subscribing and unsubscribing as
// needed.
func (s *subscriber) setSubscriptions(ctx context.Context, uris []string) {
	if slices.Equal(uris, s.wanted) {
		return
	}
	s.wanted = uris
	before := s.wantedSet
	s.wantedSet = make(map[string]bool, len(uris))
	for _, uri := range uris {
		if !before[uri] && !s.wantedSet[uri] && s.p.session.watch(uri, s.p.state) && s.p.sendOwnRequest(ctx, s.caller, mcp.ResourcesSub, "uri", uri) {
			s.p.session.markSubscribed(uri, s.p.state)
		}
		s.wantedSet[uri] = true
	}
	common := s.p.session.key.exclusive() && !s.p.session.key.belongsTo(s.caller)
	for uri := range before {
		if !s.wantedSet[uri] && s.p.session.unwatch(uri, s.p.state) && !common {
			s.p.sendOwnRequest(ctx, s.caller, mcp.ResourcesUnsub, "uri", uri)
		}
	}
}

// resourceWatch holds the number of listeners of a resource, and the session state in which the
// upstream accepted the subscription.
type resourceWatch struct {
	listeners    int
	subscribedIn *sessionState
}

// watch adds a listener of uri and reports whether resources/subscribe must be sent.
func (s *session) watch(uri string, st *sessionState) (send bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watched[uri]
	w.listeners++
	s.watched[uri] = w
	return w.subscribedIn != st && !s.subscriptions[uri]
}

// markSubscribed records that the upstream accepted the subscription to uri in st.
func (s *session) markSubscribed(uri string, st *sessionState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w, ok := s.watched[uri]; ok {
		w.subscribedIn = st
		s.watched[uri] = w
	}
}

// rejectedURIs returns the uris that have no accepted subscription in st.
func (s *session) rejectedURIs(uris []string, st *sessionState) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(uris), func(uri string) bool { return s.subscriptions[uri] || s.watched[uri].subscribedIn == st })
}

// unwatch removes a listener of uri and reports whether resources/unsubscribe must be sent. A lost
// session needs none.
func (s *session) unwatch(uri string, st *sessionState) (send bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watched[uri]
	if w.listeners--; w.listeners > 0 {
		s.watched[uri] = w
		return false
	}
	delete(s.watched, uri)
	return !s.subscriptions[uri] && s.state == st && (st.channel == nil || !st.channel.ended())
}

// localResponse responds locally to a request that would affect other callers in a shared session:
// unsubscribing, or reducing log verbosity. It returns nil if the request must go to the upstream.
func (p *path) localResponse(c *Caller, m *mcp.Message) *mcp.Message {
	if p.session == nil || p.singleCall || p.session.key.belongsTo(c) {
		return nil
	}
	switch m.Method() {
	case mcp.ResourcesUnsub:
		return mcp.Answer(m.ID(), nil)
	case mcp.SetLevel:
		level, _ := mcp.Text(mcp.Field(m.Params(), "level"))
		if p.session.logsAt(level) {
			return mcp.Answer(m.ID(), nil)
		}
	}
	return nil
}

// logsAt reports whether the session's log level includes level.
func (s *session) logsAt(level string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	set := mcp.Severity(s.logLevel)
	return set != 0 && mcp.Severity(level) >= set
}

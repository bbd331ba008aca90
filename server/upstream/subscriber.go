package upstream

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/mcp"
)

const maxAside = 64 // updates that wait for one subscriber

// A subscriber has a legacy upstream session tell of the resources that one listener
// wants to hear of.
//
// In a session that callers share it is listeners who hold its subscriptions, on the
// node where they reach the upstream. A client's resources/subscribe goes to the
// upstream, which may refuse it; its resources/unsubscribe does not, because others may
// want the same. What no listener wants any more is taken back, but for a session that
// other nodes use, too: that one stays subscribed while it lives. So nobody needs to
// know what was asked in the past: a process that has moved, and a session that takes
// the place of a lost one, are told by the listeners who come to it. Updates that a
// client does not want are dropped by who hands them on to it.
//
// Some servers tell of an update in the answer to the call that has made it, and nowhere
// else: that reaches one caller. The others who share the session hear it from here.
type subscriber struct {
	l      *listener
	caller *Caller // as the listener came in this session
	p      *path

	aside chan *mcp.Message // updates that came in calls of others; what does not fit is dropped
	ctx   context.Context   // ends before the subscriptions are taken back

	turn   chan struct{}   // capacity 1: who has filled it may use what follows, and ask the upstream
	wanted []string        // as last told
	held   map[string]bool // wanted, each counted in the session
}

// subscribe makes a legacy upstream send updates of what l wants until undo is called.
func (l *listener) subscribe(ctx context.Context, p *path) (undo func()) {
	following, stop := context.WithCancel(ctx)
	s := &subscriber{
		l: l, caller: l.caller, p: p, aside: make(chan *mcp.Message, maxAside), ctx: following,
		turn: make(chan struct{}, 1), held: make(map[string]bool),
	}
	s.want(ctx, l.watch.URIs)
	l.silent = p.session.silent(l.watch.URIs, p.state)
	var follower supervise.Crew
	if !p.session.key.of(l.caller) {
		p.up.subscribers.Store(s, nil)
		var changed <-chan struct{} // nil: there is no session to follow
		unfollow := func() {}
		if l.caller.Session != "" {
			changed, unfollow = p.up.ups.o.Sessions.Follow(l.caller.Session) // first, so that no change is missed
			s.follow(ctx)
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
		defer s.take()()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), byeTimeout)
		defer cancel()
		s.want(ctx, nil)
	}
}

// take waits for the turn, and returns what gives it back.
func (s *subscriber) take() (give func()) {
	s.turn <- struct{}{}
	return func() { <-s.turn }
}

// amend is Hold.Amend.
func (s *subscriber) amend() (refused []string, ok bool) {
	defer s.take()()
	if s.ctx.Err() != nil {
		return nil, false
	}
	uris, more := s.l.wanted(), []string(nil)
	if s.caller.Session != "" && !s.p.session.key.of(s.caller) {
		more, _ = s.p.up.ups.o.Sessions.Subscribed(s.caller.Session, s.p.up.rec.Alias)
	}
	s.want(s.ctx, slices.Concat(uris, more))
	return s.p.session.silent(uris, s.p.state), s.ctx.Err() == nil
}

// holds reports whether the listener wants to hear of a resource.
func (s *subscriber) holds(uri string) bool {
	defer s.take()()
	return s.held[uri]
}

// run follows the client, and hands on what is told aside, until ctx ends.
func (s *subscriber) run(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-changed:
			s.follow(ctx)
		case m := <-s.aside:
			if uri, _ := mcp.Text(mcp.Field(m.Params(), "uri")); s.holds(uri) {
				s.l.deliver(m)
			}
		case <-ctx.Done():
			return
		}
	}
}

// tellOthers has those who share the session of c hear of an update that came in its answer.
func (c *call) tellOthers(m *mcp.Message) {
	c.up.subscribers.Range(func(key, _ any) bool {
		s := key.(*subscriber)
		if s.p.session != c.path.session || c.from != "" && s.caller.Session == c.from {
			return true // the caller is told by its call
		}
		select {
		case s.aside <- m:
		default:
			c.up.complain("update of a resource dropped: its reader is slow")
		}
		return true
	})
}

// follow wants what the client has subscribed to by now, through any node.
func (s *subscriber) follow(ctx context.Context) {
	defer s.take()()
	if uris, ok := s.p.up.ups.o.Sessions.Subscribed(s.caller.Session, s.p.up.rec.Alias); ok {
		s.want(ctx, slices.Concat(s.l.wanted(), uris))
	}
}

// want has the upstream tell of these resources, and of no others for this listener.
func (s *subscriber) want(ctx context.Context, uris []string) {
	if slices.Equal(uris, s.wanted) {
		return
	}
	s.wanted = uris
	before := s.held
	s.held = make(map[string]bool, len(uris))
	for _, uri := range uris {
		if !before[uri] && !s.held[uri] && s.p.session.watch(uri, s.p.state) && s.p.tell(ctx, s.caller, mcp.ResourcesSub, "uri", uri) {
			s.p.session.subscribed(uri, s.p.state)
		}
		s.held[uri] = true
	}
	common := s.p.session.key.own() && !s.p.session.key.of(s.caller)
	for uri := range before {
		if !s.held[uri] && s.p.session.unwatch(uri, s.p.state) && !common {
			s.p.tell(ctx, s.caller, mcp.ResourcesUnsub, "uri", uri)
		}
	}
}

// watching is how many listeners want to hear of a resource, and the state of the
// session in which the upstream has agreed to tell.
type watching struct {
	listeners int
	told      *state
}

// watch counts a listener of uri, and reports whether the upstream has to be told.
func (s *session) watch(uri string, st *state) (tell bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watched[uri]
	w.listeners++
	s.watched[uri] = w
	return w.told != st && !s.asked[uri]
}

// subscribed notes that the upstream has agreed to tell of uri in st.
func (s *session) subscribed(uri string, st *state) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w, ok := s.watched[uri]; ok {
		w.told = st
		s.watched[uri] = w
	}
}

// silent are those of uris that the upstream has not agreed to tell of in st.
func (s *session) silent(uris []string, st *state) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(uris), func(uri string) bool { return s.asked[uri] || s.watched[uri].told == st })
}

// unwatch is the reverse of watch. What is lost needs to be told nothing.
func (s *session) unwatch(uri string, st *state) (tell bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watched[uri]
	if w.listeners--; w.listeners > 0 {
		s.watched[uri] = w
		return false
	}
	delete(s.watched, uri)
	return !s.asked[uri] && s.state == st && (st.channel == nil || !st.channel.broken())
}

// kept answers a request that would take from others who share the session what they
// hear: an end of updates, or fewer log messages. It gives nil for what is the
// upstream's to answer.
func (p *path) kept(c *Caller, m *mcp.Message) *mcp.Message {
	if p.session == nil || p.alone || p.session.key.of(c) {
		return nil
	}
	switch m.Method() {
	case mcp.ResourcesUnsub:
		return mcp.Answer(m.ID(), nil)
	case mcp.SetLevel:
		level, _ := mcp.Text(mcp.Field(m.Params(), "level"))
		if p.session.logs(level) {
			return mcp.Answer(m.ID(), nil)
		}
	}
	return nil
}

// logs reports whether the session was told to send log messages of that level.
func (s *session) logs(level string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	set := mcp.Severity(s.level)
	return set != 0 && mcp.Severity(level) >= set
}

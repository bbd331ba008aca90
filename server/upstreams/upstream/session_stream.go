package upstream

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
)

// For calls, a sessionStream retries after firstStreamRetry, and doubles that pause up to longestStreamRetry.
const (
	firstStreamRetry   = 20 * time.Millisecond
	longestStreamRetry = 2 * time.Second
)

// sessionStreams holds the GET streams of one upstream's sessions on this node. The upstream's pool and
// maxListeners limit its size.
type sessionStreams struct {
	mu      sync.Mutex // never held while blocking
	streams map[streamKey]*sessionStream

	lastConflict atomic.Int64 // Unix time of the last HTTP 409 for a stream
}

// rejectsSecond reports whether the upstream has rejected a session's second stream in the last hour. An
// older rejection may have come from an earlier version of the server.
func (all *sessionStreams) rejectsSecond() bool {
	return time.Since(time.Unix(all.lastConflict.Load(), 0)) < time.Hour
}

type streamKey struct {
	session *session
	site    *site // only if there is no ID
	id      string
	spare   bool // see join
}

func (p *path) streamKey() streamKey {
	if p.state.id == "" {
		return streamKey{session: p.session, site: p.state.site}
	}
	return streamKey{session: p.session, id: p.state.id}
}

// A sessionStream owns the GET stream of an upstream session. Calls and listeners join it, and it stays
// open until the last of them leaves.
type sessionStream struct {
	key   streamKey
	path  *path
	stop  context.CancelFunc
	ready chan struct{} // closed when it is no longer useful for a call to wait for the stream
	wake  chan struct{} // capacity 1; a listener has joined

	// Guarded by sessionStreams.mu.
	users        int
	open         bool
	followed     bool                   // another node relays the stream; see follow
	unconfirmed  bool                   // the stream is open, but the server might never write to it
	listeners    []*streamListener      // of the current request, oldest first
	ownerInboxes []*demux.Inbox         // calls whose client is the session's only user, oldest first
	userCalls    map[*demux.Inbox]*call // calls of modern clients, if the session belongs to their user
	logCalls     map[*demux.Inbox]*call // calls in a common session that want its logs
}

// A streamListener connects a listener to one GET request of a sessionStream.
type streamListener struct {
	inbox  *demux.Inbox
	opened chan bool               // capacity 1; receives whether the stream resumes after lastEventID
	drain  chan struct{}           // a send makes the listener drain its inbox
	ended  <-chan struct{}         // closed by end, or when the listener stops
	end    context.CancelCauseFunc // called when the request ends
	asks   bool                    // its client can respond to requests
	remote bool                    // it relays the stream to another node

	// Guarded by sessionStreams.mu.
	lastEventID string
	retry       time.Duration
}

// acquire adds a user to the stream k of p, and starts it if necessary. all.mu must be held.
func (all *sessionStreams) acquire(k streamKey, p *path) *sessionStream {
	s := all.streams[k]
	if s == nil {
		ctx, stop := context.WithCancel(context.Background())
		s = &sessionStream{
			key: k, path: &path{up: p.up, session: p.session, state: p.state, reopener: p.reopener, common: p.common, byAll: p.byAll},
			stop: stop, ready: make(chan struct{}), wake: make(chan struct{}, 1), userCalls: make(map[*demux.Inbox]*call),
			logCalls: make(map[*demux.Inbox]*call),
		}
		if all.streams == nil {
			all.streams = make(map[streamKey]*sessionStream)
		}
		all.streams[k] = s
		if !p.up.ups.spawn(func() { s.run(ctx) }) {
			close(s.ready)
		}
	}
	s.users++
	return s
}

// join adds c to the stream of its session. The caller must call leave.
//
// If two nodes request the stream at once, the Python SDK accepts both requests and never writes to the
// first. Calls therefore request a spare stream until a listener's stream has an event. They do so only at
// a server that has recently rejected a second stream, and so accepts the spare only if it is needed.
func (all *sessionStreams) join(c *call, in *demux.Inbox) *sessionStream {
	all.mu.Lock()
	defer all.mu.Unlock()
	k := c.path.streamKey()
	s := all.streams[k]
	k.spare = s != nil && s.unconfirmed && len(s.listeners) > 0
	s = all.acquire(k, c.path)
	if c.ownedByCaller() {
		s.ownerInboxes = append(s.ownerInboxes, in)
	} else if c.ownedByUser() {
		s.userCalls[in] = c
	}
	if c.path.common && c.mayGetLogOnGET() {
		s.logCalls[in] = c
	}
	return s
}

// receive joins the stream of p's session until l has ended. It calls opened before the first message.
func (l *streamListener) receive(p *path, opened func(resumed bool), take func(*mcp.Message)) {
	all := &p.up.streams
	all.mu.Lock()
	s := all.acquire(p.streamKey(), p)
	s.addListener(l)
	all.mu.Unlock()
	l.consume(s, opened, take)
}

// addListener adds l, which already counts as a user. sessionStreams.mu must be held.
func (s *sessionStream) addListener(l *streamListener) {
	s.listeners = append(s.listeners, l)
	if s.open {
		l.opened <- false
	}
	if s.users > 1 && len(s.wake) == 0 {
		s.wake <- struct{}{}
	}
}

// consume passes the messages of s to take until l has ended, and then leaves s.
func (l *streamListener) consume(s *sessionStream, opened func(resumed bool), take func(*mcp.Message)) {
	defer l.inbox.Drain(take) // nothing arrives after leave
	defer s.path.up.streams.leave(s, l.inbox)
	select {
	case resumed := <-l.opened:
		opened(resumed)
	case <-l.ended:
		if len(l.opened) > 0 {
			opened(<-l.opened)
		}
	}
	for {
		select {
		case <-l.inbox.Ready():
		case <-l.drain:
		case <-l.ended:
			return
		}
		l.inbox.Drain(take)
	}
}

// leave removes the call or listener that has the inbox in.
func (all *sessionStreams) leave(s *sessionStream, in *demux.Inbox) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s.listeners = slices.DeleteFunc(s.listeners, func(l *streamListener) bool { return l.inbox == in })
	s.ownerInboxes = slices.DeleteFunc(s.ownerInboxes, func(other *demux.Inbox) bool { return other == in })
	delete(s.userCalls, in)
	delete(s.logCalls, in)
	if s.users--; s.users == 0 {
		delete(all.streams, s.key)
		s.stop()
	}
}

// hasListener reports whether calls can rely on a listener to receive the requests in p's session.
func (all *sessionStreams) hasListener(p *path) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.streams[p.streamKey()]
	return s != nil && s.open && !s.unconfirmed && slices.ContainsFunc(s.listeners, func(l *streamListener) bool { return l.asks })
}

func (s *sessionStream) locked(f func()) {
	s.path.up.streams.mu.Lock()
	defer s.path.up.streams.mu.Unlock()
	f()
}

// run keeps the stream open until ctx ends. Only a listener acts on the upstream session after a failure.
func (s *sessionStream) run(ctx context.Context) {
	up := s.path.up
	ready := sync.OnceFunc(func() { close(s.ready) })
	defer ready()
	for pause := firstStreamRetry; ctx.Err() == nil; pause = min(2*pause, longestStreamRetry) {
		err, onlyListeners := io.ErrUnexpectedEOF, false
		up.ups.runRecovered(func() { err = s.read(ctx, ready) })
		s.locked(func() {
			for _, l := range s.listeners {
				l.end(err) // it handles the error, and joins again
			}
			onlyListeners = s.users == len(s.listeners)
			s.listeners, s.open, s.followed, s.unconfirmed, s.wake = nil, false, false, false, make(chan struct{}, 1)
		})
		retry := time.After(pause)
		switch r, rejected := errors.AsType[*rejection](err); {
		case onlyListeners:
		case !rejected || r.status != http.StatusConflict && r.inconclusive():
			ready()
		case r.status != http.StatusConflict:
			s.path.state.endStreamTrials()
			if !up.progress.onGET.Load() && !r.provesSessionLost(true) { // otherwise only this session is gone
				up.progress.noStream.Store(time.Now().Add(noStreamPause).Unix())
			}
			retry = nil
			ready()
		case pause > firstStreamRetry:
			// The first conflict can be with the stream that the previous call has just closed. A
			// second one means that another node holds the stream, and forwards the progress.
			s.path.state.endStreamTrials()
			if ready(); s.key.spare {
				return
			}
		}
		select {
		case <-retry:
		case <-s.wake:
		case <-ctx.Done():
		}
	}
}

// read opens the stream, calls opened, and dispatches messages until the stream ends.
func (s *sessionStream) read(ctx context.Context, opened func()) error {
	p, after := s.path, ""
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.locked(func() {
		if len(s.listeners) > 0 {
			after = s.listeners[0].lastEventID
		}
	})
	b, err := p.getStream(ctx, after)
	if r, ok := errors.AsType[*rejection](err); ok && r.status == http.StatusConflict && p.common && !s.key.spare {
		return s.follow(ctx, opened, err)
	}
	if err != nil {
		return err
	}
	defer b.close()
	s.locked(func() {
		s.open, s.unconfirmed = true, p.up.streams.rejectsSecond()
		for _, l := range s.listeners {
			l.opened <- after != "" && after == l.lastEventID
		}
	})
	opened()
	unowned := p.newServerRequests(p.up.rejectUnattributed)
	defer unowned.close()
	events, metered := b.events(ctx)
	for {
		e, err := events.Next()
		if err != nil {
			return err
		}
		for _, m := range p.up.messagesOf(e) {
			s.dispatch(ctx, m, unowned)
		}
		s.finishEvent(e)
		metered.Release()
	}
}

// finishEvent records the position of the stream. It waits for a listener that is the stream's only
// listener, which then loses nothing. A slow listener must not delay other listeners.
func (s *sessionStream) finishEvent(e sse.Event) {
	var only *streamListener
	s.locked(func() {
		s.unconfirmed = false
		for _, l := range s.listeners {
			if l.retry = cmp.Or(e.Retry, l.retry); e.HasID && len(e.ID) <= maxEventID {
				l.lastEventID = e.ID
			}
		}
		if len(s.listeners) == 1 {
			only = s.listeners[0]
		}
	})
	for i := 0; only != nil && i < 2; i++ { // the second send succeeds after the first drain
		select {
		case only.drain <- struct{}{}:
		case <-only.ended:
		case <-s.wake:
			return
		}
	}
}

// dispatch routes progress by its token. It responds to a ping itself, because a call could end first.
func (s *sessionStream) dispatch(ctx context.Context, m *mcp.Message, unowned *serverRequests) {
	switch request := m.Kind() == mcp.KindRequest; {
	case !request && m.Kind() != mcp.KindNotification:
	case !request && m.Method() == mcp.Progress:
		s.path.routeProgress(ctx, m)
	case s.deliver(m):
	case request:
		unowned.start(ctx, m)
	case demux.IsChangeNotification(m) && m.Method() != mcp.ResourceUpdated:
		s.path.up.ups.catalog.ListChanged(s.path.up.rec.Alias, m.Method())
	}
}

// deliver queues m and reports whether it has a recipient. Changes go to all listeners, and other
// messages to the newest. Without a listener, they go to the oldest call of the session's only client.
// The logs of a common session go to all listeners, and to the calls whose clients have none.
func (s *sessionStream) deliver(m *mcp.Message) (queued bool) {
	s.path.up.streams.mu.Lock()
	defer s.path.up.streams.mu.Unlock()
	request, cancels := m.Kind() == mcp.KindRequest, m.Method() == mcp.Cancelled
	if request && len(s.ownerInboxes) > 0 { // the session continues to need the stream
		s.path.state.streamTrials.Store(0)
	}
	if m.Method() == mcp.Ping {
		return false
	}
	logs, general := m.Method() == mcp.LogMessage, cancels || demux.IsChangeNotification(m)
	toAll := !request && (general || s.key.id == "" || logs && s.path.common)
	for _, l := range slices.Backward(s.listeners) {
		if l.remote || request && !l.asks || !general && s.followed && s.path.byAll {
			continue
		}
		if !l.inbox.Put(m) {
			s.path.up.warnLimited("dropped an upstream message: its reader is too slow", "method", sanitize(m.Method()))
		} else if queued = true; !toAll {
			break
		}
	}
	if len(s.ownerInboxes) > 0 && (!queued || cancels) { // a call may have received the canceled request
		return s.ownerInboxes[0].Put(m)
	}
	if logs {
		s.path.up.progress.logsOnGET.Store(true)
		for in, c := range s.logCalls {
			if !queued || c.neverListens() {
				in.Put(m)
			}
		}
	}
	queued = queued || request && s.deliverToUser(m)
	for _, l := range slices.Backward(s.listeners) {
		if l.remote && (toAll || !queued && len(s.userCalls) == 0) {
			queued = l.inbox.Put(m) || queued
		}
	}
	return queued
}

// deliverToUser queues the request m for the only call of the session's user that does not wait for
// input. With more such calls, the request could reach a call that ends before the user responds.
func (s *sessionStream) deliverToUser(m *mcp.Message) bool {
	var only *demux.Inbox
	for in, c := range s.userCalls {
		if c.timer.isPaused() {
			continue
		}
		if only != nil {
			return false
		}
		only = in
	}
	return only != nil && only.Put(m)
}

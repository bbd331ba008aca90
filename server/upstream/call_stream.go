package upstream

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream/internal/demux"
)

// A callStream retries after firstStreamRetry, and doubles that pause up to longestStreamRetry.
const (
	firstStreamRetry   = 20 * time.Millisecond
	longestStreamRetry = 2 * time.Second
)

// callStreams tracks the holders of the GET streams of one upstream's sessions on this node. The
// upstream's pool and maxListeners limit its size.
type callStreams struct {
	mu        sync.Mutex // never held while blocking
	streams   map[streamKey]*callStream
	listeners map[streamKey]int // number of listeners that calls can rely on

	lastConflict atomic.Int64 // Unix time of the last HTTP 409 for a stream
}

// rejectsSecond reports whether the upstream has rejected a session's second stream in the last hour. An
// older rejection may have come from an earlier version of the server.
func (all *callStreams) rejectsSecond() bool {
	return time.Since(time.Unix(all.lastConflict.Load(), 0)) < time.Hour
}

type streamKey struct {
	session *session
	id      string
}

func (p *path) streamKey() streamKey { return streamKey{p.session, p.state.id} }

// A callStream holds the GET stream of an upstream session while calls need it and no listener
// holds it. It closes with the last call, so that a listener can take the stream over.
type callStream struct {
	path  *path
	stop  context.CancelFunc
	ready chan struct{} // closed when waiting for the stream is no longer useful

	// Guarded by callStreams.mu.
	users        int
	ownerInboxes []*demux.Inbox         // calls whose client is the session's only user, oldest first
	userCalls    map[*demux.Inbox]*call // calls of modern clients, if the session belongs to their user
}

// join adds c to the callStream of its session, and starts that if necessary. The caller must call
// leave.
func (all *callStreams) join(c *call, in *demux.Inbox) *callStream {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.streams[c.path.streamKey()]
	if s == nil {
		ctx, stop := context.WithCancel(context.Background())
		s = &callStream{
			path: &path{up: c.up, session: c.path.session, state: c.path.state},
			stop: stop, ready: make(chan struct{}), userCalls: make(map[*demux.Inbox]*call),
		}
		if all.streams == nil {
			all.streams = make(map[streamKey]*callStream)
		}
		all.streams[c.path.streamKey()] = s
		if !c.up.ups.spawn(func() { s.run(ctx) }) {
			close(s.ready)
		}
	}
	s.users++
	if c.ownedByCaller() {
		s.ownerInboxes = append(s.ownerInboxes, in)
	} else if c.ownedByUser() {
		s.userCalls[in] = c
	}
	return s
}

func (all *callStreams) leave(s *callStream, in *demux.Inbox) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s.ownerInboxes = slices.DeleteFunc(s.ownerInboxes, func(other *demux.Inbox) bool { return other == in })
	delete(s.userCalls, in)
	if s.users--; s.users == 0 {
		delete(all.streams, s.path.streamKey())
		s.stop()
	}
}

// addListener records that a listener receives the GET stream of p, until done is called.
func (all *callStreams) addListener(p *path) (done func()) {
	k := p.streamKey()
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.listeners == nil {
		all.listeners = make(map[streamKey]int)
	}
	all.listeners[k]++
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		if all.listeners[k]--; all.listeners[k] == 0 {
			delete(all.listeners, k)
		}
	}
}

func (all *callStreams) hasListener(p *path) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.listeners[p.streamKey()] > 0
}

// deliverToOwner queues m for the oldest call of the session's only client, if there is one.
func (all *callStreams) deliverToOwner(s *callStream, m *mcp.Message) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return len(s.ownerInboxes) > 0 && s.ownerInboxes[0].Put(m)
}

// deliverToUser queues the request m for the only call of the session's user that does not wait for
// input. With more such calls, the request could reach a call that ends before the user responds.
func (all *callStreams) deliverToUser(s *callStream, m *mcp.Message) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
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

// run keeps the stream open until ctx ends. A failure has no effect on the upstream session.
func (s *callStream) run(ctx context.Context) {
	up := s.path.up
	ready := sync.OnceFunc(func() { close(s.ready) })
	defer ready()
	for pause := firstStreamRetry; ; pause = min(2*pause, longestStreamRetry) {
		var err error
		if !up.streams.hasListener(s.path) {
			err = s.read(ctx, ready)
		}
		r, rejected := errors.AsType[*rejection](err)
		conflict := rejected && r.status == http.StatusConflict
		if rejected && !conflict && !r.inconclusive() {
			s.path.state.endStreamTrials()
			if !up.progress.onGET.Load() && !r.provesSessionLost(true) { // otherwise only this session is gone
				up.progress.noStream.Store(time.Now().Add(noStreamPause).Unix())
			}
			return
		}
		// The first conflict can be with the stream that the previous call has just closed. A
		// second one means that another node holds the stream, and forwards the progress.
		if conflict && pause > firstStreamRetry {
			s.path.state.endStreamTrials()
		}
		if !conflict || pause > firstStreamRetry {
			ready()
		}
		if sleep(ctx, pause) != nil {
			return
		}
	}
}

// read opens the stream, calls opened, and dispatches messages until the stream ends.
func (s *callStream) read(ctx context.Context, opened func()) error {
	p := s.path
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b, err := p.getStream(ctx, "")
	if err != nil {
		return err
	}
	defer b.close()
	opened()
	unowned := newServerRequests(p.up, p.up.rejectUnattributed, func(ctx context.Context, m *mcp.Message) error { return p.up.notifyIn(ctx, p.state, m) }, nil)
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
		metered.Release()
	}
}

// dispatch routes progress by its token. The stream also carries messages that a listener would
// receive. They go to the client through its oldest call, unless clients share the session.
func (s *callStream) dispatch(ctx context.Context, m *mcp.Message, unowned *serverRequests) {
	up := s.path.up
	switch request := m.Kind() == mcp.KindRequest; {
	case !request && m.Kind() != mcp.KindNotification:
	case !request && m.Method() == mcp.Progress:
		s.path.routeProgress(ctx, m)
	case up.streams.deliverToOwner(s, m):
		if request { // the session continues to need the stream
			s.path.state.streamTrials.Store(0)
		}
	case request && up.streams.deliverToUser(s, m):
	case request:
		unowned.start(ctx, m)
	case demux.IsChangeNotification(m) && m.Method() != mcp.ResourceUpdated:
		up.ups.config.ListChanged(up.rec.Alias, m.Method())
	}
}

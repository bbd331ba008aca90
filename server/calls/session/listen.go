package session

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	maxListeners   = 4           // GET streams per session, across all nodes
	sourceRetryMin = time.Second // backoff after a Source fails
	sourceRetryMax = 30 * time.Second
)

// A Source feeds a GET stream with messages that belong to no call until ctx is done, usually from
// the upstream's own stream. It runs only for the session's newest GET stream, on that stream's
// goroutine. It returns nil if no more messages will come, and it is restarted after an error.
//
// If gap is set, the client may have missed messages. It has already been notified that all lists
// changed, unless ListenOptions.CatchesUp applies, and the source must notify it of anything else.
type Source func(ctx context.Context, l *Listener, gap bool) error

// ListenOptions configure a GET stream.
type ListenOptions struct {
	RequestID   string // of the GET request, for error messages
	LastEventID string
	Shared      bool   // as in CallOptions
	Source      Source // nil if the stream has no source

	// CatchesUp means that Source reports the list changes that precede the session's first stream.
	// See Listener.Missed. Otherwise, a first stream that opens late reports that all lists changed.
	CatchesUp bool

	// Resume takes over a call whose node is gone. It resumes the upstream's stream after
	// u.LastEventID and returns the response. It sends any earlier messages to c and must respect
	// c.Context. If Resume is nil or returns an error, the response is lost.
	Resume func(c *Call, u ResumePoint) (*mcp.Message, error)

	// Progress is as in CallOptions.
	Progress func(*mcp.Message)
}

// A Listener is one open GET stream.
type Listener struct {
	s         *Sessions
	live      *Live
	transport exchange.Stream
	options   ListenOptions
	id        record.ID
	after     token      // event of an earlier GET stream that the client resumed after, or zero
	sending   sync.Mutex // orders writes; guards events
	events    uint64     // count of numbered events sent
	late      bool       // the stream opened more than firstStreamDelay after the session
	relisted  bool       // the client was notified that all lists changed

	// The following fields are guarded by the session's shard lock.
	rank     uint64             // higher for newer streams of the session
	newer    bool               // a newer stream exists on some node
	cause    *fault.Error       // if not nil, the stream must close
	finished bool               // the source has finished
	yield    context.CancelFunc // cancels the source; nil if it is not running
	wake     chan struct{}      // capacity 1; signals a change to these fields
}

// Notify sends a message to the client. It returns an error if the client is gone or a newer stream
// exists.
func (l *Listener) Notify(m *mcp.Message) error {
	if !l.newest() {
		return errSuperseded
	}
	return l.send(sse.Event{Data: m.Bytes()})
}

func (l *Listener) newest() bool {
	sh := l.s.shard(l.live.Record.ID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return !l.newer && l.cause == nil
}

func (l *Listener) send(e sse.Event) error {
	l.sending.Lock()
	defer l.sending.Unlock()
	return l.transport.Send(e)
}

// sendNumbered sends an event and returns its number. The event has an ID to resume from if the
// protocol version supports that.
func (l *Listener) sendNumbered(data []byte) (number uint64, err error) {
	l.sending.Lock()
	defer l.sending.Unlock()
	l.events++
	e := sse.Event{Data: data}
	if l.live.Version().AtLeast(mcp.V20250326) {
		t := token{kind: tokenListen, node: l.s.self, stream: l.id, sequence: l.events}
		e.ID, e.HasID = t.format(l.s.keys, l.live.Record.ID), true
	}
	return l.events, l.transport.Send(e)
}

// close signals the stream to close. The shard lock must be held.
func (l *Listener) close(cause *fault.Error) {
	if l.cause == nil {
		l.cause = cause
		l.interrupt()
	}
}

// setNewer records whether a newer stream exists. The shard lock must be held.
func (l *Listener) setNewer(newer bool) {
	if l.newer != newer {
		l.newer = newer
		l.interrupt()
	}
}

func (l *Listener) interrupt() {
	if l.yield != nil {
		l.yield()
	}
	wait.Wake(l.wake)
}

// Listen serves a session's GET request until the stream ends: ctx is done, the client disconnects,
// the session ends or the node is drained.
//
// If o.LastEventID names an event of a call, Listen serves the rest of that call's stream.
// Otherwise the stream carries messages that belong to no call. A session can have four such
// streams across all nodes, and a fifth closes the oldest. The newest receives the messages, and
// the others stay open as fallbacks.
//
// An event ID that does not belong to this session is ignored, because clients retain IDs from
// ended sessions and would take an error to mean that this session has ended.
//
// If no events follow the given event, Listen sends nothing and returns an error of kind
// MethodNotAllowed.
func (s *Sessions) Listen(ctx context.Context, live *Live, carrier exchange.Stream, o ListenOptions) error {
	select {
	case <-s.draining:
		_ = carrier.Send(exchange.ComeBack(o.LastEventID))
		return nil
	default:
	}
	t, ok := parseToken(s.keys, live.Record.ID, o.LastEventID)
	switch {
	case !ok:
		return s.listen(ctx, live, carrier, o, token{})
	case t.kind == tokenListen:
		return s.listen(ctx, live, carrier, o, t)
	case t.kind == tokenEvent:
		return s.resume(ctx, live, &t, carrier, o)
	default:
		return errFinished
	}
}

// listen serves a GET stream that belongs to no call. after is the event that the client resumes
// from, or zero.
func (s *Sessions) listen(ctx context.Context, live *Live, carrier exchange.Stream, o ListenOptions, after token) error {
	l := &Listener{s: s, live: live, transport: carrier, options: o, id: s.newStreamID(), after: after, wake: make(chan struct{}, 1)}
	if l.open() != nil {
		return nil //nolint:nilerr // the client is gone
	}
	s.metrics.listens.Inc()
	defer s.metrics.listens.Dec()
	l.late = s.node.Meta().LogTime.Sub(live.Record.Created) > firstStreamDelay
	before := s.enter(ctx, l)
	defer s.exit(ctx, l)
	if before || o.LastEventID != "" || l.late && !o.CatchesUp {
		l.relist()
	}
	return l.serve(ctx, l.relisted || l.late)
}

// open sends the stream's first event, which gives the client an ID to resume from. Several clients
// stop listening if a stream ends without an ID. A client that does not support priming events
// receives the ID with a ping, which every client must accept.
func (l *Listener) open() error {
	var first []byte
	switch v := l.live.Version(); {
	case !v.AtLeast(mcp.V20250326) || l.options.Shared:
		return l.send(sse.Event{Comment: "open"})
	case !v.AtLeast(mcp.V20251125):
		first = primingPing()
	}
	_, err := l.sendNumbered(first)
	return err
}

// relist notifies the client that all lists have changed, since it may have missed a change during
// a gap.
func (l *Listener) relist() {
	l.relisted = true
	for _, method := range []string{mcp.ToolsListChanged, mcp.ResourcesListChanged, mcp.PromptsListChanged} {
		if l.Notify(mcp.Notification(method, nil)) != nil {
			return
		}
	}
}

// A Timestamp is a reading of the clocks that date sessions.
type Timestamp struct {
	log   record.LogTime // for replicated sessions
	local record.LogTime
}

// Now returns the current Timestamp. It does not block.
func (s *Sessions) Now() Timestamp {
	return Timestamp{s.node.Meta().LogTime, record.LogTimeAt(time.Now())}
}

// CommittedAt returns the Timestamp of a change with the log time t.
func CommittedAt(t record.LogTime) Timestamp { return Timestamp{t, t} }

// of returns the reading of the clock that dates l.
func (t Timestamp) of(l *Live) record.LogTime {
	if BackendOf(l.Record.ID) == record.BackendReplicated {
		return t.log
	}
	return t.local
}

// Before reports whether t certainly precedes the start of l.
func (t Timestamp) Before(l *Live) bool { return t.of(l) < l.Record.Created }

// MayHaveListened reports whether the client of l has opened a GET stream, or is older than this process.
func (s *Sessions) MayHaveListened(l *Live) bool {
	_, known := s.listened.Get(l.Record.ID)
	return known || l.Record.ID < s.firstID
}

// IsListening reports whether l has a GET stream on this node, or on a node that responds within timeout.
func (s *Sessions) IsListening(ctx context.Context, l *Live, timeout time.Duration) bool {
	if len(s.localStreams(l.Record.ID).Ranks) > 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.Streams(ctx, []string{l.Record.ID})[l.Record.ID] > 0
}

// Missed reports whether the client may have listed before a change that this node saw at t, and has
// not been notified since. Only the Source can call it.
func (l *Listener) Missed(t Timestamp) bool {
	at := t.of(l.live)
	// Log time advances only with a write, so a tie has no order. An early stream gets the live notification.
	return !l.relisted && (at > l.live.Record.Created || l.late && at == l.live.Record.Created)
}

// serve runs the source whenever this stream is the newest, until the stream must close. gap means
// that the client may have missed messages before the stream opened.
func (l *Listener) serve(ctx context.Context, gap bool) error {
	backoff := wait.Backoff{Min: sourceRetryMin, Max: sourceRetryMax}
	for first := true; ; first = false {
		turn, err := l.await(ctx)
		if turn == nil {
			return err
		}
		if !first {
			l.relist()
			gap = true
		}
		began := time.Now()
		err = l.options.Source(turn, l, gap)
		interrupted := turn.Err() != nil
		l.sourceStopped(err == nil && !interrupted)
		if err == nil || interrupted {
			continue
		}
		l.s.log.Debug("the source of a GET stream failed; restarting it", "error", err)
		if time.Since(began) > sourceRetryMax {
			backoff.Reset()
		}
		_ = wait.SleepOr(ctx, backoff.Next(), l.wake) // the stream may have to close
	}
}

// await waits until the source should run and returns its context. It returns a nil context if the
// stream must close instead.
func (l *Listener) await(ctx context.Context) (context.Context, error) {
	sh := l.s.shard(l.live.Record.ID)
	for {
		sh.mu.Lock()
		cause, run := l.cause, !l.newer && !l.finished && l.options.Source != nil
		if cause == nil && run && ctx.Err() == nil {
			turn, yield := context.WithCancel(ctx)
			l.yield = yield
			sh.mu.Unlock()
			return turn, nil
		}
		sh.mu.Unlock()
		if cause == errDrained {
			_ = l.send(sse.Event{Retry: exchange.MinRetry})
			return nil, nil
		}
		if cause != nil {
			return nil, cause
		}
		select {
		case <-l.wake:
		case <-ctx.Done():
			return nil, nil
		}
	}
}

func (l *Listener) sourceStopped(over bool) {
	sh := l.s.shard(l.live.Record.ID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	l.yield()
	l.yield = nil
	l.finished = l.finished || over
}

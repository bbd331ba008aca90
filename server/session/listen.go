package session

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/sse"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/mcp"
)

const (
	maxListeners   = 4           // GET streams of a session on all nodes
	sourceRetryMin = time.Second // after a source that failed
	sourceRetryMax = 30 * time.Second
)

// A Source feeds a GET stream with what no call is about, until ctx ends: the
// upstream's own stream, as a rule. It runs on the goroutine of the newest GET
// stream of a session only. If it returns nil there is nothing more to come; after
// an error it is started again. With gap set the client may have missed something: it
// was told to look at all lists again, and the source tells it of the rest.
type Source func(ctx context.Context, l *Listener, gap bool) error

// ListenOptions say what is behind a GET stream.
type ListenOptions struct {
	RequestID   string // of the GET, for errors
	LastEventID string
	Shared      bool   // as in CallOptions
	Source      Source // nil: nothing

	// Resume takes a call over whose node is gone: it fetches the answer from the
	// upstream, which goes on behind u.LastEventID. Everything that comes before
	// the answer goes to c, whose Context it obeys. Nil, and every error, mean that
	// the answer is lost.
	Resume func(c *Call, u ResumePoint) (*mcp.Message, error)

	// Progress is that of CallOptions.
	Progress func(*mcp.Message)
}

// A Listener is one open GET stream.
type Listener struct {
	s       *Sessions
	live    *Live
	carrier exchange.Stream
	options ListenOptions
	id      record.ID
	after   token      // the event of another GET stream behind which the client came back; zero: none
	sending sync.Mutex // events leave in order; guards events
	events  uint64     // that have a number

	// The shard of the session guards these.
	rank  uint64             // newer streams of the session have a higher one
	newer bool               // there is a newer one, here or elsewhere
	cause *fault.Error       // not nil: the stream is to be closed
	over  bool               // the source has come to its end
	yield context.CancelFunc // ends the source's turn; nil when it is not running
	wake  chan struct{}      // capacity 1: something of these has changed
}

// Notify sends a message to the client. An error means that the client is gone or
// that there is a newer stream.
func (l *Listener) Notify(m *mcp.Message) error {
	if !l.newest() {
		return errOvertaken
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
	return l.carrier.Send(e)
}

// sendNumbered sends an event that the client can come back behind, if there was
// such a thing in its revision.
func (l *Listener) sendNumbered(data []byte) (number uint64, err error) {
	l.sending.Lock()
	defer l.sending.Unlock()
	l.events++
	e := sse.Event{Data: data}
	if l.live.Version().AtLeast(mcp.V20250326) {
		t := token{kind: tokenListen, node: l.s.c.Self, stream: l.id, sequence: l.events}
		e.ID, e.HasID = t.format(l.s.keys, l.live.Record.ID), true
	}
	return l.events, l.carrier.Send(e)
}

// close has the stream closed. The shard is locked.
func (l *Listener) close(cause *fault.Error) {
	if l.cause == nil {
		l.cause = cause
		l.interrupt()
	}
}

// setNewer tells whether there is a newer stream. The shard is locked.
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
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Listen serves a GET of a session until the stream has come to its end: until ctx
// ends, the client is gone, the session ends or the node is drained. With the id
// of an event of a call it is the rest of that call's stream. Otherwise it is a
// stream for what belongs to no call: a session has up to four over all nodes, a
// fifth closes the oldest; the newest gets the messages, the others stay open in
// case it goes.
//
// An id that is of no event of this session is none: clients keep those of sessions that
// have ended, and take an error for the end of this one.
//
// An error before anything was sent is of kind MethodNotAllowed when nothing is to
// follow the event.
func (s *Sessions) Listen(ctx context.Context, live *Live, carrier exchange.Stream, o ListenOptions) error {
	select {
	case <-s.draining:
		_ = carrier.Send(exchange.ComeBack(o.LastEventID))
		return nil
	default:
	}
	t, ok := parseToken(s.keys, live.Record.ID, o.LastEventID)
	switch {
	case !ok || t.kind == tokenAsk:
		return s.listen(ctx, live, carrier, o, token{})
	case t.kind == tokenListen:
		return s.listen(ctx, live, carrier, o, t)
	case t.kind == tokenEvent:
		return s.resume(ctx, live, &t, carrier, o)
	default:
		return errFinished
	}
}

// listen serves a stream that belongs to no call, of a client that came back behind
// the event that after names.
func (s *Sessions) listen(ctx context.Context, live *Live, carrier exchange.Stream, o ListenOptions, after token) error {
	l := &Listener{s: s, live: live, carrier: carrier, options: o, id: s.newStreamID(), after: after, wake: make(chan struct{}, 1)}
	if l.open() != nil {
		return nil //nolint:nilerr // the client is gone
	}
	s.metrics.listens.Inc()
	defer s.metrics.listens.Dec()
	before := s.enter(ctx, l)
	defer s.exit(ctx, l)
	return l.serve(ctx, before || o.LastEventID != "")
}

// open sends what the stream begins with: an id to come back with. Clients that know no
// priming event get it with a ping, which they have to answer; several listen no more after
// a stream that ended without one.
func (l *Listener) open() error {
	var first []byte
	switch v := l.live.Version(); {
	case !v.AtLeast(mcp.V20250326) || l.options.Shared:
		return l.send(sse.Event{Comment: "open"})
	case !v.AtLeast(mcp.V20251125):
		t := token{kind: tokenAsk, node: l.s.c.Self, stream: l.id, sequence: nobodyWaits}
		first = mcp.Request(mcp.TextID(t.format(l.s.keys, l.live.Record.ID)), mcp.Ping, nil).Bytes()
	}
	_, err := l.sendNumbered(first)
	return err
}

// relist has the client look at all lists again: they may have changed in a gap.
func (l *Listener) relist() {
	for _, method := range []string{mcp.ToolsListChanged, mcp.ResourcesListChanged, mcp.PromptsListChanged} {
		if l.Notify(mcp.Notification(method, nil)) != nil {
			return
		}
	}
}

// serve runs the source whenever it is this stream's turn, until the stream is to
// end. With gap set the client has missed something before the first.
func (l *Listener) serve(ctx context.Context, gap bool) error {
	if gap {
		l.relist()
	}
	retry := sourceRetryMin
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
		l.endTurn(err == nil && !interrupted)
		if err == nil || interrupted {
			continue
		}
		l.s.log.Debug("the source of a GET stream failed and is started again", "error", err)
		if time.Since(began) > sourceRetryMax {
			retry = sourceRetryMin
		}
		select {
		case <-time.After(retry):
		case <-l.wake: // the stream may be to end
		case <-ctx.Done():
		}
		retry = min(2*retry, sourceRetryMax)
	}
}

// await waits until it is the source's turn; it gives no context when the stream
// is to end instead.
func (l *Listener) await(ctx context.Context) (context.Context, error) {
	sh := l.s.shard(l.live.Record.ID)
	for {
		sh.mu.Lock()
		cause, run := l.cause, !l.newer && !l.over && l.options.Source != nil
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

func (l *Listener) endTurn(over bool) {
	sh := l.s.shard(l.live.Record.ID)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	l.yield()
	l.yield = nil
	l.over = l.over || over
}

package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
)

const (
	maxListeners = 1 << 14 // per upstream and node
	minBackoff   = time.Second
	maxBackoff   = 30 * time.Second

	// stableStreamAfter is how long a stream must stay open for its end not to count as a failure.
	stableStreamAfter = 10 * time.Second

	// noStreamPause is how long to wait before retrying an upstream that offers no stream.
	noStreamPause = 5 * time.Minute
)

// errNoStream reports that an upstream sends nothing outside calls.
var errNoStream = errors.New("the upstream offers no stream")

// errStreamTaken reports that another connection holds the only GET stream of a session. That is
// usually another node, which closes the stream with its last call.
var errStreamTaken = errors.New("another connection holds the stream of the session")

// errSessionRenewed reports that a rejected session was replaced. It does not wrap the rejection,
// because HTTP 401 or 403 would delay the stream of the new session; see [mcp.Backoff].
var errSessionRenewed = errors.New("the upstream lost the session, and a new session is open")

// A listener receives the messages that one upstream sends outside calls, on behalf of one caller.
type listener struct {
	ups     *Upstreams
	alias   string
	caller  *Caller
	watch   Watch
	deliver func(*mcp.Message)

	lastEventID  string        // last event ID of the legacy stream
	eventSession *sessionState // the session that the event ID belongs to
	retry        time.Duration // reconnect delay requested by the upstream
	wasOpen      bool          // a stream has been open before
	begunCalled  bool          // watch.Begun was called
	rejectedURIs []string      // URIs whose subscriptions the upstream did not accept

	takenSince time.Time // when errStreamTaken began; zero if the last attempt ended otherwise

	renewed bool // the session was replaced and no stream has opened since; see renewIfLost

	replica      atomic.Pointer[replica] // of the current stream; see moveListeners
	stateChanged func()                  // not nil for a branch of a fanIn
}

func (l *listener) run(ctx context.Context) error {
	backoff := wait.Backoff{Min: minBackoff, Max: maxBackoff}
	for {
		up, err := l.find(ctx)
		if err != nil {
			return err
		}
		if l.audienceChanged(up) {
			return ErrOtherAudience
		}
		attemptCtx, leave := context.WithCancel(ctx)
		if err := up.addListener(l, leave); err != nil {
			leave()
			return err
		}
		started := time.Now()
		l.publishState(false, false)
		l.watch.URIs = l.watchedURIs()
		err = up.transport.listen(attemptCtx, up, l)
		l.publishState(false, errors.Is(err, errNoStream))
		if errors.Is(err, errNoStream) {
			l.rejectedURIs = l.watch.URIs
			l.notifyBegun()
		}
		if !errors.Is(err, errStreamTaken) {
			l.takenSince = time.Time{}
		} else if l.takenSince.IsZero() {
			l.takenSince = time.Now()
			l.notifyBegun()
		}
		retired := attemptCtx.Err() != nil
		up.removeListener(l)
		leave()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if retired || errors.Is(err, ErrOtherAudience) {
			continue // retry with the current record
		}
		if time.Since(started) > stableStreamAfter {
			backoff.Reset()
		}
		pause := l.retryDelay(err, backoff.Next())
		up.log.Debug("listening again", "in", pause, "error", err)
		up.backOff(ctx, err, pause)
		if err := wait.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// find returns the upstream to listen to. If the caller has no account, it waits for a login.
func (l *listener) find(ctx context.Context) (*upstream, error) {
	for {
		up, err := l.ups.findFor(l.alias, l.caller)
		if _, needsLogin := exchange.LoginOf(err); !needsLogin {
			return up, err
		}
		if h := l.watch.Hold; h != nil && !h.Audience.waiting {
			return nil, ErrOtherAudience
		}
		l.publishState(false, true)
		l.rejectedURIs = l.watchedURIs()
		l.notifyBegun()
		waiting, cancel := context.WithTimeout(ctx, maxBackoff) // the record can change too
		if l.caller.delegated() || l.ups.AwaitLogin(waiting, l.alias, l.caller.Principal, 0) != nil {
			<-waiting.Done()
		}
		if cancel(); ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
}

// retryDelay returns how long to wait after err.
func (l *listener) retryDelay(err error, backoff time.Duration) time.Duration {
	if errors.Is(err, errNoStream) {
		return noStreamPause
	}
	if errors.Is(err, errStreamTaken) {
		return min(max(time.Since(l.takenSince)/8, minRetry), maxBackoff)
	}
	if errors.Is(err, io.EOF) && l.retry > 0 {
		return min(max(l.retry, minRetry), maxRetry)
	}
	return backoff/2 + rand.N(backoff/2)
}

// addListener registers a listener. leave interrupts it when up is retired.
func (up *upstream) addListener(l *listener, leave context.CancelFunc) error {
	up.mu.Lock()
	defer up.mu.Unlock()
	if len(up.listeners) >= maxListeners {
		return fault.New(fault.Overloaded, "upstream %q: this node already has the maximum of %d listeners", up.rec.Alias, maxListeners).After(time.Minute)
	}
	if up.retired {
		leave()
	}
	up.listeners[l] = leave
	return nil
}

// removeListener unregisters a listener.
func (up *upstream) removeListener(l *listener) {
	up.mu.Lock()
	defer up.mu.Unlock()
	delete(up.listeners, l)
}

// listen opens one stream and reads it until it ends.
func (l *listener) listen(ctx context.Context, up *upstream) error {
	if up.needsHolder() {
		_, _ = up.storedCredential(ctx) // for SentSecrets; the holder sends it, and reports an error
		up.recent.hold(ctx)
		return l.listenRouted(ctx, up)
	}
	err := l.listenLocal(ctx, up)
	if e := up.era.Load(); l.watch.AnyEra && errors.Is(err, errNoStream) && e.sessionless() && e.legacy != nil {
		p, err := up.directPath(ctx, l.caller, e)
		if err != nil {
			return err
		}
		return l.listenModern(ctx, p)
	}
	return err
}

// listenLocal implements listen for an upstream that this node reaches directly.
func (l *listener) listenLocal(ctx context.Context, up *upstream) error {
	if spreads, err := up.spreads(ctx, l.caller); err != nil {
		return err
	} else if spreads {
		return l.listenAtReplicas(ctx, up)
	}
	c, err := l.callerAt(ctx, up)
	if err != nil {
		return err
	}
	p, err := up.acquirePath(ctx, c, true)
	if errors.Is(err, errSecondSession) && l.caller.isolationID != 0 {
		together := *l.caller
		together.isolationID, l.caller = 0, &together
		return errStreamTaken
	}
	if err != nil {
		return err
	}
	defer p.release(ctx)
	l.replica.Store(p.site().replica)
	if c != l.caller {
		defer p.session.discard(p.state)
	}
	if l.audienceChanged(up) { // the era may have just been detected
		return ErrOtherAudience
	}
	if spreads, _ := up.spreads(ctx, l.caller); spreads { // the handshake has shown that there are no sessions
		return l.listenAtReplicas(ctx, up)
	}
	if p.session == nil {
		return l.listenModern(ctx, p)
	}
	if p.singleCall {
		return errNoStream // per-call sessions have no messages between calls
	}
	if p.modern() {
		return l.listenModernOnChannel(ctx, p)
	}
	undo := l.subscribe(ctx, p)
	defer undo()
	if p.state.channel != nil {
		return l.listenLegacyOnChannel(ctx, p)
	}
	return l.listenLegacy(ctx, p)
}

// callerAt returns the caller whose session l listens in. A subscriptions/listen over TCP or
// WebSocket gets a dedicated connection. Servers built on the official Go SDK store one
// subscription per connection, so a second would silence the first.
func (l *listener) callerAt(ctx context.Context, up *upstream) (*Caller, error) {
	if !up.piped() {
		return l.caller, nil
	}
	if e, err := up.eraFor(ctx, l.caller); e == nil || !e.modern {
		return l.caller, err
	}
	apart := *l.caller
	apart.Session, apart.isolationID = "", up.ups.lastID.Add(2)|1
	return &apart, nil
}

// requestHandler returns the handler for server-to-client requests, or nil to reject them. It
// returns nil for a shared session, where a request cannot be attributed to a client.
func (l *listener) requestHandler(up *upstream) demux.RequestHandler {
	if up.sharedWith(l.caller) {
		return nil
	}
	return l.watch.Ask
}

// newServerRequests returns the handler for requests on a GET stream of p's session.
func (p *path) newServerRequests(handler demux.RequestHandler) *serverRequests {
	return newServerRequests(p.up, handler, func(ctx context.Context, m *mcp.Message) error { return p.up.notifyIn(ctx, p.state, m) }, nil)
}

// streamOpened is called when a stream has opened. gap is set if messages may have been missed.
func (l *listener) streamOpened(gap bool) {
	l.publishState(true, false)
	if l.wasOpen && gap && l.watch.Missed != nil {
		l.watch.Missed()
	}
	l.wasOpen, l.renewed = true, false
	l.notifyBegun()
}

func (l *listener) notifyBegun() {
	if !l.begunCalled && l.watch.Begun != nil {
		l.watch.Begun(l.rejectedURIs)
	}
	l.begunCalled = true
}

// listenLegacy joins the GET stream of a session, and handles its messages until it ends.
func (l *listener) listenLegacy(ctx context.Context, p *path) error {
	asks := p.newServerRequests(l.requestHandler(p.up))
	asks.session = p.session
	p.session.addServerRequests(asks)
	defer asks.close()
	take := func(m *mcp.Message) {
		switch {
		case m.Kind() == mcp.KindRequest:
			asks.start(ctx, m)
		case m.Method() == mcp.Cancelled:
			p.session.handleCancellation(m)
		default:
			l.deliverNotification(p, m)
		}
	}
	stream, end := context.WithCancelCause(ctx)
	defer end(nil)
	member := &streamListener{
		inbox: demux.NewInbox(), opened: make(chan bool, 1), drain: make(chan struct{}),
		ended: stream.Done(), end: end, asks: asks.handler != nil, retry: l.retry,
	}
	if l.eventSession == p.state {
		member.lastEventID = l.lastEventID
	}
	member.receive(p, func(resumed bool) { l.streamOpened(!resumed) }, take)
	l.eventSession, l.lastEventID, l.retry = p.state, member.lastEventID, member.retry
	return l.handleRejection(ctx, p, context.Cause(stream))
}

// getStream opens the GET stream of p's session, after lastEventID if that is not empty.
func (p *path) getStream(ctx context.Context, lastEventID string) (*body, error) {
	headers, err := p.up.headers(ctx, p.state)
	if err != nil {
		return nil, err
	}
	header := headers.get
	if lastEventID != "" {
		header = maps.Clone(header)
		header[mcp.HeaderLastEventID] = []string{lastEventID}
	}
	b, err := p.up.requestStream(ctx, nil, p.state.site, header)
	if r, ok := errors.AsType[*rejection](err); ok && r.status == http.StatusConflict {
		p.up.streams.lastConflict.Store(time.Now().Unix())
	}
	return b, err
}

// handleRejection handles the upstream's rejection of a GET stream.
func (l *listener) handleRejection(ctx context.Context, p *path, err error) error {
	r, ok := errors.AsType[*rejection](err)
	if !ok {
		return err
	}
	if !r.provesSessionLost(true) {
		p.renewed = l.renewed
		if renewed, _ := p.renewIfLost(ctx, false, r); renewed {
			l.renewed = true
			if r.throttled() {
				return err
			}
			return errSessionRenewed
		}
	}
	switch {
	case r.inconclusive():
		return err
	case l.lastEventID != "":
		l.lastEventID = "" // the upstream may have forgotten only the event ID
		return err
	case r.provesSessionLost(p.state.id != ""):
		p.session.markLost(ctx, p.state)
		return err
	case r.status == http.StatusConflict && p.common && len(p.up.ups.sessions.OtherNodes()) > 0 && (l.takenSince.IsZero() || time.Since(l.takenSince) < followWait):
		return errStreamTaken // a node may be about to open or close the stream
	case r.status == http.StatusConflict && !p.session.key.belongsTo(l.caller) && l.caller.isolationID == 0:
		// No node relays the session's only stream, so use a separate session.
		apart := *l.caller
		apart.isolationID = p.up.ups.lastID.Add(1) | 1
		l.caller = &apart
		return err
	case r.status == http.StatusConflict:
		return errStreamTaken
	default:
		return fmt.Errorf("%w: %v", errNoStream, err) //nolint:errorlint // callers must match only errNoStream
	}
}

// messagesOf returns the messages in an event of a GET stream, and logs data that is not valid.
func (up *upstream) messagesOf(e sse.Event) []*mcp.Message {
	if len(e.Data) == 0 || e.Name != "" && e.Name != "message" {
		return nil
	}
	list, err := parseMessages(e.Data)
	if err != nil {
		up.warnLimited("upstream sent an invalid message", "error", sanitize(err.Error()))
	}
	return list
}

// deliverNotification delivers a notification.
func (l *listener) deliverNotification(p *path, m *mcp.Message) {
	if m.Kind() != mcp.KindNotification {
		return
	}
	switch m.Method() {
	case mcp.Cancelled, mcp.Progress:
		return // refers to a request that is elsewhere or has finished
	case mcp.ToolsListChanged:
		p.up.tools.invalidate()
	}
	l.deliver(m)
}

// listenLegacyOnChannel listens on the channel of a connection-based legacy session.
func (l *listener) listenLegacyOnChannel(ctx context.Context, p *path) error {
	l.streamOpened(true)
	return p.state.channel.mux.Listen(ctx, l.requestHandler(p.up), func(m *mcp.Message) { l.deliverNotification(p, m) })
}

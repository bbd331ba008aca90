package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/sse"
	"github.com/mcpraft/mcpraft/internal/strictjson"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstream/internal/httpclient"
)

const (
	maxListeners   = 1 << 14 // per upstream and node
	firstBackoff   = time.Second
	longestBackoff = 30 * time.Second

	// settled is how long a stream must stay open for its end not to count as a failure.
	settled = 10 * time.Second

	// noStreamPause is how long to wait before retrying an upstream that offers no stream.
	noStreamPause = 5 * time.Minute
)

// errNoStream reports that an upstream sends nothing outside calls.
var errNoStream = errors.New("the upstream offers no stream")

// errStreamTaken reports that another connection holds the only GET stream of a session. That is
// usually a callStream, which closes with its last call.
var errStreamTaken = errors.New("another connection holds the stream of the session")

// A listener receives the messages that one upstream sends outside calls, on behalf of one caller.
type listener struct {
	ups     *Upstreams
	alias   string
	caller  *Caller
	watch   Watch
	deliver func(*mcp.Message)

	last   string        // last event ID of the legacy stream
	of     *state        // the session that the event ID belongs to
	retry  time.Duration // reconnect delay requested by the upstream
	stood  bool          // a stream has been open before
	begun  bool          // watch.Begun was called
	silent []string      // URIs whose subscriptions the upstream did not accept

	taken time.Time // when errStreamTaken began; zero if the last attempt ended otherwise

	renewed bool // the session was replaced and no stream has opened since; see forgotten
}

func (l *listener) run(ctx context.Context) error {
	backoff := firstBackoff
	for {
		up, err := l.ups.find(l.alias)
		if err != nil {
			return err
		}
		if l.misplaced(up) {
			return ErrOtherAudience
		}
		attending, leave := context.WithCancel(ctx)
		if err := up.admit(l, leave); err != nil {
			leave()
			return err
		}
		begun := time.Now()
		l.note(false, false)
		l.watch.URIs = l.wanted()
		err = l.listen(attending, up)
		l.note(false, errors.Is(err, errNoStream))
		if errors.Is(err, errNoStream) {
			l.silent = l.watch.URIs
			l.begin()
		}
		if !errors.Is(err, errStreamTaken) {
			l.taken = time.Time{}
		} else if l.taken.IsZero() {
			l.taken = time.Now()
			l.begin()
		}
		retired := attending.Err() != nil
		up.dismiss(l)
		leave()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if retired || errors.Is(err, ErrOtherAudience) {
			continue // retry with the current record
		}
		if time.Since(begun) > settled {
			backoff = firstBackoff
		}
		pause := l.pause(err, backoff)
		up.log.Debug("listening again", "in", pause, "error", err)
		up.backOff(ctx, err, pause)
		if err := sleep(ctx, pause); err != nil {
			return err
		}
		backoff = min(2*backoff, longestBackoff)
	}
}

// pause returns how long to wait after err.
func (l *listener) pause(err error, backoff time.Duration) time.Duration {
	if errors.Is(err, errNoStream) {
		return noStreamPause
	}
	if errors.Is(err, errStreamTaken) {
		return min(max(time.Since(l.taken)/8, minRetry), longestBackoff)
	}
	if errors.Is(err, io.EOF) && l.retry > 0 {
		return min(max(l.retry, minRetry), maxRetry)
	}
	return backoff/2 + rand.N(backoff/2)
}

// admit registers a listener. leave interrupts it when up is retired.
func (up *upstream) admit(l *listener, leave context.CancelFunc) error {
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

// dismiss unregisters a listener.
func (up *upstream) dismiss(l *listener) {
	up.mu.Lock()
	defer up.mu.Unlock()
	delete(up.listeners, l)
}

// listen opens one stream and reads it until it ends.
func (l *listener) listen(ctx context.Context, up *upstream) error {
	if up.held() {
		return l.toHolder(ctx, up)
	}
	err := l.here(ctx, up)
	if e := up.era.Load(); l.watch.AnyEra && errors.Is(err, errNoStream) && e.sessionless() && e.legacy != nil {
		return l.modern(ctx, &path{up: up, era: e, at: up.sites.active()})
	}
	return err
}

// here is listen for an upstream that this node reaches directly.
func (l *listener) here(ctx context.Context, up *upstream) error {
	c, err := l.callerAt(ctx, up)
	if err != nil {
		return err
	}
	p, err := up.reach(ctx, c, true)
	if err != nil {
		return err
	}
	defer p.leave(ctx)
	if c != l.caller {
		defer p.session.discard(p.state)
	}
	if l.misplaced(up) { // the era may have just been detected
		return ErrOtherAudience
	}
	if p.session == nil {
		return l.modern(ctx, p)
	}
	if p.alone {
		return errNoStream // per-call sessions have no messages between calls
	}
	if p.modern() {
		return l.modernOverChannel(ctx, p)
	}
	undo := l.subscribe(ctx, p)
	defer undo()
	if p.state.channel != nil {
		return l.overChannel(ctx, p)
	}
	return l.legacy(ctx, p)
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
	apart.Session, apart.apart = "", up.ups.lastID.Add(2)|1
	return &apart, nil
}

// ask returns the handler for server-to-client requests, or nil to reject them. It returns nil for
// a shared session, where a request cannot be attributed to a client.
func (l *listener) ask(up *upstream) demux.RequestHandler {
	if up.sharedWith(l.caller) {
		return nil
	}
	return l.watch.Ask
}

// asks returns the handler for requests on a GET stream of p's session.
func (l *listener) asks(p *path) *asks {
	a := newAsks(p.up, l.ask(p.up), func(ctx context.Context, m *mcp.Message) error { return p.up.notifyIn(ctx, p.state, m) }, nil)
	a.of = p.session
	p.session.asks(a)
	return a
}

// standing is called when a stream has opened. gap is set if messages may have been missed.
func (l *listener) standing(gap bool) {
	l.note(true, false)
	if l.stood && gap && l.watch.Missed != nil {
		l.watch.Missed()
	}
	l.stood, l.renewed = true, false
	l.begin()
}

func (l *listener) begin() {
	if !l.begun && l.watch.Begun != nil {
		l.watch.Begun(l.silent)
	}
	l.begun = true
}

// legacy opens and reads the GET stream of a session.
func (l *listener) legacy(ctx context.Context, p *path) error {
	last := ""
	if l.of == p.state {
		last = l.last
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	res, err := p.get(ctx, last)
	if err != nil {
		return err
	}
	b, err := openStream(ctx, p.up.ups.o.Budget, res)
	if err != nil {
		return l.handleRejection(ctx, p, err)
	}
	defer b.close()
	defer p.up.streams.listen(p)()
	l.standing(last == "")
	l.of = p.state
	return l.readStream(ctx, p, b)
}

// get requests the GET stream of p's session, after lastEventID if that is not empty.
func (p *path) get(ctx context.Context, lastEventID string) (*response, error) {
	headers, err := p.up.headers(ctx, p.state)
	if err != nil {
		return nil, err
	}
	header := headers.get
	if lastEventID != "" {
		header = maps.Clone(header)
		header[mcp.HeaderLastEventID] = []string{lastEventID}
	}
	return p.state.at.send(ctx, &httpclient.Request{Method: http.MethodGet, URL: p.state.at.url, Header: header, Idempotent: true})
}

// handleRejection handles the upstream's rejection of a GET stream.
func (l *listener) handleRejection(ctx context.Context, p *path, err error) error {
	r, ok := errors.AsType[*rejection](err)
	if !ok {
		return err
	}
	if !r.lostSession(true) {
		p.renewed = l.renewed
		if renewed, _ := p.forgotten(ctx, "", r); renewed {
			l.renewed = true
			return err
		}
	}
	switch {
	case r.inconclusive():
		return err
	case l.last != "":
		l.last = "" // the upstream may have forgotten only the event ID
		return err
	case r.lostSession(p.state.id != ""):
		p.session.lose(ctx, p.state)
		return err
	case r.status == http.StatusConflict && !p.session.key.of(l.caller) && l.caller.apart == 0:
		// Another listener has the session's only stream, so use a separate session.
		apart := *l.caller
		apart.apart = p.up.ups.lastID.Add(1) | 1
		l.caller = &apart
		return err
	case r.status == http.StatusConflict:
		return errStreamTaken
	default:
		return fmt.Errorf("%w: %v", errNoStream, err) //nolint:errorlint // 405, and whatever else servers say instead
	}
}

// readStream reads an open GET stream.
func (l *listener) readStream(ctx context.Context, p *path, b *body) error {
	asks := l.asks(p)
	defer asks.end()
	events, metered := b.events(ctx)
	for {
		e, err := events.Next()
		if err != nil {
			return err
		}
		if e.Retry > 0 {
			l.retry = e.Retry
		}
		for _, m := range p.up.messagesOf(e) {
			switch {
			case m.Kind() == mcp.KindRequest:
				asks.take(ctx, m)
			case m.Method() == mcp.Cancelled:
				p.session.withdrawn(m)
			case m.Method() == mcp.Progress:
				p.routeProgress(ctx, m)
			default:
				l.take(p, m)
			}
		}
		if e.HasID && len(e.ID) <= maxEventID {
			l.last = e.ID
		}
		metered.Release()
	}
}

// messagesOf returns the messages in an event of a GET stream, and logs data that is not valid.
func (up *upstream) messagesOf(e sse.Event) []*mcp.Message {
	if len(e.Data) == 0 || e.Name != "" && e.Name != "message" {
		return nil
	}
	list, err := parse(e.Data)
	if err != nil {
		up.complain("upstream sent an invalid message", "error", clean(err.Error()))
	}
	return list
}

// take delivers a notification.
func (l *listener) take(p *path, m *mcp.Message) {
	if m.Kind() != mcp.KindNotification {
		return
	}
	switch m.Method() {
	case mcp.Cancelled, mcp.Progress:
		return // refers to a request that is elsewhere or has finished
	case mcp.ToolsListChanged:
		p.up.tools.changed()
	}
	l.deliver(m)
}

// overChannel listens on the channel of a connection-based legacy session.
func (l *listener) overChannel(ctx context.Context, p *path) error {
	l.standing(true)
	return p.state.channel.mux.Listen(ctx, l.ask(p.up), func(m *mcp.Message) { l.take(p, m) })
}

// modern sends subscriptions/listen and reads its stream.
func (l *listener) modern(ctx context.Context, p *path) error {
	c, err := p.newCall(ctx, l.caller, mcp.Request(mcp.NumberID(0), mcp.SubscriptionsListen, l.filter()))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	res, err := c.at.send(ctx, &httpclient.Request{Method: http.MethodPost, URL: c.to, Header: c.header, Body: c.message.Bytes(), Idempotent: true})
	if err != nil {
		return err
	}
	b, err := openBody(ctx, p.up.ups.o.Budget, res)
	if err != nil {
		return err
	}
	defer b.close()
	if res.Status >= 300 {
		r := readRejection(ctx, b)
		if p.era.doubts(r) {
			if p.up.changed(ctx, p.era) {
				return r
			}
			return fmt.Errorf("%w: %v", errNoStream, r) //nolint:errorlint // likewise
		}
		return r
	}
	if b.form != formStream {
		answer, err := c.whole(ctx, b)
		if err == nil && answer.Kind() == mcp.KindFailure {
			return fmt.Errorf("%w: %s", errNoStream, clean(answer.Err().Message))
		}
		return err
	}
	return l.subscribed(ctx, p, c, b)
}

// filter returns the params for subscriptions/listen.
func (l *listener) filter() []byte {
	params := []byte(`{"notifications":{}}`)
	set := func(wanted bool, name string) {
		if wanted {
			params = mcp.WithField(params, []byte("true"), "notifications", name)
		}
	}
	set(l.watch.Tools, "toolsListChanged")
	set(l.watch.Prompts, "promptsListChanged")
	set(l.watch.Resources, "resourcesListChanged")
	if len(l.watch.URIs) > 0 {
		if list, err := mcp.Marshal(l.watch.URIs); err == nil {
			params = mcp.WithField(params, list, "notifications", "resourceSubscriptions")
		}
	}
	return params
}

// subscribed reads a subscriptions/listen stream until it ends. The upstream may end it at any time
// by sending a result.
func (l *listener) subscribed(ctx context.Context, p *path, c *call, b *body) error {
	events, metered := b.events(ctx)
	for {
		e, err := events.Next()
		if err != nil {
			return err
		}
		list, err := parse(e.Data)
		if len(e.Data) > 0 && err != nil {
			p.up.complain("upstream sent an invalid message", "error", clean(err.Error()))
		}
		for _, m := range list {
			switch {
			case m.Kind() == mcp.KindResult:
				return io.EOF
			case m.Kind() == mcp.KindFailure:
				return fmt.Errorf("listening: %s", clean(m.Err().Message))
			case m.Kind() == mcp.KindNotification:
				l.handleNotification(p, m)
			}
		}
		metered.Release()
	}
}

// handleNotification handles a notification from subscriptions/listen.
func (l *listener) handleNotification(p *path, m *mcp.Message) {
	switch m.Method() {
	case mcp.Acknowledged:
		l.silent = l.leftOut(m)
		l.standing(true)
		return
	case mcp.ToolsListChanged:
		p.up.tools.changed()
	}
	l.deliver(m.WithParams(mcp.WithoutProtocolMeta(orEmpty(m.Params()))))
}

// leftOut returns the requested URIs that are missing from an acknowledgment.
func (l *listener) leftOut(acknowledged *mcp.Message) []string {
	granted := make(map[string]bool)
	for element := range strictjson.Elements(mcp.Field(acknowledged.Params(), "notifications", "resourceSubscriptions")) {
		uri, _ := mcp.Text(element)
		granted[uri] = true
	}
	return slices.DeleteFunc(slices.Clone(l.watch.URIs), func(uri string) bool { return granted[uri] })
}

// modernOverChannel is like modern for a connection-based upstream.
func (l *listener) modernOverChannel(ctx context.Context, p *path) error {
	c, err := p.newCall(ctx, l.caller, mcp.Request(mcp.NumberID(0), mcp.SubscriptionsListen, l.filter()))
	if err != nil {
		return err
	}
	heard := false
	end, err := p.state.channel.subscribe(ctx, c, func(m *mcp.Message) {
		heard = true
		l.handleNotification(p, m)
	})
	switch {
	case ctx.Err() != nil:
		c.abandon(ctx, err)
		return context.Cause(ctx)
	case err != nil:
		return err
	case end.Kind() != mcp.KindFailure:
		return io.EOF
	case heard:
		return fmt.Errorf("listening: %s", clean(end.Err().Message))
	default:
		return fmt.Errorf("%w: %s", errNoStream, clean(end.Err().Message))
	}
}

// orEmpty returns object, or {} if it has no bytes.
func orEmpty(object []byte) []byte {
	if len(object) == 0 {
		return []byte("{}")
	}
	return object
}

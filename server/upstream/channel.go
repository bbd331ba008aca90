package upstream

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/server/mcp"
)

// errChannelBroken says that the link of a channel has ended, and the session with it.
var errChannelBroken = errors.New("the stream of the session has ended")

// A link carries messages to an upstream that is a connection: a process, or a server that
// was dialled. Who has made it hands its channel what comes back, and ends the channel.
type link interface {
	// send sends one message; a link that is made of HTTP requests sends header with it. The
	// error is a *notSentError if the upstream has seen nothing of it.
	send(ctx context.Context, m *mcp.Message, header http.Header) error
}

// A channel is one session over a link: everything from the upstream comes on one stream, and is
// matched with calls by its id. One goroutine reads it and hands on what it reads; nobody who is
// slow stops it.
type channel struct {
	up       *upstream
	at       *site
	link     link
	shared   bool          // by callers who must not hear each other: a request that belongs to no call is nobody's
	patience time.Duration // how long its greeting may take; 0: as long as any
	asks     *asks         // of strays
	done     chan struct{} // closed when the stream has ended
	cause    error         // why, after done; nil: there is nothing to say
	stop     context.CancelFunc

	mu        sync.Mutex // nothing blocks under it
	calls     map[mcp.ID]*inbox
	order     inboxes  // of calls
	owed      int      // answers that may still come to calls that were given up
	ticking   bool     // see hurry
	listeners []*inbox // the newest last
}

func newChannel(at *site, l link, shared bool) *channel {
	ch := &channel{up: at.up, at: at, link: l, shared: shared, done: make(chan struct{}), calls: make(map[mcp.ID]*inbox)}
	ch.asks = newAsks(at.up, ch.askStray, ch.reply, nil)
	return ch
}

// post sends a message that has no answer.
func (ch *channel) post(ctx context.Context, m *mcp.Message, header http.Header) error {
	ctx, cancel := context.WithTimeoutCause(ctx, min(ch.up.timeout, oursTimeout), errTimeout)
	defer cancel()
	return ch.link.send(ctx, m, header)
}

// reply posts the answer to a stray.
func (ch *channel) reply(ctx context.Context, m *mcp.Message) error {
	headers, err := ch.up.headers(ctx, nil)
	if err != nil {
		return err
	}
	return ch.post(ctx, m, headers.post)
}

func (ch *channel) broken() bool {
	select {
	case <-ch.done:
		return true
	default:
		return false
	}
}

// close ends the stream; its reader ends soon after.
func (ch *channel) close() { ch.stop() }

// end is called once, by who has read the stream, when nothing more can come; cause may be nil.
func (ch *channel) end(cause error) {
	ch.cause = cause
	close(ch.done)
	ch.asks.end() // after done: a client that is told takes its time
}

// errUnasked is an answer that nobody waits for, nor has waited for.
var errUnasked = errors.New("an answer to what was not asked")

// take hands on what one event or line holds. The error says what in it is of no use.
func (ch *channel) take(data []byte) error {
	list, err := parse(data)
	for _, m := range list {
		if !ch.accept(m) {
			err = errUnasked
		}
	}
	return err
}

// accept hands on one message. It reports false for an answer to nothing.
func (ch *channel) accept(m *mcp.Message) bool {
	if m.Method() == mcp.Cancelled {
		ch.asks.withdrawn(m)
	}
	taken := ch.dispatch(m)
	if !taken && m.Kind() == mcp.KindRequest {
		ch.asks.take(context.Background(), m)
		return true
	}
	return taken
}

// dispatch hands one message to whom it concerns. The stream does not say which
// call a request or a log message belongs to: the oldest one gets it. Without a call the
// newest listener gets what is no request, and all listeners what is about the upstream: they
// may be of several nodes. If callers share the session, every call whose
// caller asked for log messages gets them. It reports false for a request that belongs to
// no call, and for an answer to nothing.
func (ch *channel) dispatch(m *mcp.Message) (taken bool) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	switch {
	case m.Kind() == mcp.KindResult || m.Kind() == mcp.KindFailure:
		return ch.answered(m)
	case m.Method() == mcp.Progress:
		if in := ch.calls[progressOf(m)]; in != nil {
			ch.put(in, m)
		}
	case ch.subscription(m) != nil:
		in := ch.subscription(m)
		if m.Method() == mcp.Cancelled {
			in.end(m)
		} else {
			ch.put(in, m)
		}
	case listensTo(m) && (ch.shared || len(ch.listeners) > 0):
		for _, in := range ch.listeners {
			ch.put(in, m)
		}
	case ch.shared && m.Method() == mcp.LogMessage:
		level, _ := mcp.Text(mcp.Field(m.Params(), "level"))
		for in := ch.order.oldest; in != nil; in = in.newer {
			if in.level > 0 && mcp.Severity(level) >= in.level {
				ch.put(in, m)
			}
		}
	case ch.shared:
		return m.Kind() != mcp.KindRequest
	case ch.order.oldest != nil:
		ch.put(ch.order.oldest, m)
	case m.Kind() == mcp.KindRequest:
		return false
	case len(ch.listeners) > 0:
		ch.put(ch.listeners[len(ch.listeners)-1], m)
	}
	return true
}

// listensTo reports whether m is about the upstream and not about a call.
func listensTo(m *mcp.Message) bool {
	switch m.Method() {
	case mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged, mcp.ResourceUpdated:
		return true
	}
	return false
}

// subscription is the subscriptions/listen that m belongs to, or ends; nil: none. It is
// called with ch.mu held.
func (ch *channel) subscription(m *mcp.Message) *inbox {
	raw := mcp.Meta(m.Params(), mcp.MetaSubscriptionID)
	if raw == nil && m.Method() == mcp.Cancelled {
		raw = mcp.Field(m.Params(), "requestId")
	}
	id, _ := mcp.ParseID(raw)
	if in := ch.calls[id.Number()]; in != nil && in.listens {
		return in
	}
	return nil
}

func progressOf(m *mcp.Message) mcp.ID {
	id, _ := mcp.ParseID(mcp.Field(m.Params(), mcp.MetaProgressToken))
	return id.Number()
}

// answered gives m to the call that it answers. It reports false if there is none, and
// none was given up that it could be for. It is called with ch.mu held.
func (ch *channel) answered(m *mcp.Message) bool {
	in := ch.calls[m.ID().Number()]
	if in == nil && m.ID() == "" && ch.order.oldest == ch.order.newest {
		in = ch.order.oldest
	}
	if in != nil {
		in.answered = true
		in.end(m)
		return true
	}
	late := ch.owed > 0
	if late {
		ch.owed--
	}
	return late
}

func (ch *channel) put(in *inbox, m *mcp.Message) {
	if !in.put(m) {
		ch.up.complain("message of an upstream dropped: its reader is slow", "method", clean(m.Method()))
	}
}

// call sends the request of c, unless that was done, and waits for its answer on the stream.
func (ch *channel) call(ctx context.Context, c *call) (*mcp.Message, error) {
	if c.in == nil {
		if err := ch.begin(ctx, c); err != nil {
			return nil, err
		}
	}
	defer ch.forget(c.id, c.in)
	return ch.await(ctx, c.in, func(m *mcp.Message) { c.take(ctx, m) })
}

// subscribe sends the subscriptions/listen that c is, and hands take what comes for it
// until the upstream ends it, by an answer or a cancellation, which it gives.
func (ch *channel) subscribe(ctx context.Context, c *call, take func(*mcp.Message)) (*mcp.Message, error) {
	if err := ch.begin(ctx, c); err != nil {
		return nil, err
	}
	defer ch.forget(c.id, c.in)
	return ch.await(ctx, c.in, take)
}

// begin sends the request of c. After nil, c has an inbox, which must be forgotten.
func (ch *channel) begin(ctx context.Context, c *call) error {
	in := newInbox()
	in.level, in.listens = c.level, c.method == mcp.SubscriptionsListen
	ch.expect(c.id, in)
	if err := ch.link.send(ctx, c.message, c.header); err != nil {
		ch.forget(c.id, in)
		return err
	}
	c.in = in
	return nil
}

// expect has what comes for the request of that id put into in, until forget.
func (ch *channel) expect(id mcp.ID, in *inbox) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.calls[id] = in
	if !in.listens {
		ch.order.add(in)
	}
}

func (ch *channel) forget(id mcp.ID, in *inbox) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	delete(ch.calls, id)
	if !in.answered {
		ch.owed++
	}
	if !in.listens {
		ch.order.remove(in)
	}
}

// listen hands the listener what comes outside calls, until ctx or the stream
// ends; ask is how its client is asked.
func (ch *channel) listen(ctx context.Context, ask askFunc, take func(*mcp.Message)) error {
	in := newInbox()
	in.ask = ask
	ch.mu.Lock()
	ch.listeners = append(ch.listeners, in)
	ch.mu.Unlock()
	defer func() {
		ch.mu.Lock()
		defer ch.mu.Unlock()
		ch.listeners = slices.DeleteFunc(ch.listeners, func(other *inbox) bool { return other == in })
	}()
	_, err := ch.await(ctx, in, take)
	return err
}

package upstream

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// A link sends messages to a connection-based upstream: a process or a dialed server. The creator
// of a link passes incoming messages to the channel, and ends the channel.
type link interface {
	// send sends one message. A link that uses HTTP requests also sends header. The error is a
	// *NotSentError if the upstream received nothing. gate, if not nil, is passed after the last wait.
	send(ctx context.Context, m *mcp.Message, header http.Header, gate httpclient.Gate) error
}

// A channel is one session over a link. All messages from the upstream arrive on one stream and are
// matched to calls by ID. One goroutine reads the stream and queues the messages in inboxes, so a
// slow consumer cannot block it.
type channel struct {
	id             uint64 // see receipt.Instance
	up             *upstream
	site           *site
	link           link
	shared         bool            // shared by callers that must not see each other's messages; rejects unsolicited requests
	noRoots        bool            // a process on this node, which gets no client's roots; see child_capabilities.go
	startupTimeout time.Duration   // timeout for the handshake; 0 means the default
	serverRequests *serverRequests // requests that belong to no call
	listChanged    func()          // if not nil, called before a change to the server is dispatched
	mux            *demux.Mux
	stop           context.CancelFunc
}

// A demux.Inbox must have room for the largest message.
const _ = uint(demux.InboxBytes - MaxMessage)

func newChannel(at *site, l link, shared bool) *channel {
	ch := &channel{id: rand.Uint64() | 1, up: at.up, site: at, link: l, shared: shared}
	ch.mux = demux.New(shared, fastWait, func(m *mcp.Message) {
		at.up.warnLimited("dropped an upstream message: its reader is too slow", "method", sanitize(m.Method()))
	})
	ch.serverRequests = newServerRequests(at.up, ch.handleUnsolicited, ch.reply, nil)
	return ch
}

// post sends a message that expects no response.
func (ch *channel) post(ctx context.Context, m *mcp.Message, header http.Header) error {
	ctx, cancel := context.WithTimeoutCause(ctx, min(ch.up.settings().timeout, gatewayRequestTimeout), errTimeout)
	defer cancel()
	return ch.link.send(ctx, m, header, nil)
}

// reply sends the response to a request that belongs to no call.
func (ch *channel) reply(ctx context.Context, m *mcp.Message) error {
	headers, err := ch.up.headers(ctx, nil)
	if err != nil {
		return err
	}
	return ch.up.withCurrentCredential(ctx, nil, headers.post, func(header http.Header) error { return ch.post(ctx, m, header) })
}

func (ch *channel) ended() bool {
	select {
	case <-ch.mux.Done():
		return true
	default:
		return false
	}
}

// close closes the stream. Its reader exits soon after.
func (ch *channel) close() { ch.stop() }

// finish is called once by the reader when the stream has ended. cause may be nil.
func (ch *channel) finish(cause error) {
	ch.mux.End(cause)
	ch.up.ups.openCalls.endAll(func(other *channel) bool { return other == ch })
	ch.serverRequests.close() // after waking the calls, because notifying a client can be slow
}

// errUnknownResponse reports a response that matches no current or abandoned request.
var errUnknownResponse = errors.New("received a response to an unknown request")

// handleData dispatches the messages in one event or line. It returns an error for malformed data
// or an unmatched response.
func (ch *channel) handleData(data []byte) error {
	if len(data) > capacity.Small {
		ch.pauseForSoleUser()
	}
	list, err := parseMessages(data)
	for _, m := range list {
		if !ch.handleMessage(m) {
			err = errUnknownResponse
		}
	}
	return err
}

// handleMessage dispatches one message. It returns false for an unmatched response.
func (ch *channel) handleMessage(m *mcp.Message) bool {
	if m.Method() == mcp.Cancelled {
		ch.serverRequests.handleCancellation(m)
	}
	if ch.listChanged != nil && m.Method() != mcp.ResourceUpdated && demux.IsChangeNotification(m) {
		ch.listChanged()
	}
	if m.Kind() == mcp.KindNotification && ch.up.processes {
		ch.reportListChange(m)
	}
	taken := !ch.withholds(m) && ch.mux.Dispatch(m)
	if !taken && m.Kind() == mcp.KindRequest {
		ch.serverRequests.start(context.Background(), m)
		return true
	}
	return taken
}

// call sends the request of c, unless it was already sent, and waits for the response.
func (ch *channel) call(ctx context.Context, c *call) (*mcp.Message, error) {
	sent := c.inbox != nil
	if !sent {
		c.inbox = ch.register(c)
	}
	defer ch.mux.Unregister(c.id, c.inbox)
	c.serverRequests.channel, c.serverRequests.inbox = ch, c.inbox
	take := func(m *mcp.Message) {
		if m.Kind() == mcp.KindRequest {
			c.inbox.AwaitsInput.Store(new(c.timer.isPaused))
		}
		c.handleMessage(ctx, m)
	}
	if !sent {
		if err := ch.sendAndRead(ctx, c, take); err != nil {
			c.inbox = nil
			return nil, err
		}
	}
	return ch.mux.Await(ctx, c.inbox, take)
}

// sendAndRead sends the request of c. Over HTTP+SSE, it passes the messages for c to take while the POST is open,
// because some servers respond to a POST only after the tool has returned.
func (ch *channel) sendAndRead(ctx context.Context, c *call, take func(*mcp.Message)) error {
	gate := c.gate
	if _, posts := ch.link.(*sseLink); posts {
		var reader supervise.Crew
		defer c.inbox.Wake() // the reader can have seen the response
		defer reader.Wait()
		posting, stop := context.WithCancel(ctx)
		defer stop()
		gate = notifyingGate{c.gate, sync.OnceFunc(func() { reader.Go(func() { _, _ = ch.mux.Await(posting, c.inbox, take) }) })}
	}
	err := ch.link.send(ctx, c.message, c.header, gate)
	c.recordWrite(err)
	return err
}

// A notifyingGate calls passed when a request has passed its gate, which can be nil.
type notifyingGate struct {
	gate   httpclient.Gate
	passed func()
}

func (g notifyingGate) Pass(ctx context.Context) (err error) {
	if g.gate != nil {
		err = g.gate.Pass(ctx)
	}
	if err == nil {
		g.passed()
	}
	return err
}

// subscribe sends the subscriptions/listen request c and passes its messages to take. It returns
// the response or cancellation with which the upstream ends the subscription.
func (ch *channel) subscribe(ctx context.Context, c *call, take func(*mcp.Message)) (*mcp.Message, error) {
	if err := ch.startCall(ctx, c); err != nil {
		return nil, err
	}
	defer ch.mux.Unregister(c.id, c.inbox)
	return ch.mux.Await(ctx, c.inbox, take)
}

// startCall sends the request of c. On success, c has an inbox, and the caller must unregister it.
func (ch *channel) startCall(ctx context.Context, c *call) error {
	in := ch.register(c)
	err := ch.link.send(ctx, c.message, c.header, c.gate)
	if c.recordWrite(err); err != nil {
		ch.mux.Unregister(c.id, in)
		return err
	}
	c.inbox = in
	return nil
}

// register returns a new inbox for c.
func (ch *channel) register(c *call) *demux.Inbox {
	var origin any
	if c.caller != nil {
		origin = c.caller.Origin
	}
	in := ch.mux.Register(c.id, c.logLevel, mcp.IsSubscription(c.method), origin)
	if c.delivery != nil {
		in.ChargeTo(c.delivery.usage, ch.up.rec.Alias)
	}
	return in
}

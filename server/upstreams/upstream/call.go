package upstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

const (
	defaultRetry    = time.Second           // delay before resuming a stream, unless the upstream sets one
	minRetry        = 50 * time.Millisecond // lower bound on the upstream's delay
	maxRetry        = 30 * time.Second      // upper bound on the upstream's delay
	maxEmptyResumes = 32                    // consecutive resumptions without a new event
	cancelTimeout   = 2 * time.Second       // timeout for sending a cancellation
	maxEventID      = 1 << 10               // in bytes; longer IDs are not used for resuming
)

// A call is one in-flight request to an upstream. It is used by one goroutine; only its
// serverRequests and its progressRelay run other goroutines.
//
// A call survives a broken stream if the upstream assigns event IDs: readStream reconnects with
// Last-Event-ID and never resends the request. The same mechanism lets another node take over the
// call. The call reports its last event ID, upstream session ID and request ID to Sink.Progressed,
// and the other node passes them to resumeCall. The reported position does not advance while a
// server-to-client request is pending, so the upstream replays that request to the new node. A call
// that is handed over sends no cancellation.
type call struct {
	up            *upstream
	path          *path
	caller        *Caller
	delivery      *delivery // nil except for the caller's own request
	method        string
	id            mcp.ID          // request ID sent to the upstream
	gate          httpclient.Gate // nil except for the caller's own request
	resumed       bool            // the stream was resumed and may carry messages of other calls
	callerSession string          // the caller's session ID, or ""
	progressToken []byte          // the caller's progress token, or nil
	logLevel      int             // log severity requested by the caller; 0 if none
	sink          Sink
	timeout       time.Duration

	capabilities []byte // declared by the caller, as JSON

	site       *site
	url        *url.URL
	redirected *url.URL // see site.redirected; as of the creation of the call
	header     http.Header
	getHeader  http.Header      // headers for resuming the stream
	message    *mcp.Message     // as sent to the upstream
	conn       *httpclient.Conn // connection that the fast path sent it on, or nil
	inbox      *demux.Inbox     // inbox of a request already sent on a channel, or nil
	sentAt     time.Time        // when it was sent, if by the fast path or to a replica
	span       trace.Span
	rest       restCall // replaces message for a REST upstream

	timer           *callTimer
	serverRequests  *serverRequests
	responseSession string        // Mcp-Session-Id of the response
	lastEventID     string        // last event ID
	retry           time.Duration // delay requested by the upstream; 0 if none
	idleTimeout     time.Duration // idle timeout for the next resumed connection; 0 means resumeIdleTimeout

	notifyMu sync.Mutex  // held during Sink.Notification
	streamed atomic.Bool // the upstream has sent progress or a request for this call

	mu                sync.Mutex
	reportedEventID   string
	unreportedEventID string // last event ID not yet reported to the sink, or ""
}

// newCall builds the call that sends m over p. The call has a gateway-assigned ID and headers
// derived from the body.
func (p *path) newCall(ctx context.Context, c *Caller, m *mcp.Message) (*call, error) {
	out := &call{up: p.up, path: p, caller: c, method: m.Method(), id: p.up.ups.nextID(), callerSession: c.Session, timeout: p.up.settings().timeout, logLevel: mcp.Severity(c.LogLevel)}
	out.site, out.capabilities = p.site(), c.Capabilities
	out.url, out.redirected = out.site.url, out.site.redirected().Load()
	params := m.Params()
	if token := mcp.Meta(params, mcp.MetaProgressToken); token != nil {
		out.progressToken = token
		params = mcp.WithField(params, []byte(out.id), "_meta", mcp.MetaProgressToken)
	}
	headers, err := p.headers(ctx, c)
	if err != nil {
		return nil, err
	}
	out.header, out.getHeader = headers.post, headers.get
	if p.modern() {
		params = p.modernParams(c, params)
	} else if c.Modern {
		params = mcp.WithoutProtocolMeta(params)
	}
	if p.state == nil {
		out.header = p.modernHeader(headers.post, m.Method(), params)
		p.up.addRuntimeSession(out.header, c)
	}
	if p.probing {
		params = out.asProbe(params)
	}
	params = out.startSpan(ctx, params)
	m = m.WithID(out.id)
	if !sameBytes(params, m.Params()) {
		m = m.WithParams(params)
	}
	out.message = m
	return out, nil
}

// modernParams adds to params the _meta fields that the modern era requires in each request. It
// preserves the caller's values, with two exceptions. The version is negotiated between the gateway
// and the upstream. The capabilities are replaced because the client may declare more than the
// gateway can relay.
func (p *path) modernParams(c *Caller, params []byte) []byte {
	set := func(key string, value []byte) {
		params = mcp.WithField(params, value, "_meta", key)
	}
	if version := mcp.Quote(string(p.version())); !bytes.Equal(mcp.Meta(params, mcp.MetaProtocolVersion), version) {
		set(mcp.MetaProtocolVersion, version)
	}
	if capabilities := orEmpty(c.modernCapabilities()); !bytes.Equal(mcp.Meta(params, mcp.MetaClientCapabilities), capabilities) {
		set(mcp.MetaClientCapabilities, capabilities)
	}
	if mcp.Meta(params, mcp.MetaClientInfo) == nil {
		if len(c.ClientInfo) > 0 {
			set(mcp.MetaClientInfo, c.ClientInfo)
		} else {
			set(mcp.MetaClientInfo, p.up.ups.info)
		}
	}
	if c.LogLevel != "" && mcp.Meta(params, mcp.MetaLogLevel) == nil {
		set(mcp.MetaLogLevel, mcp.Quote(c.LogLevel))
	}
	if ch := p.channel(); ch != nil && ch.noRoots {
		return withoutRoots(params)
	}
	return params
}

// do sends the request and waits for the response, which carries the ID that was sent. No goroutine
// of the call is left running when do returns.
func (c *call) do(ctx context.Context) (reply *mcp.Message, err error) {
	if c.site.replica != nil && c.sentAt.IsZero() {
		c.sentAt = time.Now()
	}
	c.site.replica.addLoad(1)
	defer func() {
		c.site.replica.addLoad(-1)
		c.countAtReplica(reply)
		c.up.ups.openCalls.update(c, reply)
		c.endSpan(reply, err)
	}()
	if c.method == mcp.EventsStream {
		reply, err = c.streamEvents(ctx)
	} else {
		reply, err = c.withTimeout(ctx, func(ctx context.Context) (*mcp.Message, error) {
			return c.up.transport.exchange(ctx, c)
		})
	}
	if err == nil && reply.Err() != nil {
		reply = c.redactFailure(reply)
	}
	if c.up.agentCore {
		return runtimeRejection(reply, err)
	}
	return reply, err
}

// withTimeout runs get under the call's timeout.
func (c *call) withTimeout(ctx context.Context, get func(context.Context) (*mcp.Message, error)) (*mcp.Message, error) {
	var waited time.Duration
	if c.conn != nil {
		waited = time.Since(c.sentAt)
	}
	running, clock := startCallTimer(ctx, c.timeout, c.up.ups.config.Longest, waited)
	defer clock.stop()
	c.timer = clock
	c.serverRequests = newServerRequests(c.up, c.requestHandler(), c.sendOneWay, clock)
	c.serverRequests.onDone = c.reportPosition
	c.serverRequests.channel = c.path.channel()
	reply, err := get(running)
	c.serverRequests.close()
	if err == nil {
		return reply, nil
	}
	if running.Err() == nil {
		return nil, err
	}
	if _, byProxy := errors.AsType[*httpclient.ProxyError](err); byProxy && (errors.Is(err, errTimeout) || errors.Is(err, context.DeadlineExceeded)) {
		return nil, err
	}
	c.sendCancellation(ctx, err)
	switch context.Cause(running) {
	case errTimeout:
		return nil, c.timeoutError(clock)
	case errReplyNotSent:
		return nil, cannotContinue(c.up.rec.Alias, errReplyNotSent)
	}
	return nil, context.Cause(ctx)
}

// timeoutError returns the error for a call that timed out.
func (c *call) timeoutError(clock *callTimer) error {
	alias := c.up.rec.Alias
	if longest := c.up.ups.config.Longest; c.timeout < longest && !time.Now().Before(clock.deadline) {
		return fault.New(fault.Timeout, "upstream %q did not finish %s within %v, which is the limit for a call that reports progress", alias, c.method, longest).
			WithHint("change the tool to return immediately, and provide the result through a second tool").WithDetail("upstream", alias)
	}
	f := fault.New(fault.Timeout, "upstream %q did not respond to %s within %v", alias, c.method, c.timeout).WithDetail("upstream", alias)
	switch {
	case c.timeout != c.up.settings().timeout: // a timeout set by the gateway, not by the record
		return f
	case c.timeout >= time.Hour: // the maximum that a record allows
		return f.WithHint("this is the maximum timeout: change the tool to report progress")
	case c.up.settings().RequestTimeout != 0:
		return f.WithHint("to increase the timeout, run: mcpraft upstreams set %s --request-timeout 1h", alias)
	default:
		return f.
			WithStep(fault.StepConfigure).
			WithHint("to increase the timeout, run: mcpraft upstreams set %s --request-timeout 1h; for all upstreams, set mcp.request_timeout in the configuration of every node", alias)
	}
}

// requestHandler returns the handler for server-to-client requests, or nil to reject them.
func (c *call) requestHandler() demux.RequestHandler {
	if c.sink == nil {
		return nil
	}
	return c.sink.Ask
}

// sendCancellation sends a cancellation to the upstream. A modern HTTP upstream needs none, because
// it sees the connection close.
func (c *call) sendCancellation(ctx context.Context, err error) {
	_, unsent := errors.AsType[*httpclient.NotSentError](err)
	if c.path.state == nil || c.method == mcp.Initialize || unsent || handedOver(ctx) {
		return
	}
	reason := "the client canceled the request"
	if ctx.Err() == nil {
		reason = "the request timed out"
	}
	params := mcp.WithField(nil, []byte(c.id), "requestId")
	params = mcp.WithField(params, mcp.Quote(reason), "reason")
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	if err := c.sendOneWay(ctx, mcp.Notification(mcp.Cancelled, params)); err != nil {
		c.up.log.DebugContext(ctx, "cannot notify the upstream of a cancellation", "error", err)
	}
}

// handedOver reports whether ctx ended because another node is taking over the call (see
// server/calls/session). In that case, the upstream must keep running the call.
func handedOver(ctx context.Context) bool {
	cause, ok := errors.AsType[interface {
		error
		HandedOver() bool
	}](context.Cause(ctx))
	return ok && cause.HandedOver()
}

// sendOneWay sends a message that expects no response: a cancellation, or the response to a
// server-to-client request.
func (c *call) sendOneWay(ctx context.Context, m *mcp.Message) error {
	attempted := false
	err := c.up.withCurrentCredential(ctx, c, c.header, func(header http.Header) error {
		attempted = true
		if ch := c.path.channel(); ch != nil {
			return ch.post(ctx, m, header)
		}
		return c.up.post(ctx, c.site, c.url, header, m.Bytes())
	})
	if !attempted {
		return &httpclient.NotSentError{Err: err}
	}
	return err
}

func (c *call) request() *httpclient.Request {
	r := c.site.newPOST(c.url, c.header, c.message, c.gate)
	r.Conn, r.Idempotent = c.conn, !r.Once
	return r
}

// exchange sends the request by POST and reads the response, as JSON or as a stream.
func (c *call) exchange(ctx context.Context) (*mcp.Message, error) {
	res, err := c.site.send(ctx, c.request())
	if c.recordWrite(err); err != nil {
		return nil, err
	}
	c.responseSession = res.Header.Get(mcp.HeaderSession)
	if c.delivery != nil && c.delivery.caller.Streaming != nil && res.Status < 300 && isMedia(res.Header.Get("Content-Type"), "text/event-stream") {
		c.delivery.caller.Streaming() // openBody waits for the first event
	}
	b, err := openBody(ctx, c.newMeter(), res)
	if err != nil {
		return nil, err
	}
	defer b.close()
	if res.Status >= 300 {
		b.sent = c.path.sentCredential
		return nil, readRejection(ctx, b)
	}
	switch b.format {
	case formatJSON:
		reply, err := c.readJSON(ctx, b)
		return reply, b.asRejection(ctx, err)
	case formatStream:
		return c.readStream(ctx, b)
	case formatEmpty:
		return nil, errNoResponse
	default:
		text := res.site.redact(ctx, b.prefix)
		return nil, b.asRejection(ctx, fmt.Errorf("%w: %s", errNotJSONRPC, sanitize(string(text))))
	}
}

// asRejection returns a rejection if the body reports an unknown session in a nonstandard format.
// Otherwise it returns err.
func (b *body) asRejection(ctx context.Context, err error) error {
	if !errors.Is(err, errNotJSONRPC) {
		return err
	}
	r := &rejection{status: b.response.Status, text: sanitize(string(b.response.site.redact(ctx, b.prefix)))}
	if !r.isUnknownSession() {
		return err
	}
	return r
}

// readJSON reads a JSON response.
func (c *call) readJSON(ctx context.Context, b *body) (*mcp.Message, error) {
	data, err := b.readAll(ctx, MaxMessage)
	if err != nil {
		return nil, err
	}
	list, err := parseMessages(data)
	if err != nil {
		return nil, err
	}
	for _, m := range list {
		switch m.Kind() {
		case mcp.KindNotification:
			c.handleNotification(m)
		case mcp.KindRequest:
			c.handleRequest(ctx, m)
		}
	}
	b.meter.Retain(len(data))
	reply, err := findResponse(list, c.id)
	c.lend(reply, data)
	return reply, err
}

// lend lets the caller reuse the buffer from which reply, which can be nil, was parsed. The other messages of a batch
// have their own copies.
func (c *call) lend(reply *mcp.Message, buffer []byte) {
	if reply != nil && c.delivery != nil && c.delivery.caller.Consumes {
		reply.Lend(buffer)
	}
}

// readStream reads an event stream up to the response, resuming the stream if the connection
// breaks.
func (c *call) readStream(ctx context.Context, b *body) (*mcp.Message, error) {
	for fruitless := 0; ; fruitless++ {
		before := c.lastEventID
		reply, err := c.readEvents(ctx, b)
		if err == nil && !c.resumed { // a resumed stream is a GET, which need not end
			b.drain(c.up)
		}
		b.close()
		if err == nil {
			return reply, nil
		}
		if c.lastEventID != before {
			fruitless = 0
		}
		if b.watchdog.expired() {
			fruitless = 0
			c.idleTimeout = 2 * b.watchdog.timeout
		}
		if !c.resumable(ctx, err) || fruitless >= maxEmptyResumes {
			return nil, err
		}
		c.up.metrics.streamResumed()
		c.span.Event("resumes the stream")
		if b, err = c.resume(ctx); err != nil {
			return nil, err
		}
	}
}

// readEvents reads events from one connection until the response arrives.
func (c *call) readEvents(ctx context.Context, b *body) (*mcp.Message, error) {
	events, metered := b.events(ctx)
	for {
		e, err := events.Next()
		if err != nil {
			return nil, err
		}
		if e.Retry > 0 {
			c.retry = e.Retry
		}
		b.watchdog.recordActivity()
		reply, err := c.handleEvent(ctx, e)
		if reply != nil || err != nil {
			b.meter.Retain(len(e.Data))
			c.lend(reply, e.Data)
			return reply, err
		}
		c.recordPosition(e)
		metered.Release()
	}
}

// handleEvent handles one event. It returns the call's response if the event contains it.
func (c *call) handleEvent(ctx context.Context, e sse.Event) (*mcp.Message, error) {
	if len(e.Data) > 0 && e.Name == errorEvent {
		return c.handleErrorEvent(e.Data)
	}
	if len(e.Data) == 0 || e.Name != "" && e.Name != "message" {
		return nil, nil
	}
	list, err := parseMessages(e.Data)
	if err != nil {
		return nil, err
	}
	for _, m := range list {
		switch m.Kind() {
		case mcp.KindNotification:
			c.handleNotification(m)
		case mcp.KindRequest:
			c.handleRequest(ctx, m)
		default:
			reply, err := findResponse(list, c.id)
			if _, wrongID := errors.AsType[*wrongIDError](err); wrongID && c.resumed {
				return nil, nil // some servers replay the entire session
			}
			return reply, err
		}
	}
	return nil, nil
}

// recordPosition records the ID of e as the stream position.
func (c *call) recordPosition(e sse.Event) {
	if !e.HasID || c.path.state == nil || len(e.ID) > maxEventID {
		return
	}
	c.lastEventID = e.ID
	c.mu.Lock()
	c.unreportedEventID = e.ID
	c.mu.Unlock()
	c.reportPosition()
}

// reportPosition passes the stream position to the sink, unless a server-to-client request is
// pending. A node that resumed after that request would never receive it.
func (c *call) reportPosition() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sink == nil || c.unreportedEventID == "" || c.serverRequests.hasPending() {
		return
	}
	if from := c.caller.StreamsFrom; from != nil && c.reportedEventID == "" {
		from.Store(&receipt.Instance{Address: c.site.address, Replica: uint64(c.site.id)})
	}
	c.sink.Progressed(c.unreportedEventID, c.path.state.id, c.id)
	c.reportedEventID, c.unreportedEventID = c.unreportedEventID, ""
}

// handleMessage handles a message that arrives on a channel before the response.
func (c *call) handleMessage(ctx context.Context, m *mcp.Message) {
	if m.Kind() == mcp.KindRequest {
		c.handleRequest(ctx, m)
	} else {
		c.handleNotification(m)
	}
}

// handleNotification forwards a notification from the upstream.
func (c *call) handleNotification(m *mcp.Message) {
	switch m.Method() {
	case mcp.Cancelled:
		c.serverRequests.handleCancellation(m)
		return
	case mcp.Progress:
		if !c.matchesProgress(m) {
			return
		}
		c.timer.recordActivity()
		c.streamed.Store(true)
		c.up.progress.seen.Store(true)
		// Clients disconnect if they receive a token that they did not send. The token of a call
		// that was taken over is not known on this node.
		if c.progressToken == nil {
			return
		}
		m = m.WithParams(mcp.WithField(m.Params(), c.progressToken, mcp.MetaProgressToken))
	case mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged:
		// Many servers have no other stream, and send the change only to this call.
		c.up.tools.invalidate()
		c.up.ups.catalog.ListChanged(c.up.rec.Alias, m.Method())
	case mcp.ResourceUpdated:
		c.relayUpdate(m)
	case mcp.EventsActive: // the client watches the heartbeats, whose interval can exceed the timeout
		if c.method == mcp.EventsStream && !c.timer.isPaused() {
			c.streamed.Store(true)
			c.timer.pause()
		}
	}
	if c.sink != nil {
		c.notifyMu.Lock()
		defer c.notifyMu.Unlock()
		c.sink.Notification(m)
	}
}

// matchesProgress reports whether a progress notification belongs to this call. The call's ID is
// the progress token that the upstream received.
func (c *call) matchesProgress(m *mcp.Message) bool {
	return demux.ProgressToken(m) == c.id
}

// handleRequest handles a server-to-client request. A modern upstream must not send such requests,
// and there is no way to respond to them.
func (c *call) handleRequest(ctx context.Context, m *mcp.Message) {
	if c.path.modern() {
		c.up.warnLimited("modern-era upstream sent an unexpected request", "method", sanitize(m.Method()))
		return
	}
	c.streamed.Store(true)
	c.serverRequests.start(ctx, m)
}

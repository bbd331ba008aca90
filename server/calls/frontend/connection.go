package frontend

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

const (
	// MaxInFlight limits the concurrent requests of one connection, excluding subscriptions.
	MaxInFlight = 1024

	maxSubscribing = 128 // concurrent subscription setups per connection; the reader blocks at the limit

	drainTimeout = 30 * time.Second // grace period for running requests after the client stops sending
)

// A connection is a client that sends all its messages over one pipe, on any transport. It is the
// exchange.Connection of its requests and the stream of its session.
//
// One goroutine reads from it (read_batch.go). Each message that has to wait becomes a call
// (call.go) on another goroutine.
type connection struct {
	f       *Frontend
	traffic *traffic
	source  *http.Request // the request that opened the connection; nil for TCP
	slot    ticket        // its stream slot
	pipe    *pipe.Pipe

	now atomic.Pointer[admission] // replaced only by the reader

	ctx           context.Context // canceled, with a cause, when the connection ends
	end           context.CancelCauseFunc
	streamCtx     context.Context // for long-lived requests; canceled as soon as the connection starts to close
	cancelStreams context.CancelCauseFunc

	work        sync.WaitGroup // calls and goroutines started by Go
	idleWorkers chan *call     // idle workers receive from it
	subscribing chan struct{}  // semaphore of size maxSubscribing
	reader

	open    atomic.Int32 // len(calls)
	mu      sync.Mutex
	calls   map[mcp.ID]*call // requests awaiting a response
	batched map[mcp.ID]bool  // the requests in running batches that have not been canceled
	running int              // running requests, excluding subscriptions
	idle    chan struct{}    // capacity 1; signaled when running reaches 0

	listener     exchange.CallerKey      // the caller of the session's stream; guarded by mu
	cancelListen context.CancelCauseFunc // restarts that stream; guarded by mu
}

// connect creates the connection of an admitted client and takes its slots. On success, the caller
// must call release.
func (f *Frontend) connect(a admission, source *http.Request, conn *capacity.Conn, transport string) (*connection, error) {
	c := &connection{f: f, traffic: f.metrics.traffic[transport], source: source, calls: make(map[mcp.ID]*call), idle: make(chan struct{}, 1)}
	c.idleWorkers, c.subscribing = make(chan *call), make(chan struct{}, maxSubscribing)
	c.ctx, c.end = context.WithCancelCause(context.Background())
	c.streamCtx, c.cancelStreams = context.WithCancelCause(c.ctx)
	q := &a.request
	a.request = exchange.Request{ID: q.ID, Alias: q.Alias, Find: q.Find, Only: q.Only, Stateless: q.Stateless, Prefix: q.Prefix, Caller: q.Caller, Remote: q.Remote, Peer: q.Peer, Local: q.Local, Agent: q.Agent, Transport: transport, Connection: c, Header: q.Header}
	a.request.Admission = &a
	c.now.Store(&a)
	c.slot.principal, c.slot.conn = q.Caller.Principal, conn
	if err := f.guard.Refuses(); err != nil {
		return nil, err
	}
	if err := f.streams.enter(&c.slot); err != nil {
		return nil, err
	}
	if err := f.connections.add(c); err != nil {
		f.streams.releaseSlot(&c.slot)
		return nil, err
	}
	c.traffic.open.Inc()
	f.wakeIfChanged(a.epoch)
	return c, nil
}

// release frees the connection's slots.
func (c *connection) release() {
	c.end(nil)
	c.traffic.open.Dec()
	c.f.streams.releaseSlot(&c.slot)
	c.f.connections.remove(c)
}

// limits returns the limits of the connection's wire. Large messages reserve memory like request
// bodies.
func (c *connection) limits() pipe.Limits {
	return pipe.Limits{MaxMessage: c.f.c.MaxRequestSize, ReadTimeout: bodyTimeout, WriteTimeout: eventTimeout, Hold: func(bytes int) error {
		if bytes < 0 {
			c.releaseLargeMessage()
			return nil
		}
		if c.large == nil {
			c.large = &body{budget: c.f.budget, usage: c.f.capacity.NewUsage(c.ctx, c.slot.holder(), nil)}
		}
		return c.large.reserve(c.ctx, int64(bytes))
	}}
}

func (c *connection) releaseLargeMessage() {
	if c.large != nil {
		c.large.release()
		c.large.usage.Release()
		c.large = nil
	}
}

// serve handles messages until the connection ends, and then waits for its goroutines.
func (c *connection) serve(w pipe.Wire) {
	c.pipe = pipe.New(w, c.limits())
	if expires := c.now.Load().request.Caller.Expires; !expires.IsZero() {
		defer time.AfterFunc(time.Until(expires), func() { c.cancelStreams(errTokenEnded()) }).Stop()
	}
	closed := make(chan struct{})
	context.AfterFunc(c.streamCtx, func() { // serve waits for closed below
		defer close(closed)
		c.finish()
	})
	switch err := c.pipe.Receive(c.handleBatch); {
	case err == io.EOF:
		c.cancelStreams(io.EOF)
		defer time.AfterFunc(drainTimeout, func() { c.end(errNoTimeLeft()) }).Stop()
	default:
		c.end(c.readError(err))
	}
	c.releaseLargeMessage() // a panic can have ended the reader
	<-closed
	c.endSession()
	c.work.Wait()
}

// finish waits for running requests, sends the client the reason for closing, and closes the pipe.
func (c *connection) finish() {
	for c.ctx.Err() == nil && c.busy() {
		select {
		case <-c.idle:
		case <-c.ctx.Done():
		}
	}
	_ = c.pipe.Flush(c.ctx) // Close would hit the same error
	c.end(context.Cause(c.streamCtx))
	why, told := errors.AsType[*fault.Error](context.Cause(c.ctx))
	if !told { // the client has disconnected
		_ = c.pipe.Close(nil)
		return
	}
	q := &c.now.Load().request
	c.f.auditError(q, http.MethodGet, q.Alias, nil, context.Cause(c.ctx))
	last := append(c.abortedResponses(why), mcp.Failed("", mcp.FromFault(why, q.ID)))
	ctx, cancel := context.WithTimeout(context.Background(), forceCloseAfter)
	defer cancel()
	if c.pipe.Send(ctx, last...) == nil {
		c.traffic.sent(last...)
	}
	_ = c.pipe.Close(why)
}

func (c *connection) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running > 0
}

// abortedResponses returns error responses for the requests that are cut off. Without them, clients
// would wait until they time out.
func (c *connection) abortedResponses(why *fault.Error) (list []*mcp.Message) {
	cut := fault.New(fault.OutcomeUnknown, "the connection is closing, and this request may have been executed: %s", why.Message).
		WithHint("check whether it took effect before you retry")
	reason := context.Cause(c.ctx) // wraps why
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, call := range c.calls {
		if call.cancelled {
			continue
		}
		sent, audited := cut, callcause.With(exchange.OutcomeOf(nil, reason).Cause, cut)
		if call.longLived {
			sent, audited = why, reason
		} else if call.usage.Withdraw() {
			sent, audited = fault.New(why.Kind, "the connection is closing, and this request was not executed: %s", why.Message), reason
		}
		c.f.auditError(&call.request, http.MethodPost, call.request.Alias, nil, audited)
		list = append(list, mcp.ForModel(call.original, mcp.Failed(id, mcp.FromRejection(sent, call.request.ID))))
	}
	return list
}

// readError converts a read error to a fault for the client if the client can fix the cause.
func (c *connection) readError(err error) error {
	switch {
	case errors.Is(err, pipe.ErrTooLarge):
		return fault.New(fault.TooLarge, "a message is larger than the limit of %d bytes (mcp.max_request_size): %w", c.f.c.MaxRequestSize, err).WithHint(tooLargeHint)
	case errors.Is(err, pipe.ErrStalled):
		return fault.New(fault.Invalid, "%v", err).WithHint("send each complete message within %v; over TCP, end it with a line feed", bodyTimeout)
	case errors.Is(err, pipe.ErrBinary):
		return fault.New(fault.UnsupportedFormat, "unsupported frame type: %w", err).WithHint("send each message as one text frame")
	}
	return err
}

func errTokenEnded() error {
	return callcause.With(callcause.TokenExpired, fault.New(fault.Unauthenticated, "the token of this connection has expired").WithHint("reconnect with a new token"))
}

func errNoTimeLeft() error {
	return fault.New(fault.Timeout, "the client stopped sending %v ago", drainTimeout).WithHint("keep your side of the connection open until the responses arrive")
}

// Write implements exchange.Connection.
func (c *connection) Write(lines []byte) error {
	if err := context.Cause(c.ctx); err != nil {
		return err
	}
	err := c.pipe.Write(c.ctx, lines)
	if err == nil {
		c.traffic.count(outbound, bytes.Count(lines, []byte{'\n'}), len(lines))
	}
	return err
}

// Go implements exchange.Connection. A panic in f ends the connection.
func (c *connection) Go(f func(ctx context.Context)) {
	c.work.Go(func() {
		if err := supervise.Contain(func() error { f(c.ctx); return nil }); err != nil {
			c.end(c.f.panicError(c.ctx, &c.now.Load().request, labelOther, err))
		}
	})
}

// Send implements exchange.Stream. It sends only the event's data, because connections cannot be
// resumed.
func (c *connection) Send(e sse.Event) error {
	if len(e.Data) == 0 {
		return context.Cause(c.ctx)
	}
	b := buffers.Get().(*[]byte)
	defer recycle(b)
	*b = append(append((*b)[:0], e.Data...), '\n')
	if err := c.Write(*b); err != nil || len(e.Data) <= capacity.Small {
		return err
	}
	return c.pipe.Flush(c.ctx) // the sender is charged for the message until Send returns
}

// listen delivers the session's messages outside calls, and closes the connection when the session
// ends.
func (c *connection) listen(context.Context) {
	for {
		switch fault.Of(c.listenOnce()) {
		case fault.NotFound:
			c.cancelStreams(fault.New(fault.NotFound, "the session of this connection has ended").WithHint("reconnect, and send initialize"))
			return
		case fault.MethodNotAllowed:
			return
		}
		if wait.Sleep(c.streamCtx, exchange.MinRetry) != nil {
			return
		}
	}
}

// listenOnce serves the session's stream with the caller's current permissions, until they change.
func (c *connection) listenOnce() (err error) {
	a := *c.now.Load()
	if epoch := c.f.epoch.Load(); epoch != a.epoch { // an idle reader has not updated the caller
		if a.request.Caller, err = c.f.recheckCaller(c.streamCtx, &a, c.source); err != nil {
			return err
		}
		a.epoch = epoch
	}
	ctx, cancel := context.WithCancelCause(c.streamCtx)
	defer cancel(nil)
	c.mu.Lock()
	c.listener, c.cancelListen = a.request.Caller.Key(), cancel
	c.mu.Unlock()
	c.f.wakeIfChanged(a.epoch)
	return c.f.handler.Listen(ctx, &a.request, c)
}

// endSession ends the session of a closed connection. If that fails, the session expires later.
func (c *connection) endSession() {
	a := c.now.Load()
	if !a.request.HasSession || errors.Is(context.Cause(c.ctx), errShutDown) {
		return
	}
	m := &exchange.Message{Request: &a.request, Began: time.Now(), Server: a.request.Alias}
	if err := c.f.handler.End(context.Background(), m.Request); fault.Of(err) != fault.NotFound {
		m.Ended(nil, err)
		c.f.audit.Ended(m, http.MethodDelete, a.path)
	}
}

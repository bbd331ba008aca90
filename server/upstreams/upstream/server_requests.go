package upstream

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/membudget"
)

// MaxAsks is the maximum number of concurrent server-to-client requests on one stream. Further
// requests are rejected.
const MaxAsks = 16

// replyTimeout is the timeout for sending a response to an upstream. replyGrace is the time that
// remains for it after the call ends.
const (
	replyTimeout = 30 * time.Second
	replyGrace   = time.Second
)

// errCanceledByUpstream is the cancellation cause for a request that the upstream has canceled.
var errCanceledByUpstream = errors.New("the upstream has withdrawn its request")

// errReplyNotSent is the cancellation cause for a call whose server would wait until the timeout.
var errReplyNotSent = errors.New("the client's reply cannot be sent, because the server is unreachable or the login has changed")

// serverRequests handles the server-to-client requests on one stream. Each request runs in its own
// goroutine, so that it does not block the stream.
type serverRequests struct {
	up      *upstream
	handler demux.RequestHandler                            // nil rejects all requests
	send    func(ctx context.Context, m *mcp.Message) error // sends to the upstream
	clock   *callTimer                                      // paused while a request is pending; may be nil
	onDone  func()                                          // called when a request finishes; may be nil
	channel *channel                                        // the call's shared channel; nil if the call has its own stream
	inbox   *demux.Inbox                                    // of the call on channel; set before the first request
	session *session                                        // if set, the requests belong to no call and outlive the stream

	running supervise.Crew
	mu      sync.Mutex
	cancels map[mcp.ID]context.CancelCauseFunc // pending requests
	ended   bool
}

func newServerRequests(up *upstream, handler demux.RequestHandler, send func(context.Context, *mcp.Message) error, clock *callTimer) *serverRequests {
	return &serverRequests{up: up, handler: handler, send: send, clock: clock}
}

// start starts handling m in the background. If m must be rejected, start sends the rejection
// first, which blocks further reads from the stream.
func (a *serverRequests) start(stream context.Context, m *mcp.Message) {
	life := stream
	if a.session != nil {
		life = a.up.ctx
	}
	ctx, cancel := context.WithCancelCause(life)
	a.mu.Lock()
	if _, twice := a.cancels[m.ID()]; a.ended || twice || len(a.cancels) >= MaxAsks {
		a.mu.Unlock()
		defer cancel(nil)
		a.reject(ctx, m)
		return
	}
	if a.cancels == nil {
		a.cancels = make(map[mcp.ID]context.CancelCauseFunc)
	}
	a.cancels[m.ID()] = cancel
	a.mu.Unlock()
	m, handler, release := a.reserveMemory(stream, m)
	a.running.Go(func() {
		defer release()
		defer a.remove(life, m.ID())
		a.run(WithReplyGate(ctx), handler, m)
	})
}

// reserveMemory charges m to the memory budget until release is called, and returns the handler for
// m. Requests of up to membudget.MaxRead bytes are free, so they are handled even if the budget is
// exhausted. If a larger request gets no memory or has no handler, reserveMemory retains only the
// parts needed to reject it.
func (a *serverRequests) reserveMemory(ctx context.Context, m *mcp.Message) (held *mcp.Message, handler demux.RequestHandler, release func()) {
	size := int64(len(m.Bytes()))
	if size <= membudget.MaxRead {
		return m, a.handler, func() {}
	}
	bare := mcp.Request(m.ID(), m.Method(), nil)
	if a.handler == nil {
		return bare, nil, func() {}
	}
	release, err := a.up.ups.reserveServerRequest(capacity.UsageOf(ctx).At(a.up.rec.Alias), size)
	if err != nil {
		return bare, func(context.Context, *mcp.Message) (*mcp.Message, error) { return nil, err }, func() {}
	}
	return m, a.handler, release
}

func (a *serverRequests) reject(ctx context.Context, m *mcp.Message) {
	a.up.metrics.serverRequestRejected()
	why := fmt.Sprintf("more than %d concurrent requests, or a duplicate request ID", MaxAsks)
	a.sendReply(ctx, mcp.Failed(m.ID(), &mcp.Error{Code: mcp.CodeInternal, Message: why}))
}

// remove removes a request that was answered or canceled. A request that ended with its stream
// stays pending, because the node that resumes the stream must respond to it.
func (a *serverRequests) remove(stream context.Context, id mcp.ID) {
	a.mu.Lock()
	a.cancels[id](nil)
	if stream.Err() == nil {
		delete(a.cancels, id)
	}
	a.mu.Unlock()
	if a.onDone != nil {
		a.onDone()
	}
}

// hasPending reports whether any request is pending.
func (a *serverRequests) hasPending() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.cancels) > 0
}

// run handles one request and sends the response.
func (a *serverRequests) run(ctx context.Context, handler demux.RequestHandler, m *mcp.Message) {
	var reply *mcp.Message
	switch {
	case m.Method() == mcp.Ping:
		reply = mcp.Answer(m.ID(), nil)
	case handler == nil && a.channel.requeueUnsolicited(m):
		return
	case handler == nil:
		a.up.metrics.serverRequestRejected()
		reply = mcp.Failed(m.ID(), a.up.noClientError(m))
	default:
		reply = a.forward(ctx, handler, m)
	}
	switch {
	case ctx.Err() == nil:
		a.sendReply(ctx, reply)
	case context.Cause(ctx) == errCanceledByUpstream, a.channel.requeueUnsolicited(m):
	case a.inbox != nil && a.channel.mux.Reassign(m, a.inbox):
	case a.session != nil: // no node resumes these requests, so the upstream must not keep waiting
		a.sendReply(ctx, mcp.Failed(m.ID(), &mcp.Error{Code: mcp.CodeInternal, Message: "the gateway abandoned " + m.Method() + " before the client responded"}))
	}
}

// sendReply sends a response to the upstream. If the call ends first, the send gets replyGrace to
// finish: the upstream may have acted on the response before completing the POST.
func (a *serverRequests) sendReply(ctx context.Context, reply *mcp.Message) {
	sending, cancel := context.WithTimeout(context.WithoutCancel(ctx), replyTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(replyGrace, cancel) })
	defer stop()
	err := a.send(sending, reply)
	if stopped, ok := errors.AsType[*httpclient.StoppedError](err); ok { // the upstream must not keep waiting
		err = a.send(WithReplyGate(sending), mcp.Failed(reply.ID(), mcp.FromFault(stopped.Err, "")))
	}
	if err == nil || ctx.Err() != nil {
		return
	}
	a.up.log.WarnContext(ctx, "cannot deliver a response to the upstream", "error", err)
	_, unsent := errors.AsType[*httpclient.NotSentError](err)
	r, rejected := errors.AsType[*rejection](err)
	fromProxy := rejected && r.failure == nil && (r.webPage || r.status >= 500) // a server can reject a reply that it no longer needs
	if (unsent || fromProxy) && a.clock != nil {
		a.clock.cancel(errReplyNotSent)
	}
}

// forward forwards a request to the client and returns the response.
func (a *serverRequests) forward(ctx context.Context, handler demux.RequestHandler, m *mcp.Message) *mcp.Message {
	if a.clock != nil {
		a.clock.pause()
		defer a.clock.resume()
	}
	waiting := trace.Wait(ctx, "the client's answer to a question")
	reply, err := handler(ctx, m)
	waiting.End(trace.Method, m.Method())
	if err == nil && reply == nil {
		err = fault.New(fault.Internal, "no response")
	}
	if err != nil {
		return mcp.Failed(m.ID(), mcp.FromFault(err, ""))
	}
	return reply.WithID(m.ID())
}

// handleCancellation cancels the request named in a cancellation from the upstream.
func (a *serverRequests) handleCancellation(m *mcp.Message) {
	id, ok := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
	if !ok {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if cancel := a.cancels[id]; cancel != nil {
		cancel(errCanceledByUpstream)
	}
}

// close cancels all requests and waits for them. Requests that belong to no call continue in the
// background.
func (a *serverRequests) close() {
	a.mu.Lock()
	a.ended = true
	a.mu.Unlock()
	if a.session == nil {
		a.cancelAll(nil)
		a.running.Wait()
		return
	}
	rest := func() {
		defer a.session.removeServerRequests(a)
		a.running.Wait()
	}
	if !a.up.ups.spawn(rest) {
		rest() // the node is stopping, which cancels the requests
	}
}

// cancelAll cancels all pending requests.
func (a *serverRequests) cancelAll(cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, cancel := range a.cancels {
		cancel(cause)
	}
}

// addServerRequests registers the requests of one stream with the session, until
// removeServerRequests is called.
func (s *session) addServerRequests(a *serverRequests) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.serverRequests[a] = true
}

func (s *session) removeServerRequests(a *serverRequests) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.serverRequests, a)
}

// handleCancellation is like serverRequests.handleCancellation for requests that belong to no call.
// The upstream may send the cancellation on a different stream than the request.
func (s *session) handleCancellation(m *mcp.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for a := range s.serverRequests {
		a.handleCancellation(m)
	}
}

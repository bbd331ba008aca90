package upstream

import (
	"bytes"
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/httpclient"
)

// This file implements the fast path. Most calls get a single response within milliseconds. They
// are sent before any state for waiting is set up, because that setup costs more than the rest of
// the call. Any other response stays unread on its connection, and callLocal continues from there.

const (
	// fastWait is how long a call waits before it has any state for waiting, unless Caller.QuietFor is longer.
	fastWait = 50 * time.Millisecond

	// maxFastWait limits that wait, which nothing can interrupt. It is shorter than the delays after which
	// a revocation takes effect and a session can be evicted.
	maxFastWait = 250 * time.Millisecond

	// silentWait is how long a call without any response can still use the fast parser. See awaitSilent.
	silentWait = 2 * time.Second
)

// canceledContext is an already canceled context, for operations that must not wait.
var canceledContext = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// tryFast implements transport.tryFast over p, which is nil if no path is open.
func (p *path) tryFast(ctx context.Context, d *delivery) *mcp.Message {
	if p == nil {
		return nil
	}
	sent := p.sendFast(trace.Of(ctx).In(canceledContext), d)
	if sent == nil {
		p.release(ctx)
		return nil
	}
	return sent.tryFinish(ctx)
}

// tryFinish returns the result of a sent call if it arrives within c.firstWait, complete and with no
// preceding message. Otherwise it consumes nothing, makes c the pending call and returns nil.
func (c *call) tryFinish(ctx context.Context) (result *mcp.Message) {
	d := c.delivery
	c.site.replica.addLoad(1)
	if ch := c.path.channel(); ch != nil {
		result = ch.mux.AwaitFast(c.id, c.inbox)
	} else if res, ok := c.conn.Peek(); ok {
		result = c.consume(res)
	}
	c.site.replica.addLoad(-1)
	if result == nil {
		d.pending = c
		return nil
	}
	c.finishFast(ctx, result)
	if c.isREST() {
		return result
	}
	return c.path.forCaller(d, result)
}

// awaitSilent is like tryFinish for a pending call that has had no response for c.firstWait. The end of
// ctx interrupts it. c can be nil.
func (c *call) awaitSilent(ctx context.Context) *mcp.Message {
	if c == nil || c.conn == nil || c.needsSlowWait() || time.Since(c.sentAt) < c.firstWait() {
		return nil
	}
	c.site.replica.addLoad(1)
	complete := c.conn.AwaitWhole(ctx, c.sentAt.Add(min(c.timeout, silentWait)))
	c.site.replica.addLoad(-1)
	if !complete {
		return nil
	}
	return c.tryFinish(ctx)
}

// finishFast records a call whose result has arrived on the fast path, and releases its slot.
func (c *call) finishFast(ctx context.Context, result *mcp.Message) {
	c.endSpan(result, nil)
	c.countAtReplica(result)
	c.up.ups.openCalls.update(c, result)
	c.path.release(ctx)
	c.delivery.slot.release()
	c.up.metrics.observeDuration(c.sentAt)
	c.up.metrics.countOutcome(nil)
}

// openHTTPPath returns the path that acquirePath would return without waiting, or nil if there is none.
func (up *upstream) openHTTPPath(c *Caller) *path {
	e := up.era.Load().forCaller(c)
	k, _ := up.keyFor(c)
	if !k.exclusive() || e != nil && e.modern {
		return nil
	}
	s := up.acquireSession(k)
	st := s.settledState(c.Attachment)
	if st == nil || st.channel != nil || c.LogLevel != "" && !s.logsAt(c.LogLevel) {
		s.release()
		return nil
	}
	return &path{up: up, era: e, session: s, state: st, reopener: c}
}

// openPipePath is openHTTPPath for a TCP or WebSocket upstream.
func (up *upstream) openPipePath(c *Caller) *path {
	k, ok := up.keyFor(c)
	if !ok || up.heldElsewhere() {
		return nil
	}
	s := up.acquireSession(k)
	st := s.openState(nil)
	if st == nil || c.LogLevel != "" && !st.version.Modern() && !s.logsAt(c.LogLevel) {
		s.release()
		return nil
	}
	p := &path{up: up, era: up.era.Load().forCaller(c), session: s, state: st, reopener: c}
	if p.unrecorded(c, k) {
		s.release()
		return nil
	}
	return p
}

// sendFast sends d if the pool has a free slot and there is an idle connection or room on the
// shared connection. It returns nil if d was not sent. It never waits, because ctx has already
// ended.
func (p *path) sendFast(ctx context.Context, d *delivery) *call {
	c, m := &d.caller, d.message
	client, _ := p.site().client.(*httpclient.Client)
	if client == nil && p.channel() == nil {
		return nil
	}
	needsSlowPath := p.localResponse(c, m) != nil || p.up.mayNameReplica(m)
	if needsSlowPath || !p.up.limiter.tryAcquire(&d.slot) {
		return nil
	}
	if out, err := p.newCall(ctx, c, m); err == nil && !out.needsGET() {
		out.delivery, out.sentAt = d, time.Now()
		if ch := p.channel(); ch != nil {
			_ = ch.startCall(ctx, out) // the slow path retries
		} else {
			out.start(client, out.request())
		}
		if out.conn != nil || out.inbox != nil {
			return out
		}
	}
	d.slot.release()
	return nil
}

// needsSlowWait reports whether c waits for something that only the slow path notices: progress on the GET
// stream, or the headers of an event stream.
func (c *call) needsSlowWait() bool {
	return c.mayGetProgressOnGET() || c.delivery.caller.Streaming != nil
}

// firstWait returns how long c waits on its connection before it has any state for waiting.
func (c *call) firstWait() time.Duration {
	if c.needsSlowWait() {
		return fastWait
	}
	return max(fastWait, min(c.delivery.caller.QuietFor, maxFastWait, c.timeout))
}

// start writes r on an idle connection, if there is one, and sets c.conn. It waits for the first byte of
// the response for c.firstWait.
func (c *call) start(client *httpclient.Client, r *httpclient.Request) {
	c.site.replica.addLoad(1)
	defer c.site.replica.addLoad(-1)
	if c.conn = client.Start(r, c.sentAt.Add(c.firstWait())); c.conn != nil {
		c.recordWrite(nil)
	}
}

// consume returns the result in res and releases the connection. It consumes nothing and returns nil if
// res has anything else.
func (c *call) consume(res httpclient.PeekedResponse) *mcp.Message {
	if c.isREST() {
		return c.consumeREST(res)
	}
	result, err := mcp.Parse(soleMessage(res.Body), mcp.FromUpstream)
	if err != nil || result.Kind() != mcp.KindResult || !isResponseTo(result, c.id) {
		return nil
	}
	c.site.recordSuccess()
	c.site.markResponded()
	c.conn.Consume(res, c.site.jar, c.url)
	return result
}

// soleMessage returns a copy of the message in body, which is JSON or an event stream. It returns nil if
// the stream contains anything else.
func soleMessage(body []byte) []byte {
	if !startsField(body) {
		return bytes.Clone(body)
	}
	if e, ok := sse.Single(body); ok && (e.Name == "" || e.Name == "message") {
		return e.Data
	}
	return nil
}

// abort abandons a call that was sent but cannot be awaited because of err, which is of the kind Unavailable
// if the node is stopping.
func (c *call) abort(err error) error {
	if c == nil {
		return err
	}
	c.endSpan(nil, err)
	if ch := c.path.channel(); ch != nil {
		ch.mux.Unregister(c.id, c.inbox)
	} else {
		c.conn.Close()
	}
	c.sendCancellation(context.Background(), err)
	c.path.release(context.Background())
	c.delivery.slot.release()
	if fault.Of(err) == fault.Unavailable {
		return fault.New(fault.OutcomeUnknown, "this node is stopping and has not received a response: the call may have been executed: %w", mcp.ErrNodeLost).
			WithHint("check whether it took effect before you retry")
	}
	return c.up.recordOutcome(fault.New(fault.OutcomeUnknown, "the call was sent to upstream %q, but the gateway cannot wait for the response: %v", c.up.rec.Alias, err).
		WithDetail(callcause.Detail, callcause.Overloaded).
		WithReason(fault.ReasonMayHaveRun).
		WithHint("the call may have been executed").WithDetail("upstream", c.up.rec.Alias))
}

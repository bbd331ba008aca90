package upstream

import (
	"bytes"
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/cause"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/sse"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/upstream/internal/httpclient"
)

// This file implements the fast path. Most calls get a single response within milliseconds. They
// are sent before any state for waiting is set up, because that setup costs more than the rest of
// the call. Any other response stays unread on its connection, and callLocal continues from there.

// fastWait is how long a call waits on the fast path. The client receives nothing during that
// time, so it must not exceed the delay after which the router opens an event stream.
const fastWait = 50 * time.Millisecond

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
	sent.site.replica.addLoad(1)
	result := sent.fastResult()
	sent.site.replica.addLoad(-1)
	if result == nil {
		d.pending = sent
		return nil
	}
	sent.finishFast(ctx, result)
	return p.applyResult(&d.caller, d.message, result).WithID(d.message.ID())
}

// finishFast records a call whose result has arrived on the fast path, and releases its slot.
func (c *call) finishFast(ctx context.Context, result *mcp.Message) {
	c.endSpan(result, nil)
	c.countAtReplica(result)
	c.up.ups.openCalls.update(c, result)
	c.path.release(ctx)
	c.up.limiter.release()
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
	return &path{up: up, era: up.era.Load().forCaller(c), session: s, state: st, reopener: c}
}

// sendFast sends d if the pool has a free slot and there is an idle connection or room on the
// shared connection. It returns nil if d was not sent. It never waits, because ctx has already
// ended.
func (p *path) sendFast(ctx context.Context, d *delivery) *call {
	c, m := &d.caller, d.message
	client, _ := p.site().client.(*httpclient.Client)
	if client == nil && p.channel() == nil || p.localResponse(c, m) != nil || p.mayNameReplica(m) || !p.up.limiter.tryAcquire() {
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
	p.up.limiter.release()
	return nil
}

// start writes r on an idle connection, if there is one, and sets c.conn.
func (c *call) start(client *httpclient.Client, r *httpclient.Request) {
	if c.conn = client.Start(r, c.sentAt.Add(fastWait)); c.conn != nil {
		c.recordWrite(nil)
	}
}

// fastResult returns the result if it arrives in time, complete and with no preceding message.
// Otherwise it consumes nothing and returns nil.
func (c *call) fastResult() *mcp.Message {
	if ch := c.path.channel(); ch != nil {
		return ch.mux.AwaitFast(c.id, c.inbox)
	}
	res, ok := c.conn.Peek()
	if !ok {
		return nil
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

// abort abandons a call that was sent but cannot be awaited because of err.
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
	c.up.limiter.release()
	return c.up.recordOutcome(fault.New(fault.OutcomeUnknown, "the call was sent to upstream %q, but the gateway cannot wait for the response: %v", c.up.rec.Alias, err).
		WithDetail(cause.Detail, cause.Overloaded).
		WithHint("the call may have been executed").WithDetail("upstream", c.up.rec.Alias))
}

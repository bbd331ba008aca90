package frontend

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A call is a message or batch from a connection while the handler processes it. It is also the
// exchange.Stream of the response. It is the counterpart of a requestState in HTTP.
type call struct {
	c        *connection
	path     string
	request  exchange.Request
	messages []*exchange.Message
	original *mcp.Message // a single message as it arrived; nil for a batch

	ticket
	id   mcp.ID // key in connection.calls; "" if not present
	body body

	ctx        context.Context
	modern     bool // canceling the context ends the call
	registered bool // counted by the connection
	detached   bool // the handler ends the call later
	cancelled  bool // canceled by the client; guarded by connection.mu
}

var errCancelled = errors.New("the client canceled the request")

func (c *connection) newCall(a *admission, began time.Time, list ...*mcp.Message) *call {
	k := &call{c: c, path: a.path, request: a.request, messages: make([]*exchange.Message, len(list))}
	k.request.ID, k.principal = c.f.ids.Next(), c.slot.principal
	for i, m := range list {
		k.messages[i] = &exchange.Message{Message: m, Request: &k.request, Began: began}
	}
	return k
}

// rejection returns the reason why the connection accepts no new requests, or nil.
func (c *connection) rejection() error {
	if err := context.Cause(c.streamCtx); err != nil {
		return err
	}
	return c.f.guard.Refuses()
}

// inFlight reports whether a request with the given ID is awaiting its response.
func (c *connection) inFlight(id []byte) bool {
	if c.open.Load() == 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls[mcp.ID(id)] != nil
}

// start starts a request on another goroutine.
func (k *call) start(refused error) {
	m := k.messages[0]
	k.original = m.Message
	k.modern = !k.request.HasSession || bytes.Contains(m.Params(), []byte("_meta")) && m.IsModern()
	if !k.enter(m.ID(), mcp.IsSubscription(m.Method()), refused) {
		return
	}
	if !k.longLived {
		k.c.dispatch(k)
		return
	}
	k.c.f.wakeIfChanged(k.c.now.Load().epoch)
	if m.Method() == mcp.EventsStream { // its handler runs until it ends
		k.c.work.Go(k.post)
		return
	}
	k.c.subscribing <- struct{}{} // the handler detaches or ends each subscription within seconds
	k.c.work.Go(func() {
		defer func() { <-k.c.subscribing }()
		k.post()
	})
}

// initialize synchronously handles the request that opens the connection's session.
func (k *call) initialize(refused error) {
	if k.request.HasSession {
		refused = mcp.InvalidRequest("this connection already has a session; open another connection for a second session")
	}
	if k.enter(k.messages[0].ID(), false, refused) {
		k.post()
	}
}

// startBatch starts a batch, whose responses are sent as one array.
func (k *call) startBatch(refused error) {
	if !k.enter("", false, refused) {
		return
	}
	k.setBatched(true)
	k.c.work.Go(func() {
		var answers []*mcp.Message
		err := k.contain(func() (err error) {
			answers, err = k.c.f.handler.Batch(k.ctx, &k.request, k.messages, k)
			return err
		})
		if k.setBatched(false); err == nil {
			err = k.holdResponse(k.messages, sizeOf(answers))
		}
		if err != nil {
			k.end(exchange.Answer{}, err)
			return
		}
		k.finish(batchOf(answers), nil)
	})
}

// setBatched records whether the requests of a batch can be canceled.
func (k *call) setBatched(running bool) {
	c := k.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batched == nil {
		c.batched = make(map[mcp.ID]bool)
	}
	for _, m := range k.messages {
		if m.Kind() == mcp.KindRequest && running {
			c.batched[m.ID()] = true
		} else if m.Kind() == mcp.KindRequest {
			delete(c.batched, m.ID())
		}
	}
}

// enter takes the slots that a request needs. On failure it responds with the error and returns
// false.
func (k *call) enter(id mcp.ID, lasting bool, refused error) bool {
	parent := k.c.ctx
	if lasting {
		parent = k.c.streamCtx
	}
	k.ctx, k.cancel = context.WithCancelCause(parent)
	k.ctx = k.c.f.traced(k.ctx, nil, k.messages)
	err := refused
	if err == nil {
		err = k.acquireSlot(lasting)
	}
	if err == nil {
		err = k.register(id)
	}
	if err != nil {
		k.end(exchange.Answer{}, err)
	}
	return err == nil
}

// acquireSlot takes the same node-wide slot that the request would take over HTTP.
func (k *call) acquireSlot(lasting bool) error {
	f, size := k.c.f, 0
	for _, m := range k.messages {
		size += len(m.Bytes())
	}
	if lasting {
		method := k.messages[0].Method()
		if err := f.enterSubscription(&k.ticket, method, size); err != nil || method == mcp.SubscriptionsListen {
			return err
		}
	}
	err := f.running.add(k.ctx, &k.ticket, &k.request, nil)
	if err != nil {
		return err
	}
	switch k.ctx, k.usage.Batch = k.usage, len(k.messages) > 1; {
	case k.usage.TryEnter():
	case effectOf(k.messages) != startsWork: // single cancellations and replies need no slot; see deliver
		err = k.usage.Continue("")
	default:
		err = k.usage.Enter()
	}
	if err != nil {
		return err
	}
	k.body = body{budget: f.budget, usage: k.usage, noWait: true}
	return k.body.reserve(k.ctx, int64(size))
}

// register adds k to the calls of its connection.
func (k *call) register(id mcp.ID) error {
	c := k.c
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.calls[id] != nil:
		return mcp.InvalidRequest("a request with ID %s is already in flight; use a unique ID for each request", id)
	case !k.longLived && c.running >= MaxInFlight && effectOf(k.messages) == startsWork:
		return fault.New(fault.Quota, "this connection already has the maximum of %d requests in flight", MaxInFlight).
			WithHint(capacity.RetryHint + ", or open another connection").After(time.Second)
	}
	if k.id, k.registered = id, true; id != "" {
		c.calls[id] = k
		c.open.Add(1)
	}
	if !k.longLived {
		c.running++
	}
	return nil
}

func (k *call) post() {
	var answer exchange.Answer
	err := k.contain(func() (err error) {
		answer, err = k.c.f.handler.Post(k.ctx, &k.request, k.messages[0], k)
		return err
	})
	if k.detached {
		return
	}
	if err == nil && answer.Message != nil {
		err = k.holdResponse(k.messages, len(answer.Message.Bytes()))
	}
	if answer.Session != "" {
		a := *k.c.now.Load()
		a.request.Session, a.request.HasSession = answer.Session, true
		k.c.now.Store(&a)
		defer k.c.Go(k.c.listen)
	}
	k.end(answer, err)
}

// contain calls f and converts a panic to an error, so that only this call fails.
func (k *call) contain(f func() error) (err error) {
	if broken := supervise.Contain(func() error { err = f(); return nil }); broken != nil {
		return k.c.f.panicError(k.ctx, &k.request, labelOf("", k.messages[0].Message), broken)
	}
	return err
}

// Send implements exchange.Stream.
func (k *call) Send(e sse.Event) error { return k.c.Send(e) }

// Detach implements exchange.Detachable.
func (k *call) Detach() func(exchange.Answer, error) {
	k.detached = true
	k.c.work.Add(1)
	return func(a exchange.Answer, err error) {
		defer k.c.work.Done()
		k.end(a, err)
	}
}

// end completes a request with the handler's result, or a batch that was rejected as a whole.
func (k *call) end(a exchange.Answer, err error) {
	for _, m := range k.messages {
		m.Ended(a.Message, err)
	}
	var id mcp.ID
	if len(k.messages) == 1 {
		id = k.messages[0].ID()
		k.c.f.auditResponse(&k.request, k.messages[0], a.Message, err)
	}
	switch {
	case err != nil:
		k.finish(mcp.ForModel(k.original, mcp.Failed(id, mcp.FromRejection(err, k.request.ID).Traced(k.request.ID))).Bytes(), err)
	case a.Message != nil:
		k.finish(mcp.ForModel(k.original, a.Message).Bytes(), nil)
	default: // the request was canceled
		k.finish(nil, nil)
	}
}

// finish sends the response, unless it is nil or the client canceled the request, and releases the
// slots.
func (k *call) finish(answer []byte, err error) {
	c, f := k.c, k.c.f
	if k.releaseID() && answer != nil {
		_ = c.Send(sse.Event{Data: answer}) // an error ends the connection
	}
	k.cancel(nil)
	k.body.release()
	f.running.releaseSlot(&k.ticket)
	f.streams.releaseSlot(&k.ticket)
	for _, m := range k.messages {
		f.report(k.ctx, m, http.MethodPost, k.path, err)
	}
	if !k.registered || k.longLived {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running--; c.running == 0 {
		wait.Wake(c.idle)
	}
}

// releaseID frees the ID of k before the client receives the response, and reports whether the
// client expects a response. If the connection has ended, k stays registered so that
// connection.finish responds to it.
func (k *call) releaseID() bool {
	c := k.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.id != "" && c.ctx.Err() == nil {
		delete(c.calls, k.id)
		c.open.Add(-1)
	}
	return !k.cancelled
}

// deliver passes a notification or a client's response to the handler.
func (k *call) deliver() {
	k.ctx = k.c.f.traced(k.c.ctx, nil, k.messages)
	m := k.messages[0]
	post := func() {
		err := k.contain(func() error {
			a, err := k.c.f.handler.Post(k.ctx, &k.request, m, k)
			m.Ended(a.Message, err)
			return err
		})
		k.c.f.report(k.ctx, m, http.MethodPost, k.path, err)
	}
	switch {
	case m.Method() != mcp.Cancelled:
		post()
	case k.c.cancelCall(m.Message):
		k.c.work.Go(post) // may wait for other nodes; runs at most once per call
	default:
		m.Ended(nil, nil)
		k.c.f.report(k.ctx, m, http.MethodPost, k.path, nil)
	}
}

// cancelCall marks a request as canceled, and cancels its context if it is modern. It returns true
// if the request belongs to a session, in which case the handler must be notified.
func (c *connection) cancelCall(m *mcp.Message) (tell bool) {
	id, _ := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.calls[id]
	if k == nil || k.cancelled {
		defer delete(c.batched, id)
		return c.batched[id]
	}
	k.cancelled = true
	if !k.modern {
		return true
	}
	k.cancel(errCancelled)
	return false
}

package frontend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A requestState is the state of one HTTP request. It is also the exchange.Stream of the response.
type requestState struct {
	f         *Frontend
	w         http.ResponseWriter
	r         *http.Request
	rc        *http.ResponseController
	startedAt time.Time
	seen      bool // origin and address were already checked; see ServeKnown

	// Results of admission, written by the request's goroutine before the handler is called.
	admission
	blockedErr error               // why an authenticated caller is blocked; sent as the message's response
	messages   []*exchange.Message // nil until the body is parsed
	rpc        mcp.ID              // ID of the request that awaits a response, or ""
	original   *mcp.Message        // that request as it arrived, or nil
	resumed    mcp.ID              // ID of the request whose stream a GET resumes, or ""; guarded by mu
	label      string              // metric label: the message's method, or else the HTTP method

	ticket
	controlOnly bool                        // the request has no request slot; see enter
	revoked     atomic.Pointer[fault.Error] // set when the stream is cut because its credentials are invalid

	// The outcome.
	probed   bool // a health check, which is neither counted nor audited
	status   int
	err      error // the rejection, if any
	received int   // body size in bytes

	mu             sync.Mutex // guards the fields below, and w once the handler is called
	streamed       bool       // the response is an event stream
	ended          bool       // no more writes are allowed
	sentID         bool       // an event had an ID
	failed         error      // the error that prevents further writes
	sent           int        // bytes sent
	messagesSent   int        // messages sent
	last           time.Time  // time of the last event
	keepAliveTimer *time.Timer
	expiry         *time.Timer
}

var (
	errEnded = errors.New("the response is already complete")

	contentEvents = []string{"text/event-stream"}
	noTransform   = []string{"no-cache, no-transform"}
	unbuffered    = []string{"no"}
)

// context returns the handler's context, which is canceled when the request ends or its stream is
// cut.
func (v *requestState) context() (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(v.r.Context())
	v.principal, v.cancel = v.request.Caller.Principal, cancel
	return ctx, cancel
}

// Send writes one event; see exchange.Stream.
func (v *requestState) Send(e sse.Event) error {
	if v.request.JSONOnly {
		return nil
	}
	if v.r.Method == http.MethodGet { // a call that cannot be resumed ends with an error
		v.f.auditEncoded(&v.request, http.MethodGet, v.request.Alias, e.Data)
	}
	if v.longLived && len(e.Data) > capacity.Small { // such as a replayed result, which no request holds
		memory := v.f.capacity.NewReservation(v.holder(), nil)
		defer memory.Release()
		if err := memory.Set(int64(len(e.Data))); err != nil {
			v.askToReconnect()
			v.cancel(err)
			return err
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if err := v.openLocked(); err != nil {
		return err
	}
	return v.write(e)
}

// askToReconnect makes the client resume the stream after the last event that it has received.
func (v *requestState) askToReconnect() {
	v.mu.Lock()
	defer v.mu.Unlock()
	last := v.request.LastEventID
	if v.sentID { // the client has a later ID
		last = ""
	}
	if v.openLocked() == nil {
		_ = v.write(exchange.ComeBack(last)) // the stream ends anyway
	}
}

// open turns the response into an event stream, unless it already is one or can no longer be
// written. It sends the error of a stream that was aborted.
func (v *requestState) open() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.openLocked() == nil && v.revoked.Load() != nil {
		v.sendAbortError()
	}
}

func (v *requestState) openLocked() error {
	switch {
	case v.failed != nil:
		return v.failed
	case v.ended:
		return errEnded
	case v.streamed:
		return nil
	}
	v.streamed, v.status = true, http.StatusOK
	h := v.w.Header()
	h["Content-Type"] = contentEvents
	h["Cache-Control"] = noTransform
	h["X-Accel-Buffering"] = unbuffered
	if len(v.messages) == 1 { // the messages of a batch may still be updating their limits
		v.setLimitHeaders()
	}
	v.w.WriteHeader(http.StatusOK)
	v.last = time.Now()
	v.keepAliveTimer = time.AfterFunc(exchange.KeepAlive, v.keepAlive)
	if expires := v.request.Caller.Expires; v.longLived && !expires.IsZero() {
		v.expiry = time.AfterFunc(time.Until(expires), func() { v.cancel(errExpired) })
	}
	v.f.streams.opened(v)
	v.f.wakeIfChanged(v.epoch)
	return nil
}

// write sends e. The client must read it within eventTimeout, plus one second per eventPace bytes.
func (v *requestState) write(e sse.Event) error { return v.writeEvent(e, true) }

// writeLast is write for the last event of a response. It does not flush, so that the event and the
// end of the body share one write.
func (v *requestState) writeLast(e sse.Event) error { return v.writeEvent(e, false) }

func (v *requestState) writeEvent(e sse.Event, flush bool) error {
	if v.revoked.Load() != nil {
		v.sendAbortError()
		return v.failed
	}
	b := buffers.Get().(*[]byte)
	v.deadline(eventTimeout + time.Duration(len(e.Data)/eventPace)*time.Second)
	n, err := sse.Write(v.w, e, b)
	if err == nil && flush {
		err = v.rc.Flush()
	}
	_ = v.rc.SetWriteDeadline(time.Time{}) // in HTTP/2, an expired deadline ends even an idle stream
	recycle(b)
	v.sent += n
	v.sentID = v.sentID || e.HasID
	if len(e.Data) > 0 {
		v.messagesSent++
	}
	v.last = time.Now()
	if err != nil {
		v.failed = fmt.Errorf("the client is not reading the stream: %w", err)
		v.cancel(v.failed)
	}
	return v.failed
}

// keepAlive sends a comment if the stream has been idle for exchange.KeepAlive, and reschedules
// itself.
func (v *requestState) keepAlive() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.ended || v.failed != nil {
		return
	}
	wait := exchange.KeepAlive - time.Since(v.last)
	if wait <= 0 {
		if v.write(sse.Event{Comment: "keep-alive"}) != nil {
			return
		}
		wait = exchange.KeepAlive
	}
	v.keepAliveTimer.Reset(wait)
}

// end finishes the response. Every later Send fails.
func (v *requestState) end() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ended = true
	if !v.streamed {
		return
	}
	v.keepAliveTimer.Stop()
	if v.expiry != nil {
		v.expiry.Stop()
	}
	v.deadline(eventTimeout) // for the end of the body
	v.f.streams.closed(v)
}

// deadline sets the write deadline to d from now. In HTTP/1.1 a deadline outlives the request, so
// every write path must set one.
func (v *requestState) deadline(d time.Duration) {
	_ = v.rc.SetWriteDeadline(time.Now().Add(d)) // some test writers do not support deadlines
}

// expectContinue renews the write deadline, so that an earlier request's deadline does not break
// the 100 Continue response.
func (v *requestState) expectContinue() {
	if v.r.Header["Expect"] != nil {
		v.deadline(bodyTimeout)
	}
}

// buffers pools the buffers for outgoing events.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

const maxRecycled = 128 << 10 // largest buffer that is returned to the pool

func recycle(b *[]byte) {
	if cap(*b) <= maxRecycled {
		buffers.Put(b)
	}
}

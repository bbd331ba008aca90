package frontend

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	maxUnreadable = 1000     // consecutive invalid messages that end the connection
	maxGathered   = 64 << 10 // bytes of fast-path responses buffered before a flush
)

// A reader holds the state of the goroutine that reads a connection.
type reader struct {
	fastParse  mcp.FastParse
	unreadable int   // consecutive invalid messages
	large      *body // the memory of the message that is being read, or nil
}

// A readBatch is the batch of messages from one read. Authentication and admission are decided once
// per batch. Fast-path messages are counted together, and their responses are sent in one write.
type readBatch struct {
	c         *connection
	startedAt time.Time
	*admission
	rejectErr error              // why new requests are rejected, or nil
	fastPath  exchange.Responder // nil disables the fast path

	responses *[]byte // newline-terminated responses
	tally     tally
}

// A tally counts a run of successful messages with the same method that need no individual reports.
type tally struct {
	method  string
	request bool
	single  bool // the messages must be reported individually
	n       int
}

// handleBatch handles a batch of messages; see pipe.Options.Deliver.
func (c *connection) handleBatch(lines [][]byte) {
	b := readBatch{c: c, startedAt: time.Now(), responses: buffers.Get().(*[]byte)}
	*b.responses = (*b.responses)[:0]
	defer recycle(b.responses)
	if !b.admit() {
		return
	}
	size := 0
	for _, line := range lines {
		size += len(line) + 1
	}
	c.traffic.count(inbound, len(lines), size)
	c.f.metrics.recent.mark(b.startedAt, len(lines))
	for _, line := range lines {
		if !c.fastParse.Read(line) {
			if b.parse(line); c.ctx.Err() != nil {
				break
			}
			continue
		}
		if c.unreadable = 0; !b.respond(&c.fastParse) {
			b.dispatch(c.fastParse.Message())
		}
	}
	c.fastParse = mcp.FastParse{} // do not retain the read buffer
	b.flush()
}

// admit revalidates the connection's credentials and updates its caller. It reports whether the
// connection is still open.
func (b *readBatch) admit() bool {
	c, f := b.c, b.c.f
	if b.admission = c.now.Load(); b.expired(b.startedAt) && f.guard.Starting() == nil { // which fails if the clock is wrong
		c.cancelStreams(errTokenEnded())
	} else if epoch := f.epoch.Load(); b.epoch != epoch || !f.auth.Again(&b.request.Caller) {
		again := *b.admission
		caller, err := f.recheckCaller(c.ctx, &again, c.source)
		if err != nil {
			c.end(err)
			return false
		}
		again.epoch, again.request.Caller = epoch, caller
		b.admission = &again
		c.now.Store(&again)
	}
	if b.rejectErr = c.rejection(); b.rejectErr == nil {
		b.fastPath = f.handler.Block(c.ctx, &b.request)
	}
	return c.ctx.Err() == nil
}

// respond handles a message on the fast path and reports whether it could.
func (b *readBatch) respond(g *mcp.FastParse) bool {
	if b.fastPath == nil {
		return false
	}
	result, done := b.fastPath.Respond(g)
	if !done || g.ID != nil && b.c.inFlight(g.ID) || len(result) > capacity.Small { // only a call is charged for memory
		return false
	}
	if b.tally.method != g.Method || b.tally.request != (g.ID != nil) {
		b.count()
		f := b.c.f
		b.tally = tally{method: g.Method, request: g.ID != nil}
		b.tally.single = f.audit.Notes(g.Method) || f.log.Enabled(b.c.ctx, slog.LevelDebug)
	}
	if span := b.c.f.tracedFast(g, b.startedAt); b.tally.single || span.Records() {
		b.report(g.Message(), span, nil)
	} else {
		b.tally.n++
	}
	if g.ID != nil {
		if *b.responses = append(g.AppendAnswer(*b.responses, result), '\n'); len(*b.responses) >= maxGathered {
			b.flush()
		}
	}
	return true
}

// parse handles a line that the fast parser did not accept.
func (b *readBatch) parse(line []byte) {
	list, batch, err := mcp.ParseAny(bytes.Clone(line), mcp.Inbound.Relayed())
	if e, ok := errors.AsType[*mcp.Error](err); ok {
		id := b.report(nil, trace.Span{}, e)
		*b.responses = append(append(*b.responses, mcp.Failed(e.ID, e.Traced(id)).Bytes()...), '\n')
		if b.c.unreadable++; b.c.unreadable == maxUnreadable {
			b.flush()
			b.c.end(fault.New(fault.Invalid, "cannot parse %d consecutive messages", maxUnreadable).WithHint("send JSON-RPC, one message at a time; over TCP, send one message per line"))
		}
		return
	}
	b.c.unreadable = 0
	b.c.f.metrics.read(list)
	if batch {
		b.c.newCall(b.admission, b.startedAt, list...).startBatch(b.rejectErr)
		return
	}
	b.dispatch(list[0])
}

// dispatch passes a message to the handler. Requests run concurrently, except for initialize, on
// which later messages depend. Notifications and responses are handled in order, so that they never
// overtake the request they refer to.
func (b *readBatch) dispatch(m *mcp.Message) {
	call := b.c.newCall(b.admission, b.startedAt, m)
	switch {
	case m.Kind() != mcp.KindRequest:
		call.deliver()
	case m.Method() == mcp.Initialize:
		b.flush()
		call.initialize(b.rejectErr)
		b.admit()
	default:
		call.start(b.rejectErr)
	}
}

// report reports one message that the reader handled and returns its request ID. m is nil if the
// message could not be parsed.
func (b *readBatch) report(m *mcp.Message, span trace.Span, err error) string {
	call := b.c.newCall(b.admission, b.startedAt, m)
	call.messages[0].Span = span
	call.messages[0].Ended(nil, err)
	b.c.f.report(b.c.ctx, call.messages[0], http.MethodPost, b.path, err)
	return call.request.ID
}

// count adds the tally to the metrics and resets it.
func (b *readBatch) count() {
	t := &b.tally
	if t.n == 0 {
		return
	}
	label := labelNotification
	if t.request {
		label = labelOf(t.method, nil)
	}
	b.c.f.metrics.messages[label][exchange.OK].Add(float64(t.n))
	b.c.f.operations.observeBatch(b.request.Caller.Principal, label, t.n, t.request, time.Since(b.startedAt))
	t.n = 0
}

// flush sends the buffered responses. It blocks while the client does not read, which also stops
// further input.
func (b *readBatch) flush() {
	b.count()
	if len(*b.responses) > 0 {
		_ = b.c.Write(*b.responses) // an error ends the connection
		*b.responses = (*b.responses)[:0]
	}
}

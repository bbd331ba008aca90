package session

import (
	"bytes"
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// maxAsks limits the pending server-to-client requests of one call. The same limit applies to a
// session's requests on one node that belong to no call.
const maxAsks = 16

// nobodyWaits is the request number of pings that are sent only to give the client an event ID.
// Their responses are ignored.
const nobodyWaits = 0

// asks is a set of pending server-to-client requests: either those of one call, or those of a
// session that belong to no call.
type asks struct {
	mu     sync.Mutex
	last   uint64
	open   map[uint64]*ask
	closed bool
}

type ask struct {
	answer   chan *mcp.Message  // capacity 1
	token    []byte             // the request's original progress token; nil if none
	progress func(*mcp.Message) // nil discards progress
}

func (a *asks) begin(q *ask) (number uint64, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return 0, fault.New(fault.Conflict, "the call has already completed")
	}
	if len(a.open) >= maxAsks {
		return 0, fault.New(fault.Quota, "the stream already has the maximum of %d pending requests to the client", maxAsks)
	}
	if a.open == nil {
		a.open = make(map[uint64]*ask)
	}
	a.last++
	a.open[a.last] = q
	return a.last, nil
}

func (a *asks) end(number uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, number)
}

func (a *asks) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
}

func (a *asks) isClosed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.closed
}

func (a *asks) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.open)
}

// take delivers the client's response or progress notification to a pending request and reports
// whether it was accepted. Only the first response counts.
func (a *asks) take(number uint64, m *mcp.Message) bool {
	a.mu.Lock()
	q := a.open[number]
	a.mu.Unlock()
	if q == nil {
		return false
	}
	if m.Kind() == mcp.KindNotification {
		return q.tookProgress(m)
	}
	select {
	case q.answer <- m:
		return true
	default:
		return false
	}
}

// tookProgress forwards a progress notification with the request's original token and reports
// whether it did.
func (q *ask) tookProgress(m *mcp.Message) bool {
	if q.token == nil || q.progress == nil {
		return false
	}
	q.progress(m.WithParams(mcp.WithField(m.Params(), q.token, "progressToken")))
	return true
}

// Ask sends a request to the client and waits for the response, which may arrive at any node. The
// gateway replaces the request's ID and progress token with its own and restores the original ID in
// the response. The wait ends when ctx is done or the call ends. If only ctx is done, the client
// receives a cancellation for the request.
//
// The error is of kind Unsupported if the client cannot receive requests and Quota if too many are
// pending. If the wait ends, Ask returns the context's cause.
func (c *Call) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	if c.options.JSONOnly {
		return nil, errCannotAsk()
	}
	q := &ask{answer: make(chan *mcp.Message, 1), progress: c.options.Progress}
	number, err := c.asks.begin(q)
	if err != nil {
		return nil, err
	}
	defer c.asks.end(number)
	out := q.outgoing(m, c.s.askToken(c.stream, number))
	if !c.writeToClient(out.Bytes(), true) {
		return nil, errCannotAsk()
	}
	select {
	case answer := <-q.answer:
		return answer.WithID(m.ID()), nil
	case <-ctx.Done():
		if c.ctx.Err() == nil { // otherwise the client knows, or another node takes over
			c.writeToClient(withdrawal(out.ID()).Bytes(), true)
		}
		return nil, context.Cause(ctx)
	case <-c.ctx.Done():
		return nil, context.Cause(c.ctx)
	}
}

// withdrawal returns the notification that cancels a server-to-client request.
func withdrawal(id mcp.ID) *mcp.Message {
	return mcp.Notification(mcp.Cancelled, mcp.WithField(nil, []byte(id), "requestId"))
}

func errCannotAsk() error {
	return fault.New(fault.Unsupported, "cannot send a request to the client: it does not accept event streams").
		WithHint("the client must accept text/event-stream")
}

// askToken returns the ID under which the given request of a stream is sent to the client.
func (s *Sessions) askToken(st *stream, number uint64) string {
	t := token{kind: tokenAsk, node: st.owner, stream: st.id, sequence: number}
	return t.format(s.keys, st.session)
}

// outgoing returns m with token as its ID and, if m has a progress token, as that too. It saves the
// original progress token in q.
func (q *ask) outgoing(m *mcp.Message, token string) *mcp.Message {
	id := mcp.TextID(token)
	m = m.WithID(id)
	old := mcp.Field(m.Params(), "_meta", "progressToken")
	if old == nil {
		return m
	}
	q.token = bytes.Clone(old)
	return m.WithParams(mcp.WithField(m.Params(), []byte(id), "_meta", "progressToken"))
}

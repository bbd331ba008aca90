package session

import (
	"bytes"
	"context"
	"sync"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// maxPendingRequests limits the pending server-to-client requests of one call. The same limit
// applies to a session's requests on one node that belong to no call.
const maxPendingRequests = 16

// pendingRequests is a set of pending server-to-client requests: either those of one call, or those
// of a session that belong to no call.
type pendingRequests struct {
	mu     sync.Mutex
	open   map[uint64]*pendingRequest
	closed bool
}

type pendingRequest struct {
	response chan *mcp.Message  // capacity 1
	token    []byte             // the request's original progress token; nil if none
	progress func(*mcp.Message) // nil discards progress
}

func (a *pendingRequests) add(number uint64, q *pendingRequest) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return fault.New(fault.Conflict, "the call has already completed")
	}
	if len(a.open) >= maxPendingRequests {
		return fault.New(fault.Quota, "the stream already has the maximum of %d pending requests to the client", maxPendingRequests)
	}
	if a.open == nil {
		a.open = make(map[uint64]*pendingRequest)
	}
	a.open[number] = q
	return nil
}

func (a *pendingRequests) end(number uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, number)
}

func (a *pendingRequests) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
}

func (a *pendingRequests) isClosed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.closed
}

func (a *pendingRequests) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.open)
}

func (a *pendingRequests) get(number uint64) *pendingRequest {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.open[number]
}

// deliver delivers the client's response or progress notification to a pending request and reports
// whether it was accepted. Only the first response counts.
func (a *pendingRequests) deliver(number uint64, m *mcp.Message) bool {
	q := a.get(number)
	if q == nil {
		return false
	}
	if m.Kind() == mcp.KindNotification {
		return q.forwardProgress(m)
	}
	select {
	case q.response <- m:
		return true
	default:
		return false
	}
}

// forwardProgress forwards a progress notification with the request's original token and reports
// whether it did.
func (q *pendingRequest) forwardProgress(m *mcp.Message) bool {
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
		return nil, errCannotSendRequest()
	}
	q := &pendingRequest{response: make(chan *mcp.Message, 1), progress: c.options.Progress}
	number := c.s.newRequestNumber()
	if err := c.requests.add(number, q); err != nil {
		return nil, err
	}
	defer c.requests.end(number)
	out := q.outgoing(m, mcp.NumberID(int64(number)))
	if !c.writeToClient(out.Bytes(), true) {
		return nil, errCannotSendRequest()
	}
	select {
	case answer := <-q.response:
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

func errCannotSendRequest() error {
	return fault.New(fault.Unsupported, "cannot send a request to the client: it does not accept event streams").
		WithHint("the client must accept text/event-stream")
}

// outgoing returns m with the given ID and, if m has a progress token, as that too. It saves the
// original progress token in q.
func (q *pendingRequest) outgoing(m *mcp.Message, id mcp.ID) *mcp.Message {
	m = m.WithID(id)
	old := mcp.Field(m.Params(), "_meta", "progressToken")
	if old == nil {
		return m
	}
	q.token = bytes.Clone(old)
	return m.WithParams(mcp.WithField(m.Params(), []byte(id), "_meta", "progressToken"))
}

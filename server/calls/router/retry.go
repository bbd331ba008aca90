package router

import (
	"context"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A legacy upstream waits for the response to its request, but a modern client can be asked only by
// ending its request. The call is therefore detached (see detach.go). Each request of the client reads
// the call's stream, at any node, and returns the response or the open requests as input_required.

const (
	gatherWait  = 50 * time.Millisecond  // for more requests, after the first
	reopenPause = 100 * time.Millisecond // before a stream is read again
)

// A round is one request of a modern client that reads the stream of its detached call.
type round struct {
	*modernCall
	live  *session.Live
	state requestState

	pending []pendingInput

	// Until the event state.Last, the stream repeats requests that the client has seen. Only those in
	// state.Open still need a response.
	repeating bool

	// If another node takes over the call, the upstream repeats its open requests under new tokens.
	takenOver bool
	responses map[record.ID][][]byte // of this round, by the digest of the request
}

// A pendingInput is a request that the round will return.
type pendingInput struct {
	openInput
	params []byte
	after  string // the preceding event
}

// retry continues a detached call with the responses in a client's retry.
func (c *modernCall) retry(ctx context.Context, text string) (*mcp.Message, error) {
	r, params := c.r, c.m.Params()
	state, ok := openState(r.keys, stateBinding(c.q, c.to), text, time.Now())
	if !ok {
		return nil, c.to.Reject(errState)
	}
	live, err := r.sessions.Get(ctx, state.Session, c.q.Caller.Principal)
	if fault.Of(err) == fault.NotFound {
		err = errState
	}
	if given := mcp.Field(params, "inputResponses"); err == nil && given != nil && object(given) == nil && string(given) != "null" {
		err = mcp.InvalidParams("invalid params.inputResponses: must be an object")
	}
	for _, in := range state.Open {
		if response := mcp.InputResponse(params, in.Key); err == nil && response != nil {
			if bad := checkInputResponse(in.Key, in.Method, response); bad != nil {
				err = bad
			}
		}
	}
	if err == nil {
		err = c.m.Ticket.Check()
	}
	if err != nil {
		return nil, c.to.Reject(err)
	}
	continues(c.m, c.to)
	c.openAt(c.to.Received().Add(r.streamDelay(c.q)))
	x := &round{modernCall: c, live: live, state: state, responses: make(map[record.ID][][]byte)}
	x.state.Open = nil
	for _, in := range state.Open {
		response := mcp.InputResponse(params, in.Key)
		if response == nil {
			x.state.Open, x.repeating = append(x.state.Open, in), true
			continue
		}
		x.responses[in.Digest] = append(x.responses[in.Digest], response)
		if _, err := r.sessions.Deliver(ctx, live, mcp.Answer(in.Token, response)); err != nil {
			return nil, mcp.InvalidParams("invalid params.inputResponses[%q]: %v; the request is still open", in.Key, err)
		}
	}
	return x.read(ctx)
}

// continues records that m belongs to the call of to, which is audited when it ends.
func continues(m *exchange.Message, to *dispatch.Target) {
	to.Describe(m)
	m.Continued = true
}

// An eventChannel passes the events of a stream to the round that reads it.
type eventChannel struct {
	events chan sse.Event
	done   <-chan struct{}
}

func (c eventChannel) Send(e sse.Event) error {
	select {
	case c.events <- e:
		return nil
	case <-c.done:
		return context.Canceled
	}
}

// read returns the call's response, or an input_required result. If the client disconnects, it cancels
// the call.
func (x *round) read(ctx context.Context) (*mcp.Message, error) {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	stream, ended := eventChannel{make(chan sse.Event), reading.Done()}, make(chan error, 1)
	position := x.state.Last
	if x.repeating {
		position = x.state.First
	}
	var gathered, reopen <-chan time.Time
	for open := true; ; {
		if open && !x.open(reading, stream, position, ended) {
			return nil, errStopping()
		}
		open = false
		select {
		case e := <-stream.events:
			if answer := x.handle(ctx, e, position); answer != nil {
				return answer.WithID(x.m.ID()), nil
			}
			if e.HasID {
				position, x.repeating = e.ID, x.repeating && e.ID != x.state.Last
			}
			if len(x.pending) == 0 || x.repeating {
				gathered = nil
			} else if gathered == nil {
				gathered = time.After(gatherWait)
			}
		case <-gathered:
			return x.inputRequired(position)
		case err := <-ended:
			if err != nil {
				return nil, errState // the call was canceled
			}
			reopen = time.After(reopenPause) // a duplicate retry reads the stream, or there is no leader
		case <-reopen:
			open = true
		case <-ctx.Done():
			if x.r.draining.Err() == nil {
				_, _ = x.r.sessions.Deliver(ctx, x.live, mcp.Notification(mcp.Cancelled, mcp.WithField(nil, []byte(x.state.Request), "requestId")))
			}
			return nil, fault.New(fault.OutcomeUnknown, "the request ended before the response: %v; the tool may have run", context.Cause(ctx))
		}
	}
}

// open starts to read the call's stream after position. If the call's node has failed, the same
// goroutine takes over the call, and can outlive the round.
func (x *round) open(reading context.Context, stream eventChannel, position string, ended chan<- error) bool {
	r, live := x.r, x.live
	q, to := outliving(x.q, x.to)
	caller := x.caller
	caller.Request = q
	return r.background.run(func(lifetime context.Context) {
		ended <- r.sessions.ResumeDetached(reading, live, stream, session.ListenOptions{
			RequestID: q.ID, LastEventID: position,
			Resume: func(call *session.Call, u session.ResumePoint) (*mcp.Message, error) {
				b := r.newBackgroundCall(call.Context(), q, to.Continuing(), caller)
				defer context.AfterFunc(lifetime, func() { b.cancel(errStopping()) })()
				b.detached = call
				answer, err := b.resume(u)
				r.report(b.to, answer, err)
				return answer, err
			},
		})
	})
}

// handle processes the event that follows the event after. It returns the call's response, or nil.
func (x *round) handle(ctx context.Context, e sse.Event, after string) *mcp.Message {
	if e.HasID && len(e.Data) == 0 && e.Retry == 0 { // a priming event starts the stream of a takeover
		x.pending, x.repeating, x.takenOver = nil, false, true
	}
	m, err := mcp.Parse(e.Data, detachedEvent)
	switch {
	case err != nil:
	case m.Kind() == mcp.KindRequest:
		x.handleRequest(ctx, m, after)
	case m.Kind() != mcp.KindNotification:
		return mcp.FromToolError(m)
	case m.Method() == mcp.Cancelled:
		x.pending = slices.DeleteFunc(x.pending, func(in pendingInput) bool { return in.Token == mcp.ID(mcp.Field(m.Params(), "requestId")) })
	default:
		x.Notification(m)
	}
	return nil
}

// detachedEvent leaves room for the gateway's changes to an upstream's largest response.
var detachedEvent = mcp.Limits{Bytes: 2 * upstream.MaxMessage, Depth: mcp.FromUpstream.Depth, Lenient: true}

func (x *round) handleRequest(ctx context.Context, m *mcp.Message, after string) {
	params := mcp.WithoutField(m.Params(), "_meta", mcp.MetaProgressToken) // a modern client cannot report progress
	in := pendingInput{openInput{Method: m.Method(), Token: m.ID(), Digest: digestOf([]byte(m.Method()), params)}, params, after}
	seen := slices.IndexFunc(x.state.Open, func(open openInput) bool { return open.Token == in.Token })
	switch responses := x.responses[in.Digest]; {
	case m.Method() == mcp.Ping, x.repeating && seen < 0:
		return
	case x.repeating:
		in.Key = x.state.Open[seen].Key
	case x.takenOver && len(responses) > 0:
		x.responses[in.Digest] = responses[1:]
		_, _ = x.r.sessions.Deliver(ctx, x.live, mcp.Answer(in.Token, responses[0])) // its size was checked
		return
	default:
		x.state.Asked++
		in.Key = task.InputKey(x.state.Asked)
	}
	x.pending = append(x.pending, in)
}

// inputRequired returns the pending requests, with the state for the stream after the event last.
func (x *round) inputRequired(last string) (*mcp.Message, error) {
	next := x.state
	next.First, next.Last, next.Open, next.Expires = x.pending[0].after, last, nil, time.Now().Add(x.r.inputTimeout).UnixMilli()
	var requests []mcp.InputRequest
	// More can be pending only in a duplicate retry, whose earliest requests have been answered.
	for _, in := range x.pending[max(0, len(x.pending)-task.MaxInputs):] {
		next.Open = append(next.Open, in.openInput)
		requests = append(requests, mcp.InputRequest{Key: in.Key, Method: in.Method, Params: in.params})
	}
	state, err := next.seal(x.r.keys, stateBinding(x.q, x.to))
	if err != nil {
		return nil, fault.New(fault.OutcomeUnknown, "cannot ask for input: %v; the tool may have partly run", err)
	}
	return mcp.Answer(x.m.ID(), mcp.InputRequired(requests, state)), nil
}

package stdiobridge

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// drainTimeout is how long to wait for calls in flight after the input has ended.
const drainTimeout = 5 * time.Second

// A bridge connects a client's pipe to the cluster's pipe.
type bridge struct {
	ctx             context.Context
	client, cluster *pipe.Pipe
	joined          chan struct{} // closed once both pipes are open

	mu       sync.Mutex
	awaited  map[mcp.ID]pendingRequest // bounded by what the cluster and the outbox accept
	calls    int                       // awaited requests other than subscriptions/listen
	finished chan struct{}             // capacity 1; signals that a request has finished

	largest  atomic.Pointer[sizedMessage] // that the client has sent
	tooLarge atomic.Pointer[mcp.Error]    // the node's reason for closing, if a message exceeded its limit
}

type sizedMessage struct {
	request mcp.ID // empty for other messages
	size    int
}

// A pendingRequest is a client request that has no response yet.
type pendingRequest struct {
	method       string
	tool, modern bool // see mcp.AsToolError
	times        int  // pending uses of its ID; all but the first are rejected
}

// Run forwards newline-delimited messages between a client and the endpoint in o until in ends, ctx
// is done or the transport fails. After in ends, calls in flight have 5 s to finish. Run waits for
// all of its goroutines, except for one blocked on reading in, which ends with the process.
//
// Run does not treat the end of in or the cancellation of ctx as an error.
func Run(ctx context.Context, in io.Reader, out io.Writer, t pipe.Transport, o pipe.Options) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b := &bridge{ctx: ctx, joined: make(chan struct{}), awaited: make(map[mcp.ID]pendingRequest), finished: make(chan struct{}, 1)}
	o.Deliver = b.fromCluster
	var err error
	if b.cluster, err = t.Open(ctx, o); err != nil {
		return err
	}
	stdio := pipe.Stdio{In: closable(in), Out: struct{ io.Writer }{out}, SkipLong: true}
	b.client, _ = stdio.Open(ctx, pipe.Options{MaxMessage: mcp.Inbound.Relayed().Bytes, Deliver: b.fromClient}) // cannot fail
	close(b.joined)

	err = b.serve()
	_ = b.client.Flush(ctx) // Close reports any failure
	cancel()
	_ = b.cluster.Close(nil) // the client already has the responses it waited for
	if failed := b.client.Close(nil); failed != nil {
		return fmt.Errorf("cannot write to the client: %w", failed)
	}
	return err
}

// closable wraps in so that Close unblocks a pending Read, which closing standard input does not
// do.
func closable(in io.Reader) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return r
}

// serve blocks until there is nothing left to forward.
func (b *bridge) serve() error {
	input, late := b.client.Done(), (<-chan time.Time)(nil)
	for input != nil || b.running() {
		select {
		case <-input:
			if err := b.client.Err(); err != io.EOF {
				return err
			}
			input, late = nil, time.After(drainTimeout)
		case <-b.cluster.Done():
			return b.failPending()
		case <-b.finished:
		case <-late:
			return nil
		case <-b.ctx.Done():
			return nil
		}
	}
	return nil
}

func (b *bridge) fromClient(block [][]byte) {
	<-b.joined
	for _, line := range block {
		m, err := mcp.Parse(line, mcp.Inbound.Relayed())
		if e, ok := errors.AsType[*mcp.Error](err); ok {
			_ = b.client.Send(b.ctx, mcp.Failed(e.ID, e)) // serve notices when either pipe ends
			continue
		}
		var request mcp.ID
		if m.Kind() == mcp.KindRequest {
			request = m.ID()
			b.await(m)
		} else if m.Method() == mcp.Cancelled {
			id, _ := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
			b.finish(id)
		}
		if largest := b.largest.Load(); largest == nil || len(line) > largest.size {
			b.largest.Store(&sizedMessage{request, len(line)})
		}
		_ = b.cluster.Send(b.ctx, m)
	}
}

func (b *bridge) fromCluster(block [][]byte) {
	<-b.joined
	for _, line := range block {
		m, err := mcp.Parse(line, mcp.FromUpstream)
		if err != nil {
			continue // no client could parse it
		}
		_ = b.client.Send(b.ctx, m)
		if e := m.Err(); e != nil && rejectsSize(m) {
			b.tooLarge.Store(&mcp.Error{Code: e.Code, Message: e.Message, Data: bytes.Clone(e.Data)})
		}
		if m.Method() == "" {
			b.finish(m.ID())
		}
	}
}

func (b *bridge) await(m *mcp.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.awaited[m.ID()]
	if a.times == 0 && !mcp.IsSubscription(m.Method()) {
		b.calls++
	}
	if a.times == 0 {
		a = pendingRequest{method: m.Method(), tool: m.AcceptsToolError(), modern: m.IsModern()}
	}
	a.times++
	b.awaited[m.ID()] = a
}

// finish records that a request has a response or was canceled.
func (b *bridge) finish(id mcp.ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch a := b.awaited[id]; {
	case a.times > 1:
		a.times--
		b.awaited[id] = a
	case a.times == 1:
		delete(b.awaited, id)
		if !mcp.IsSubscription(a.method) {
			b.calls--
		}
	}
	wait.Wake(b.finished)
}

// running reports whether any request other than subscriptions/listen is in flight.
func (b *bridge) running() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.calls > 0
}

// failPending fails all pending requests after the connection to the cluster has closed.
func (b *bridge) failPending() error {
	b.mu.Lock()
	var answers []*mcp.Message
	for id, a := range b.awaited {
		reason := b.tooLarge.Load()
		if largest := b.largest.Load(); reason == nil || largest == nil || id != largest.request {
			reason = mcp.FromFault(unknown(a.method), "")
		}
		answer := mcp.Failed(id, reason)
		if a.tool {
			answer = mcp.AsToolError(answer, a.modern)
		}
		answers = append(answers, answer)
	}
	b.mu.Unlock()
	_ = b.client.Send(b.ctx, answers...)
	why := "the node has closed the connection"
	if err := b.cluster.Err(); err != io.EOF && !errors.Is(err, pipe.ErrClosed) {
		why = "the connection to the node was lost: " + err.Error()
	}
	return fault.New(fault.Unreachable, "%s", why).WithHint("restart the MCP client; mcpraft stdio fails over to another node only over HTTP")
}

// rejectsSize reports whether the error m rejects a message that was too large for the node to read its ID.
func rejectsSize(m *mcp.Message) bool {
	reason, _ := mcp.Text(mcp.Field(m.Err().Data, "gateway", "reason"))
	hasID := m.ID() != "" && m.ID() != "null"
	return !hasID && reason == fault.TooLarge.String()
}

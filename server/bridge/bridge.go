package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/mcp"
	"github.com/mcpraft/mcpraft/server/pipe"
)

// lastAnswers is how long calls in flight are waited for when the input has ended.
const lastAnswers = 5 * time.Second

// A bridge joins the pipe of one client to that of the cluster.
type bridge struct {
	ctx             context.Context
	client, cluster *pipe.Pipe
	joined          chan struct{} // closed when both are there

	mu       sync.Mutex
	awaited  map[mcp.ID]awaited // as many as the cluster and the outbox take
	calls    int                // of those, that will end by themselves
	answered chan struct{}      // capacity 1: there are fewer
}

// An awaited is a request of the client that has no answer yet.
type awaited struct {
	method string
	times  int // that its id was used: all but the first are refused
}

// Run carries messages, one per line, between a client and the endpoint of o, until in ends, ctx does, or the
// transport can carry no more. When in has ended, calls in flight may still be answered for 5 s. Run waits for all
// that it started, but for a read of in that does not return: that goroutine ends with the process.
//
// The end of in and that of ctx are no errors.
func Run(ctx context.Context, in io.Reader, out io.Writer, t pipe.Transport, o pipe.Options) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b := &bridge{ctx: ctx, joined: make(chan struct{}), awaited: make(map[mcp.ID]awaited), answered: make(chan struct{}, 1)}
	o.Deliver = b.fromCluster
	var err error
	if b.cluster, err = t.Open(ctx, o); err != nil {
		return err
	}
	stdio := pipe.Stdio{In: closable(in), Out: struct{ io.Writer }{out}, SkipLong: true}
	b.client, _ = stdio.Open(ctx, pipe.Options{Limits: pipe.Limits{MaxMessage: mcp.Inbound.Bytes}, Deliver: b.fromClient}) // it cannot fail
	close(b.joined)

	err = b.serve()
	_ = b.client.Flush(ctx) // Close says what has failed
	cancel()
	_ = b.cluster.Close(nil) // the client has had all the answers that it waited for
	if failed := b.client.Close(nil); failed != nil {
		return fmt.Errorf("writing: %w", failed)
	}
	return err
}

// closable is in with a Close that ends a Read, which that of standard input does not.
func closable(in io.Reader) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return r
}

// serve waits until there is nothing more to carry.
func (b *bridge) serve() error {
	input, late := b.client.Done(), (<-chan time.Time)(nil)
	for input != nil || b.running() {
		select {
		case <-input:
			if err := b.client.Err(); err != io.EOF {
				return err
			}
			input, late = nil, time.After(lastAnswers)
		case <-b.cluster.Done():
			return b.lost()
		case <-b.answered:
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
		m, err := mcp.Parse(line, mcp.Inbound)
		if e, ok := errors.AsType[*mcp.Error](err); ok {
			_ = b.client.Send(b.ctx, mcp.Failed(e.ID, e)) // serve sees the end of either pipe
			continue
		}
		if m.Kind() == mcp.KindRequest {
			b.await(m)
		} else if m.Method() == mcp.Cancelled {
			id, _ := mcp.ParseID(mcp.Field(m.Params(), "requestId"))
			b.settle(id)
		}
		_ = b.cluster.Send(b.ctx, m)
	}
}

func (b *bridge) fromCluster(block [][]byte) {
	<-b.joined
	for _, line := range block {
		m, err := mcp.Parse(line, mcp.FromUpstream)
		if err != nil {
			continue // no client could read it
		}
		_ = b.client.Send(b.ctx, m)
		if m.Method() == "" {
			b.settle(m.ID())
		}
	}
}

func (b *bridge) await(m *mcp.Message) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.awaited[m.ID()]
	if a.times == 0 && m.Method() != mcp.SubscriptionsListen {
		b.calls++
	}
	b.awaited[m.ID()] = awaited{cmp.Or(a.method, m.Method()), a.times + 1}
}

// settle notes that a request was answered, or needs no answer.
func (b *bridge) settle(id mcp.ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch a := b.awaited[id]; {
	case a.times > 1:
		b.awaited[id] = awaited{a.method, a.times - 1}
	case a.times == 1:
		delete(b.awaited, id)
		if a.method != mcp.SubscriptionsListen {
			b.calls--
		}
	}
	select {
	case b.answered <- struct{}{}:
	default:
	}
}

// running reports whether a call is in flight that will end by itself.
func (b *bridge) running() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.calls > 0
}

// lost answers all that is awaited, because the connection to the cluster has ended.
func (b *bridge) lost() error {
	b.mu.Lock()
	var answers []*mcp.Message
	for id, a := range b.awaited {
		answers = append(answers, mcp.Failed(id, mcp.FromFault(unknown(a.method), "")))
	}
	b.mu.Unlock()
	_ = b.client.Send(b.ctx, answers...)
	why := "the node has closed the connection"
	if err := b.cluster.Err(); err != io.EOF && !errors.Is(err, pipe.ErrClosed) {
		why = "the connection to the node has ended: " + err.Error()
	}
	return fault.New(fault.Unreachable, "%s", why).WithHint("start the MCP client again; only over HTTP does mcpraft stdio go on at another node")
}

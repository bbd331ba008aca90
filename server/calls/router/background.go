package router

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
)

// background owns the goroutines of calls that can outlive their request. Their number is limited by
// the requests in flight, the detached calls of each session, and the active tasks.
type background struct {
	log *slog.Logger

	mu       sync.RWMutex
	lifetime context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

// run calls f in a new goroutine, with a context that ends when the node stops. It returns false if the
// node has stopped.
func (b *background) run(f func(lifetime context.Context)) bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	lifetime := b.lifetime
	if lifetime.Err() != nil {
		return false
	}
	b.running.Go(func() {
		if err := supervise.Contain(func() error { f(lifetime); return nil }); err != nil {
			b.log.Error("a call in the background panicked", "error", err)
		}
	})
	return true
}

// context returns a context that ends when the node stops.
func (b *background) context() context.Context {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.lifetime
}

// Run ends revoked calls, announces list changes and does this node's housekeeping of tasks, until ctx is
// done. It then cancels the calls that have outlived their requests, and waits for them.
func (r *Router) Run(ctx context.Context) error {
	b := &r.background
	b.mu.Lock()
	if b.lifetime.Err() != nil { // after a restart by the supervisor
		b.lifetime, b.cancel = context.WithCancel(context.Background())
	}
	b.mu.Unlock()
	crew, ctx := supervise.NewCrew(ctx)
	defer crew.Stop()
	crew.Go(func() { r.endRevoked(ctx) })
	crew.Go(func() { r.announceChanges(ctx) })
	r.tasks.Run(ctx)
	<-ctx.Done()
	b.mu.Lock()
	b.cancel()
	b.mu.Unlock()
	b.running.Wait()
	return nil
}

func errStopping() error {
	return fault.New(fault.Unavailable, "this node is stopping").WithHint("retry the request on another node").After(time.Second)
}

// outliving returns copies of q and to that stay valid after the transport has finished the request.
func outliving(q *exchange.Request, to *dispatch.Target) (*exchange.Request, *dispatch.Target) {
	request, message := *q, *to.Message()
	request.Header, request.Param, message.Request = q.Header.Clone(), nil, &request
	return &request, to.RecordingOn(&message)
}

// report writes the audit event of a call that has outlived its request.
func (r *Router) report(to *dispatch.Target, answer *mcp.Message, err error) {
	m := to.Message()
	to.Describe(m)
	m.Continued = false
	m.Ended(answer, err)
	r.host.Outlived(m)
}

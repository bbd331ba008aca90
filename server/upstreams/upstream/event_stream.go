package upstream

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream/internal/demux"
)

var errStreamRetired = errors.New("the upstream or its process is being replaced")

// streamEvents runs an events/stream request, which has no natural end. It ends the stream
// with a result when the upstream is retired or its process drains, which must not wait for it. The client then
// opens another stream.
func (c *call) streamEvents(ctx context.Context) (*mcp.Message, error) {
	var draining <-chan struct{}
	if l := c.path.channel().childLink(); l != nil {
		draining = l.child.Draining()
	}
	var watcher supervise.Crew
	defer watcher.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	watcher.Go(func() {
		select {
		case <-ctx.Done():
		case <-c.up.ctx.Done():
		case <-draining:
		}
		end(errStreamRetired)
	})
	reply, err := c.withTimeout(ctx, func(ctx context.Context) (*mcp.Message, error) { return c.up.transport.exchange(ctx, c) })
	if errors.Is(err, demux.ErrEventsDropped) {
		c.sendCancellation(ctx, err)
	}
	if errors.Is(err, errStreamRetired) || err == nil && reply.Method() == mcp.Cancelled { // see demux.Mux.Dispatch
		return mcp.Answer(c.id, []byte("{}")), nil
	}
	return reply, err
}

package catalogrelay

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// opRefresh requests a listing of an upstream from the leader (docs/format/peer.md).
var opRefresh = peer.Op[refreshRequest, refreshResponse](peerop.ListRefresh)

type (
	refreshRequest struct {
		Alias string `cbor:"1,keyasint"`
	}

	refreshResponse struct {
		Failure string `cbor:"1,keyasint,omitempty"` // why the listing failed
	}
)

// NewRefresher returns a function that calls watchers.Refresh on the leader.
func NewRefresher(node Node, watchers *catalog.Watchers) func(ctx context.Context, alias string) (string, error) {
	node.Handle(opRefresh.ServedBy(func(ctx context.Context, _ peer.From, q refreshRequest) (r refreshResponse, err error) {
		r.Failure, err = refreshLocally(ctx, watchers, q.Alias)
		return r, err
	}))
	return func(ctx context.Context, alias string) (string, error) {
		r, err := opRefresh.CallLeader(ctx, node, refreshRequest{alias})
		if err != nil && (ctx.Err() != nil || fault.Of(err) == fault.Timeout) {
			err = fault.New(fault.Timeout, "cannot refresh upstream %s: the listing did not finish in time, and continues in the background", alias).
				WithHint("to see the result later, run: mcpraft upstreams show %s", alias)
		}
		return r.Failure, err
	}
}

// refreshLocally calls watchers.Refresh. It retries for a second, because a change just before the
// request, such as a login, replaces the upstream's watcher.
func refreshLocally(ctx context.Context, watchers *catalog.Watchers, alias string) (failure string, err error) {
	retry := time.NewTicker(50 * time.Millisecond)
	defer retry.Stop()
	for range 20 {
		if failure, err = watchers.Refresh(ctx, alias); fault.Of(err) != fault.Unavailable || ctx.Err() != nil {
			break
		}
		<-retry.C
	}
	return failure, err
}

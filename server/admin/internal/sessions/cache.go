package sessions

import (
	"context"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// Cache gives access to the response caches of all nodes. *cache.Cache implements it.
type Cache interface {
	Status(ctx context.Context, node string) (adminapi.NodeCache, error)
	Clear(ctx context.Context, alias string) (unconfirmed []string)
}

// cacheStatus requires no leader and tolerates nodes that do not respond.
func (h *Handlers) cacheStatus(ctx context.Context, c *operation.Call, r *adminapi.CacheStatusRequest) (adminapi.CacheStatus, adminapi.Info, error) {
	view, info, err := c.View(ctx, r.ReadOptions, adminapi.Any)
	if err != nil {
		return adminapi.CacheStatus{}, info, err
	}
	nodes, err := operation.NodeNames(view)
	view.Close()
	if err != nil {
		return adminapi.CacheStatus{}, info, err
	}
	if !slices.Contains(nodes, h.Node) {
		nodes = append(nodes, h.Node)
	}
	all := adminapi.CacheStatus{Uses: []adminapi.CacheUse{}}
	for _, told := range operation.QueryNodes(ctx, nodes, h.Cache.Status) {
		n := told.Value
		n.Node = told.Node
		if told.Err != nil {
			n.Problem = fault.As(told.Err).Message
		}
		n.Uses = operation.FilterVisible(c, record.PatternUpstream, n.Uses, func(u *adminapi.CacheUse) string { return u.Upstream })
		for _, u := range n.Uses {
			all.Uses = withUse(all.Uses, u)
		}
		all.Nodes = append(all.Nodes, n)
	}
	slices.SortStableFunc(all.Uses, func(x, y adminapi.CacheUse) int { return strings.Compare(x.Upstream, y.Upstream) })
	return all, info, nil
}

// withUse adds u to the sum for its upstream and level.
func withUse(sums []adminapi.CacheUse, u adminapi.CacheUse) []adminapi.CacheUse {
	i := slices.IndexFunc(sums, func(s adminapi.CacheUse) bool { return s.Upstream == u.Upstream && s.Level == u.Level })
	if i < 0 {
		return append(sums, u)
	}
	s := &sums[i]
	s.Hits += u.Hits
	s.Misses += u.Misses
	s.Served += u.Served
	s.Saved += u.Saved
	s.Entries += u.Entries
	s.Bytes += u.Bytes
	s.Voided += u.Voided
	s.Dropped += u.Dropped
	return sums
}

func (h *Handlers) clearCache(ctx context.Context, c *operation.Call, r *adminapi.ClearCacheRequest) (adminapi.CacheCleared, adminapi.Info, error) {
	if err := operation.RejectOptions(r.WriteOptions, true, true, operation.Idempotent); err != nil {
		return adminapi.CacheCleared{}, adminapi.Info{}, err
	}
	view, info, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Any)
	if err != nil {
		return adminapi.CacheCleared{}, info, err
	}
	if r.Upstream != "" {
		_, err = view.Upstream(0, r.Upstream)
	}
	view.Close()
	if err != nil {
		return adminapi.CacheCleared{}, info, err
	}
	return adminapi.CacheCleared{Unconfirmed: h.Cache.Clear(ctx, r.Upstream)}, info, nil
}

package upstreams

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func newCacheCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cache",
		Short: "Inspect and clear the response cache",
		Example: `  mcpraft upstreams cache crm --tool 'search_*' --ttl 5m
  mcpraft cache status`,
	}
	cmd.AddCommand(newCacheStatusCommand(a), newCacheClearCommand(a))
	return cmd
}

func newCacheStatusCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show cache statistics for each upstream and cache level",
		Long: `Show cache statistics for each upstream and cache level, summed over all nodes since they
started, and the state of each node's levels. A request that misses one level tries the next.
SAVED is the upstream time that cache hits avoided. INVALIDATED counts results that a later
change made stale. DROPPED counts results that were not written to a level.`,
		Example: `  mcpraft cache status
  mcpraft cache status -o json | jq '.nodes[].uses'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				status, _, err := c.CacheStatus(ctx, &adminapi.CacheStatusRequest{})
				if err != nil {
					return err
				}
				return a.Show(status, func(p *cli.Page) {
					if len(status.Uses) == 0 {
						p.Line("nothing is cached yet; to enable caching, see mcpraft upstreams cache --help")
					} else {
						p.Table([]string{"UPSTREAM", "LEVEL", "HITS", "MISSES", "RATE", "SERVED", "SAVED", "ENTRIES", "BYTES", "INVALIDATED", "DROPPED"}, cacheUseRows(status.Uses))
					}
					p.Line("")
					p.Table([]string{"NODE", "LEVEL", "CAPACITY", "STATE"}, cacheLevelRows(status.Nodes))
				})
			})
		},
	}
}

func cacheUseRows(uses []adminapi.CacheUse) (rows [][]string) {
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	for _, u := range uses {
		rate, entries, held := "-", "-", "-"
		if asked := u.Hits + u.Misses; asked > 0 {
			rate = fmt.Sprintf("%d%%", 100*u.Hits/asked)
		}
		if u.Level != "redis" {
			entries, held = strconv.FormatInt(u.Entries, 10), cli.FormatSize(u.Bytes)
		}
		rows = append(rows, []string{u.Upstream, u.Level, number(u.Hits), number(u.Misses), rate, cli.FormatSize(int64(u.Served)), u.Saved.String(), entries, held, number(u.Voided), number(u.Dropped)})
	}
	return rows
}

func cacheLevelRows(nodes []adminapi.NodeCache) (rows [][]string) {
	for _, n := range nodes {
		if len(n.Levels) == 0 {
			rows = append(rows, []string{n.Node, "-", "-", cli.FirstNonEmpty(n.Problem, "no cache capacity is configured")})
		}
		for _, l := range n.Levels {
			room := "-"
			if l.Room > 0 {
				room = cli.FormatSize(l.Room)
			}
			rows = append(rows, []string{n.Node, l.Level, room, cli.FirstNonEmpty(l.Problem, n.Problem, "ok")})
		}
	}
	return rows
}

func newCacheClearCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "clear [NAME]",
		Short: "Clear the cached results of one upstream or all upstreams",
		Long: `Clear the cached results of one upstream or all upstreams, on every node and in every level.
Cache rules are not changed. Values in Redis are no longer served, and expire with their TTL.`,
		Example: `  mcpraft cache clear crm
  mcpraft cache clear`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			r, of := &adminapi.ClearCacheRequest{}, "all upstreams"
			if len(args) == 1 {
				if err := record.ValidAlias(args[0]); err != nil { // an empty name would mean all
					return err
				}
				r.Upstream, of = args[0], args[0]
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				cleared, _, err := c.ClearCache(ctx, r)
				if err != nil {
					return err
				}
				return a.Show(cleared, func(p *cli.Page) {
					p.Line("cleared the cache of %s", of)
					if len(cleared.Unconfirmed) > 0 {
						p.Line("not confirmed by %s: an unavailable node clears its cache when it reconnects", strings.Join(cleared.Unconfirmed, ", "))
					}
				})
			})
		},
	}
}

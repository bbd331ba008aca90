package upstreams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// cacheFlags are the flags of upstreams cache.
type cacheFlags struct {
	tools, resources []string
	lists, remove    bool
	ttl              time.Duration
	write            string
	rule             adminapi.CacheRule
}

// termFlags are the flags that set the options of a cache rule.
var termFlags = []string{"ttl", "max-size", "public", "ignore-events", "ignore-writes", "write", "allow-mutating"}

func newUpstreamsCacheCommand(a *cli.App) *cobra.Command {
	var given cacheFlags
	cmd := &cobra.Command{
		Use:   "cache NAME",
		Short: "Show or change the response cache rules of an MCP server",
		Long: `Set which results of an MCP server are cached, and for how long. Without flags, show its rules.
A new rule replaces the rule for the same name. If several rules match, the most specific
applies.

A tool's results are cached only if a rule matches the tool and the server marks it as
read-only. Lists and resources need no rule if the server declares a TTL for them. A cached
result is served only to the caller that fetched it, unless it is public. It is invalidated
early when the server reports a change, or when any of the server's tools that is not read-only
is called.`,
		Example: `  mcpraft upstreams cache crm --tool 'search_*' --ttl 5m
  mcpraft upstreams cache docs --resource 'file:///manuals/*' --lists --ttl 1h --public
  mcpraft upstreams cache crm --tool 'search_*' --remove
  mcpraft upstreams cache crm`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			named, err := given.rules(cmd)
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				rules, err := changeCacheRules(ctx, c, args[0], named, given.remove)
				if err != nil {
					return err
				}
				if len(rules) == 0 && cli.ClientUpstreams(ctx, c, args[0]) != nil {
					return a.Show(rules, func(p *cli.Page) { p.Line("upstream %s runs in its clients, so nothing is cached", args[0]) })
				}
				if !given.remove {
					warnOfToolRules(ctx, a, c, args[0], named)
				}
				return a.Show(rules, func(p *cli.Page) { drawCacheRules(p, args[0], rules) })
			})
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&given.tools, "tool", nil, "`NAME` of a tool on the server, without the server prefix; a wildcard (*) matches any text; repeatable")
	f.StringArrayVar(&given.resources, "resource", nil, "`URI` of a resource on the server, which can end in a wildcard")
	f.BoolVar(&given.lists, "lists", false, "cache the server's lists for clients of /servers/NAME/mcp")
	cli.DurationVar(f, &given.ttl, "ttl", 0, "cache results for this `DURATION`, at most 24h")
	f.Uint32Var(&given.rule.MaxSize, "max-size", 0, "maximum `NUMBER` of results per node for this rule; 0: limited only by the cache size")
	f.BoolVar(&given.rule.Public, "public", false, "share cached results among all authorized callers, unless the server sees each user's account or identity")
	f.BoolVar(&given.rule.IgnoreEvents, "ignore-events", false, "do not invalidate results when the server reports a change")
	f.BoolVar(&given.rule.IgnoreWrites, "ignore-writes", false, "do not invalidate results when a tool that writes is called")
	f.StringVar(&given.write, "write", "back", "`WHEN` to write a result to disk and Redis: through (before responding) or back (after responding)")
	f.BoolVar(&given.rule.EvenIfItWrites, "allow-mutating", false, "also cache tools that the server does not mark as read-only")
	f.BoolVar(&given.remove, "remove", false, "remove the rules for the specified tools, resources or lists")
	return cmd
}

// rules returns the rules that the flags describe, or nil if the command only shows the rules.
func (g *cacheFlags) rules(cmd *cobra.Command) (rules []adminapi.CacheRule, err error) {
	g.rule.TTL, g.rule.WriteThrough = adminapi.DurationOf(g.ttl), g.write == "through"
	add := func(what string, names ...string) {
		for _, name := range names {
			r := g.rule
			r.What, r.Name, r.EvenIfItWrites = what, name, r.EvenIfItWrites && what == record.CacheTool
			rules = append(rules, r)
		}
	}
	add(record.CacheTool, g.tools...)
	add(record.CacheResource, g.resources...)
	if g.lists {
		add(record.CacheLists, "")
	}
	term := slices.IndexFunc(termFlags, cmd.Flags().Changed)
	switch {
	case len(rules) == 0 && (g.remove || term >= 0):
		return nil, errors.New("specify what the rule applies to with --tool, --resource or --lists")
	case g.remove && term >= 0:
		return nil, fmt.Errorf("--remove cannot be used with --%s", termFlags[term])
	case len(rules) == 0 || g.remove:
		return rules, nil
	case !cmd.Flags().Changed("ttl"):
		return nil, errors.New("--ttl is required, for example --ttl 5m")
	case g.ttl < time.Millisecond || g.ttl > record.MaxCacheTTL:
		return nil, errors.New("invalid --ttl: must be between 1ms and 24h; to stop caching, use --remove")
	case g.write != "back" && g.write != "through":
		return nil, fmt.Errorf("invalid --write %q: must be through or back", g.write)
	default:
		return rules, nil
	}
}

// changeCacheRules sets or removes an upstream's cache rules without changing its other fields. It
// returns the resulting rules.
func changeCacheRules(ctx context.Context, c *adminapi.Client, alias string, named []adminapi.CacheRule, remove bool) (rules []adminapi.CacheRule, err error) {
	err = cli.RetryConflicts(0, func() error {
		u, _, err := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
		if err != nil {
			return err
		}
		rules, err = editedCacheRules(&u, named, remove)
		if err != nil || slices.Equal(rules, u.Cache) {
			return err
		}
		_, _, err = patchUpstream(ctx, c, alias, cli.FieldPatch{"cache": rules}, u.Revision)
		return err
	})
	return rules, err
}

// editedCacheRules returns the rules of u with or without the named rules.
func editedCacheRules(u *adminapi.Upstream, named []adminapi.CacheRule, remove bool) ([]adminapi.CacheRule, error) {
	rules := append([]adminapi.CacheRule{}, u.Cache...)
	for _, r := range named {
		i := slices.IndexFunc(rules, func(o adminapi.CacheRule) bool { return o.What == r.What && o.Name == r.Name })
		switch {
		case remove && i < 0:
			return nil, fault.New(fault.NotFound, "upstream %s has no cache rule for %s", u.Alias, strings.TrimSpace(r.What+" "+r.Name)).
				WithHint("run the command without flags to list the rules, and use the name exactly as listed")
		case remove:
			rules = slices.Delete(rules, i, i+1)
		case i < 0:
			rules = append(rules, r)
		default:
			rules[i] = r
		}
	}
	return rules, nil
}

// warnOfToolRules warns about rules that match no current tool. They are still saved, because the
// tool may appear later.
func warnOfToolRules(ctx context.Context, a *cli.App, c *adminapi.Client, alias string, rules []adminapi.CacheRule) {
	unmatched := slices.DeleteFunc(slices.Clone(rules), func(r adminapi.CacheRule) bool { return r.What != record.CacheTool })
	r := &adminapi.ToolsRequest{Server: alias, Limit: adminapi.MaxListLimit}
	for len(unmatched) > 0 {
		tools, _, err := c.Tools(ctx, r)
		if err != nil {
			return // the rule is saved; the caller may lack permission to list tools
		}
		for _, t := range tools.Items {
			unmatched = slices.DeleteFunc(unmatched, func(r adminapi.CacheRule) bool { return new(r.Record()).Fit(record.CacheTool, t.Own) > 0 })
		}
		if r.After = tools.Next; r.After == "" {
			break
		}
	}
	for _, r := range unmatched {
		a.Note("%s currently lists no tool %s; the rule applies once it does. Rules use the server's own tool names, or listed names with *__ in place of %s__", alias, r.Name, alias)
	}
}

func drawCacheRules(p *cli.Page, alias string, rules []adminapi.CacheRule) {
	if len(rules) == 0 {
		p.Line("upstream %s has no cache rules: only lists and resources that it declares cacheable are cached", alias)
		return
	}
	either := func(is bool, yes, no string) string {
		if is {
			return yes
		}
		return no
	}
	var rows [][]string
	for _, r := range rules {
		until := "time" + either(r.IgnoreEvents, "", ", events") + either(r.IgnoreWrites, "", ", writes")
		rows = append(rows, []string{
			r.What, cli.FirstNonEmpty(r.Name, "-") + either(r.EvenIfItWrites, " (even if it writes)", ""), r.TTL.String(),
			either(r.MaxSize > 0, strconv.FormatUint(uint64(r.MaxSize), 10), "-"),
			either(r.Public, "everyone", "each caller"), until, either(r.WriteThrough, "through", "back"),
		})
	}
	p.Table([]string{"KIND", "NAME", "TTL", "MAX SIZE", "SCOPE", "INVALIDATED BY", "WRITE MODE"}, rows)
}

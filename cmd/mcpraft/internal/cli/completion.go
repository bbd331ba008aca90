package cli

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// completionTimeout limits cluster requests made for shell completion.
const completionTimeout = 500 * time.Millisecond

// Complete returns the names from list as shell completions. It returns no names if the cluster
// does not respond in time.
func (a *App) Complete(cmd *cobra.Command, list func(context.Context, *adminapi.Client) ([]string, error)) ([]string, cobra.ShellCompDirective) {
	var names []string
	a.Flags.Timeout = completionTimeout
	err := a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) (err error) {
		names, err = list(ctx, c)
		return err
	})
	if err != nil {
		names = nil
	}
	// The shell prints names unescaped, so drop unsafe ones.
	names = slices.DeleteFunc(names, func(name string) bool { return safetext.EscapeExcept(name, "\t") != name })
	return names, cobra.ShellCompDirectiveNoFileComp
}

// Completer returns a completion function that calls f with a.
func (a *App) Completer(f func(*App, *cobra.Command, []string, string) ([]string, cobra.ShellCompDirective)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		return f(a, cmd, args, typed)
	}
}

// ForFlag adapts an argument completion function for a flag value by hiding the positional
// arguments.
func ForFlag(complete cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return complete(cmd, nil, typed)
	}
}

// CompleteBackends completes session backend names.
var CompleteBackends = cobra.FixedCompletions(Map(record.Backends(), record.Backend.String), cobra.ShellCompDirectiveNoFileComp)

// CompleteServers completes the names of upstreams and virtual servers.
func (a *App) CompleteServers(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	upstreams, directive := a.CompleteUpstreams(cmd, args, typed)
	virtuals, _ := a.CompleteVirtuals(cmd, args, typed)
	return append(upstreams, virtuals...), directive
}

// CompleteUpstreams completes upstream names.
func (a *App) CompleteUpstreams(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	return UpstreamNames.Completer(a)(cmd, args, typed)
}

// CompleteVirtuals completes virtual server names.
func (a *App) CompleteVirtuals(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	return VirtualNames.Completer(a)(cmd, args, typed)
}

// UpstreamNames lists and names upstreams, which several command packages complete.
var UpstreamNames = Kind[adminapi.Upstream]{
	List: func(ctx context.Context, c *adminapi.Client, q ListQuery) (adminapi.Page[adminapi.Upstream], adminapi.Info, error) {
		return c.Upstreams(ctx, &adminapi.UpstreamsRequest{ReadOptions: q.ReadOptions, After: q.After, Limit: q.Limit, States: true})
	},
	Name: func(u adminapi.Upstream) string { return u.Alias },
}

// VirtualNames lists and names virtual servers, which several command packages complete.
var VirtualNames = Kind[adminapi.Virtual]{
	List: func(ctx context.Context, c *adminapi.Client, q ListQuery) (adminapi.Page[adminapi.Virtual], adminapi.Info, error) {
		return c.Virtuals(ctx, &adminapi.VirtualsRequest{ReadOptions: q.ReadOptions, After: q.After, Limit: q.Limit})
	},
	Name: func(v adminapi.Virtual) string { return v.Name },
}

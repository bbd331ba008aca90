package mcp

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/workspace"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// checkLoads returns an error if the client would not load the entry. It only warns if that is unknown,
// or with --print.
func (c *connection) checkLoads(file *cli.ClientFile, entry clientfile.Entry) error {
	err := workspace.File{Client: c.client, Path: c.unresolvedPath, ClientFile: file}.CheckLoads(workspace.System(c.app), clientfile.Named{Name: c.flags.name, Entry: entry})
	if err != nil && strings.Contains(err.Details[workspace.DetailRule], contextPlaceholder) {
		err = err.WithHint("with the bootstrap token, each entry gets a context with a new name, which no rule can name in advance; omit --stdio and pass --url, or use a context with another token")
	}
	if err != nil && err.Kind == fault.Precondition && !c.flags.print {
		return err
	} else if err != nil {
		c.app.Note("warning: %s; %s", err.Message, err.Hint)
	}
	return nil
}

// warnOfRules names the client's tool rules that miss a tool in the entry want. It cannot tell which of the
// client's servers the cluster also has, now or later, so it considers all of them.
func (c *connection) warnOfRules(ctx context.Context, g *mcpconn.Gateway, want clientfile.Entry) {
	system, entry := workspace.System(c.app), c.flags.name
	file := workspace.Open(c.unresolvedPath, nil, system.Home, system.Getenv)
	rules := workspace.ReadRules(c.client.Name, system, file.Folder, c.unresolvedPath)
	if len(rules) == 0 {
		return
	}
	page, _, _ := g.Admin.Upstreams(ctx, &adminapi.UpstreamsRequest{Limit: adminapi.MaxListLimit}) // without permission, the client's entries remain
	hidden, _ := mcpconn.ListTools(ctx, g.Admin, nil, new(true))                                   // without permission, no tool counts as hidden
	aliases := make(map[string]string)                                                             // by the client's name of a server
	for _, u := range page.Items {
		aliases[u.Alias] = u.Alias
	}
	renames := endpointOf(want).Find // the client then sees only the tools that search and call
	for _, f := range workspace.Scan(system, map[string][]string{c.client.Name: {c.unresolvedPath}}) {
		for _, e := range f.Entries {
			switch at := slices.IndexFunc(page.Items, func(u adminapi.Upstream) bool { return u.URL != "" && u.URL == e.URL }); {
			case f.Client.Name != c.client.Name:
			case e.Name == entry:
				renames = renames || !c.owns(e.Entry) || endpointOf(e.Entry) != endpointOf(want)
			case at >= 0:
				aliases[e.Name] = page.Items[at].Alias
			case cli.WrappedCommand(e.Entry) == nil || aliases[e.Name] == "":
				aliases[e.Name] = cli.FirstNonEmpty(endpointOf(e.Entry).Server, workspace.AliasOf(e.Name))
			}
		}
	}
	delete(aliases, entry)
	for _, server := range slices.Sorted(maps.Keys(aliases)) {
		missed := rules.For(server, "")
		if endpointOf(want) == (cli.Endpoint{}) {
			missed = rules.Missed(server, aliases[server], entry)
		}
		for _, rule := range missed {
			if slices.ContainsFunc(rule.Tools(server), func(tool string) bool {
				return !slices.ContainsFunc(hidden, func(t adminapi.Tool) bool {
					return t.Hidden != nil && t.Name == mcpconn.WireName(aliases[server], tool)
				})
			}) {
				c.app.Note("warning: %s", rule.Advice(server, aliases[server]))
			}
		}
	}
	for _, rule := range rules.For(entry, "") {
		if renames {
			c.app.Note("warning: %s may not apply to the tools of the new entry; check the rule, or use mcpraft tools hide", rule)
		}
	}
}

// endpointOf returns the endpoint of an entry that leads to a cluster, and the zero value for other entries.
func endpointOf(e clientfile.Entry) (at cli.Endpoint) {
	if e.URL == "" && cli.IsOwnEntry(e) {
		flags := e.Args[:len(e.Args)-len(cli.WrappedCommand(e))]
		return cli.Endpoint{Server: workspace.FlagValue(flags, "--server"), Find: workspace.FlagValue(flags, "--tools") == cli.ToolsFind}
	}
	if before, rest, found := strings.Cut(e.URL, cli.AggregatePath+exchange.SelectionInfix); found && !strings.Contains(before, "/servers/") {
		return cli.Endpoint{Find: strings.HasSuffix(rest, "/find")} // a selection renames no tool
	}
	if _, rest, found := strings.Cut(e.URL, "/servers/"); found {
		at.Server, _, _ = strings.Cut(rest, "/")
	}
	at.Find = strings.HasSuffix(e.URL, cli.Endpoint{Server: at.Server, Find: true}.Path())
	return at
}

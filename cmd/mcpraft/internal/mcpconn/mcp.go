package mcpconn

import (
	"bufio"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/router"
)

// maxAtOnce limits how many upstreams a command queries concurrently.
const maxAtOnce = 8

// WireName returns the CLI name of an item on an upstream or virtual server: SERVER__NAME. The
// aggregate endpoint uses the same name, unless it is too long or has characters that models
// reject.
func WireName(alias, name string) string { return alias + "__" + name }

// splitWireName splits a SERVER__NAME. group names the command group for the error hint.
func splitWireName(group, s string) (alias, name string, err error) {
	alias, name, ok := strings.Cut(s, "__")
	if !ok || alias == "" || name == "" {
		return "", "", fault.New(fault.Invalid, "invalid name %q: must have the form SERVER__NAME", s).WithHint("to list the names, run: mcpraft %s ls", group)
	}
	return alias, name, nil
}

// A Match is a tool or prompt and the session in which it is available.
type Match struct {
	*mcpclient.Client
	alias string // server of the session; "" for all upstreams
	Name  string // name within the session
	Item  []byte // list entry; nil if it was not looked up
}

// WithNamed runs f in a session where the named tool or prompt is available. It uses the aggregate
// endpoint if the name is listed there. Otherwise it uses the server's endpoint and the unprefixed
// name, because the server gives the best error for a bad name.
func (g *Gateway) WithNamed(ctx context.Context, c mcpclient.Config, method, member, name string, f func(context.Context, Match) error) error {
	listed := false
	err := g.needing(selectionOf(method, name)).WithSession(ctx, "", c, func(ctx context.Context, client *mcpclient.Client) error {
		item, err := FindItem(ctx, client, method, member, name)
		if item == nil {
			return err
		}
		listed = true
		return f(ctx, Match{client, "", name, item})
	})
	if listed || err != nil {
		return err
	}
	alias, own, err := splitWireName(member, name)
	if err != nil {
		return err
	}
	return g.WithSession(ctx, alias, c, func(ctx context.Context, client *mcpclient.Client) error {
		return f(ctx, Match{client, alias, own, nil})
	})
}

// plainTool matches a name that a URL and a selection can contain as it is.
var plainTool = regexp.MustCompile(`^[\w.-]+$`)

// selectionOf returns the smallest selection whose list has the named item, or "" if name has no server. A selection
// cannot name a prompt.
func selectionOf(method, name string) exchange.Selection {
	alias, _, _ := strings.Cut(name, "__")
	switch tool := exchange.Selection(name); {
	case record.ValidAlias(alias) != nil:
		return ""
	case method == mcp.ToolsList && plainTool.MatchString(name) && tool.Check() == nil:
		return tool
	}
	return exchange.Selection(alias)
}

// needing returns a gateway whose aggregate endpoint can omit everything outside a selection.
func (g *Gateway) needing(s exchange.Selection) *Gateway {
	narrow := *g
	narrow.needed = s
	return &narrow
}

// FindItem returns the list item with the given name, or nil.
func FindItem(ctx context.Context, c *mcpclient.Client, method, member, name string) (item []byte, err error) {
	err = c.List(ctx, method, member, func(listed []byte) error {
		if cli.JSONString(listed, "name") == name {
			item = slices.Clone(listed)
		}
		return nil
	})
	return item, err
}

// upstreams returns the upstreams named in args, or all enabled upstreams if args is empty. In that
// case, it omits and reports the upstreams that run in their clients, unless seen is set and the node has
// seen their tools.
func (g *Gateway) upstreams(ctx context.Context, args []string, seen bool) (list []adminapi.Upstream, err error) {
	for _, alias := range args {
		u, _, err := g.Admin.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
		if err != nil {
			return nil, err
		}
		list = append(list, u)
	}
	var omitted []string
	r := &adminapi.UpstreamsRequest{Limit: adminapi.MaxListLimit}
	for len(args) == 0 {
		page, _, err := g.Admin.Upstreams(ctx, r)
		if err != nil {
			return nil, err
		}
		for _, u := range page.Items {
			if !u.Disabled && u.Transport == record.TransportClient && (!seen || u.LastSeen == nil) {
				omitted = append(omitted, u.Alias)
			} else if !u.Disabled {
				list = append(list, u)
			}
		}
		if r.After = page.Next; r.After == "" {
			break
		}
	}
	g.App.NoteOmitted(omitted)
	return list, nil
}

// aliases returns args, or the aliases of all enabled upstreams if args is empty.
func (g *Gateway) aliases(ctx context.Context, args []string) ([]string, error) {
	if len(args) > 0 {
		return args, nil
	}
	list, err := g.upstreams(ctx, nil, false)
	if fault.Of(err) == fault.Forbidden { // an MCP-only token must use the aggregate endpoint
		return []string{""}, nil
	}
	return cli.Map(list, func(u adminapi.Upstream) string { return u.Alias }), err
}

// ShowNamed lists named items as the aggregate endpoint shows them, for the server in args or for
// all servers. view converts each item; columns and row define the table. Upstreams with stale or
// missing listings are reported and set the exit code.
func ShowNamed[T any](ctx context.Context, g *Gateway, args []string, method, member string, view func(item []byte) T, columns []string, row func(T) []string) error {
	upstreams, err := g.upstreams(ctx, args, method == mcp.ToolsList)
	alone := "" // server whose endpoint is queried directly, if any
	switch kind := fault.Of(err); {
	case err == nil:
	case len(args) > 0 && (kind == fault.NotFound || kind == fault.Forbidden): // a virtual server, or an MCP-only token
		alone = args[0]
	case kind != fault.Forbidden: // an MCP-only token can list items but not see upstream status
		return err
	}
	has := make(map[string]bool) // keyed by wanted alias; true once an item was listed
	for _, u := range upstreams {
		has[u.Alias] = false
	}
	var needed exchange.Selection
	if len(args) == 1 && alone == "" {
		needed = exchange.Selection(args[0])
	}
	list := []T{} // non-nil, to encode as []
	said := ""    // the endpoint's instructions
	err = g.Within(ctx, alone, func(ctx context.Context) error {
		c, server, err := g.needing(needed).Open(ctx, alone, mcpclient.Config{})
		if err != nil {
			return err
		}
		defer c.Close(ctx)
		said = cli.JSONString(server.Result, "instructions")
		return c.List(ctx, method, member, func(item []byte) error {
			if alone != "" {
				list = append(list, view(mcp.WithField(item, mcp.Quote(WireName(alone, cli.JSONString(item, "name"))), "name")))
				return nil
			}
			alias, _, _ := strings.Cut(cli.JSONString(item, "name"), "__") // aliases cannot contain underscores
			if _, wanted := has[alias]; wanted || upstreams == nil {
				list, has[alias] = append(list, view(item)), true
			}
			return nil
		})
	})
	if err != nil && fault.Of(err) != fault.Unsupported {
		return err
	}
	var seen []string
	for _, u := range upstreams {
		if u.LastSeen == nil || u.Disabled || method != mcp.ToolsList {
			continue
		}
		tools, err := ListTools(ctx, g.Admin, []string{u.Alias}, new(false))
		if err != nil {
			return err
		}
		for _, t := range tools {
			item, _ := mcp.Marshal(t) // plain data always encodes
			list = append(list, view(item))
		}
		seen, has[u.Alias] = append(seen, u.Alias), true
	}
	g.App.NoteLastSeen(seen)
	if err := g.App.Show(list, func(p *cli.Page) {
		var rows [][]string
		for _, v := range list {
			rows = append(rows, row(v))
		}
		p.Table(columns, rows)
	}); err != nil {
		return err
	}
	if len(list) == 0 && strings.HasPrefix(said, router.NoAccess) {
		g.App.Note("%s", cli.EscapeLines(said))
	}
	failed := false
	for _, u := range upstreams {
		problem := listProblem(u)
		if problem == "" || u.Catalogue == nil && has[u.Alias] {
			continue
		}
		failed = true
		g.App.Note("%s: %s", u.Alias, problem)
	}
	return DegradedIf(failed)
}

// listProblem returns why an upstream's listing is stale or missing, or "".
func listProblem(u adminapi.Upstream) string {
	switch {
	case u.Disabled:
		return "the upstream is disabled, so its catalog is not shown"
	case u.Transport == record.TransportClient:
		return "it runs in its clients, so only they can list its items"
	case u.Catalogue == nil:
		return "its catalog has not been fetched yet"
	case u.Catalogue.Error != "":
		return u.Catalogue.Error
	}
	return ""
}

// A Listing is a list method and the result member that holds its items.
type Listing struct{ Method, Member string }

// ShowLists calls the list methods on the upstreams in args, or on all upstreams, and prints the
// items in upstream order. view converts each item; columns and row define the table. If some
// upstreams fail, it prints the rest and sets the exit code.
func ShowLists[T any](ctx context.Context, g *Gateway, args []string, lists []Listing, view func(alias string, item []byte) T, columns []string, row func(T) []string) error {
	aliases, err := g.aliases(ctx, args)
	if err != nil {
		return err
	}
	items, failed, err := g.gather(ctx, aliases, lists)
	if err != nil {
		return err
	}
	list := []T{} // non-nil, to encode as []
	for i, alias := range aliases {
		for _, item := range items[i] {
			list = append(list, view(alias, item))
		}
	}
	if err := g.App.Show(list, func(p *cli.Page) {
		var rows [][]string
		for _, v := range list {
			rows = append(rows, row(v))
		}
		p.Table(columns, rows)
	}); err != nil {
		return err
	}
	return DegradedIf(failed)
}

// gather fetches the lists from the upstreams concurrently and returns the items in the order of
// aliases. Only the first list must be supported. With a single alias, a failure is returned. With
// several, failures are reported and the other results are returned.
func (g *Gateway) gather(ctx context.Context, aliases []string, lists []Listing) (items [][][]byte, failed bool, err error) {
	items = make([][][]byte, len(aliases))
	errs := make([]error, len(aliases))
	var group errgroup.Group
	group.SetLimit(maxAtOnce)
	for i, alias := range aliases {
		group.Go(func() error {
			errs[i] = g.WithSession(ctx, alias, mcpclient.Config{}, func(ctx context.Context, c *mcpclient.Client) error {
				for n, l := range lists {
					err := c.List(ctx, l.Method, l.Member, func(item []byte) error {
						items[i] = append(items[i], slices.Clone(item))
						return nil
					})
					if err != nil && (n == 0 || fault.Of(err) != fault.Unsupported) {
						return err
					}
				}
				return nil
			})
			return nil
		})
	}
	_ = group.Wait() // errors are in errs
	for i, err := range errs {
		switch {
		case err == nil || len(aliases) > 1 && fault.Of(err) == fault.Unsupported: // an upstream without this list is fine
		case len(aliases) == 1:
			return nil, false, err
		default:
			failed = true
			g.App.Note("%s: %s", aliases[i], fault.As(err).Message)
		}
	}
	return items, failed, nil
}

// DegradedIf returns ExitDegraded if the items of some upstreams are missing.
func DegradedIf(failed bool) error {
	if failed {
		return cli.ExitDegraded
	}
	return nil
}

// FirstLine returns the first line of s, truncated to fit a table.
func FirstLine(s string) string {
	s, _, _ = strings.Cut(strings.TrimSpace(s), "\n")
	const limit = 80
	if runes := []rune(s); len(runes) > limit {
		return string(runes[:limit-1]) + "…"
	}
	return s
}

// PlainJSON is a raw JSON value that can be passed to show.
type PlainJSON []byte

func (p PlainJSON) MarshalJSON() ([]byte, error) {
	if len(p) == 0 {
		return []byte("null"), nil
	}
	return p, nil
}

// ClientConfig returns a client configuration that prints server notifications to standard error.
// At a terminal, it also prompts the user for elicitations.
func ClientConfig(a *cli.App) mcpclient.Config {
	c := mcpclient.Config{Notify: func(method string, params []byte) { printNotification(a, method, params) }}
	if cli.IsTerminal(a.Stdin) && cli.IsTerminal(a.Stderr) {
		input := bufio.NewReader(a.Stdin)
		c.Answer = func(_ context.Context, method string, params []byte) ([]byte, error) {
			return promptForm(a, input, method, params)
		}
	}
	return c
}

func printNotification(a *cli.App, method string, params []byte) {
	switch method {
	case mcp.Progress:
		if mcp.Meta(params, mcp.MetaApproval) != nil { // the number of a held call means nothing
			a.Note("%s", cli.JSONString(params, "message"))
			return
		}
		line := string(mcp.Field(params, "progress"))
		if total := string(mcp.Field(params, "total")); total != "" {
			line += "/" + total
		}
		a.Note("progress %s %s", line, cli.JSONString(params, "message"))
	case mcp.LogMessage:
		data := mcp.Field(params, "data")
		said, ok := mcp.Text(data)
		if !ok {
			said = string(data)
		}
		a.Note("%s %s", cli.JSONString(params, "level"), said)
	}
}

// Elapsed formats the time since begun for the line after a result.
func Elapsed(begun time.Time) string { return time.Since(begun).Round(time.Millisecond).String() }

package upstreams

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// An upstreamProbe is the result of upstreams test.
type upstreamProbe struct {
	Alias        string   `json:"alias"`
	Server       string   `json:"server"`   // self-reported name and version
	Protocol     string   `json:"protocol"` // between nodes and the server; "" if not known yet
	Capabilities []string `json:"capabilities"`
	Tools        []string `json:"tools"`
	OpenMS       float64  `json:"open_ms"` // to open a session
	ListMS       float64  `json:"list_ms"` // to list the tools

	Incompatible []adminapi.IncompatibleTool `json:"incompatible,omitempty"`

	upstream adminapi.Upstream
}

func newUpstreamsTestCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "test NAME",
		Short: "Open a session with an MCP server and list its tools",
		Long: `Open a session with an MCP server through the gateway, as a client does, list its
tools, and end the session. This confirms that the node handling the request can reach
the server with the right credential. Unless you set --timeout, the test waits up to a
minute, or longer while a stdio server is being installed.`,
		Example:           `  mcpraft upstreams test search`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.CompleteUpstreams,
		RunE: func(cmd *cobra.Command, args []string) error {
			return mcpconn.WithGateway(a, cmd, func(ctx context.Context, g *mcpconn.Gateway) error {
				start := g.Limit
				if !cmd.Flags().Changed("timeout") {
					g.Limit, start = mcpconn.ProbeTimeout, tryAtTerminal
				}
				awaitStart(ctx, a, g.Admin, args[0], start)
				if err := checkConnected(ctx, g.Admin, args[0]); err != nil {
					return err
				}
				var probe upstreamProbe
				err := g.Within(ctx, args[0], func(ctx context.Context) (err error) {
					probe, err = probeUpstream(ctx, g, args[0])
					return err
				})
				if err != nil {
					return cli.WithVirtualHint(ctx, g.Admin, args[0], withRedirectTarget(ctx, g.Admin, args[0], err))
				}
				if err := reachREST(ctx, a, g.Admin, probe.upstream); err != nil {
					return err
				}
				if u, _, err := g.Admin.Upstream(ctx, &adminapi.UpstreamRequest{Alias: args[0]}); err == nil && isolationNote(u) != "" {
					defer a.Note("the process is %s", isolationNote(u))
				}
				if c := probe.upstream.Catalogue; c != nil && c.Listed != 0 && int(c.Tools) != len(probe.Tools) {
					defer a.Note("the catalog has %s: the server's list has changed, or depends on the user or your roles; to compare, run: mcpraft tools ls %s", cli.Plural(int(c.Tools), "tool"), args[0])
				}
				return a.Show(probe, func(p *cli.Page) {
					tools := strconv.Itoa(len(probe.Tools))
					if len(probe.Tools) > 0 {
						tools += ": " + strings.Join(probe.Tools, ", ")
					}
					p.Fields(
						[2]string{"upstream", probe.Alias},
						[2]string{"server", cli.FirstNonEmpty(probe.Server, "-")},
						[2]string{"protocol", cli.FirstNonEmpty(probe.Protocol, "-")},
						[2]string{"capabilities", cli.FirstNonEmpty(strings.Join(probe.Capabilities, ", "), "none")},
						[2]string{"tools", tools},
						[2]string{"opened in", ms(probe.OpenMS)},
						[2]string{"listed in", ms(probe.ListMS)},
					)
					showWarnings(p, probe.upstream)
				})
			})
		},
	}
}

// checkConnected returns an error if the caller lacks the account that an upstream needs. The
// gateway would then respond from its catalog, and the test would prove nothing. It also rejects an
// upstream that runs in its clients.
func checkConnected(ctx context.Context, c *adminapi.Client, alias string) error {
	u, _, err := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
	if u.Transport == record.TransportClient {
		return fault.New(fault.Conflict, "cannot test upstream %s: it runs in its clients", alias).
			WithHint("use the server in a client, then run: mcpraft calls ls --on server/%s", alias)
	}
	if err != nil || u.Login == nil {
		return nil //nolint:nilerr // the test reports it
	}
	if u.Login.Mode == adminapi.LoginExchange {
		_, _, err := c.BeginLogin(ctx, &adminapi.BeginLoginRequest{Alias: alias}) // only checks the caller's sign-in
		return err
	}
	connected := u.Login.Connected
	if u.Login.Mode != adminapi.LoginShared {
		me, _, err := c.WhoAmI(ctx, new(adminapi.WhoAmIRequest))
		if err != nil {
			return err
		}
		page, _, err := c.Connections(ctx, &adminapi.ConnectionsRequest{Consistency: adminapi.Linearizable, Upstream: alias, User: me.Subject})
		if err != nil {
			return err
		}
		connected = len(page.Items) > 0 && page.Items[0].State != adminapi.ConnectionNeedsLogin
	}
	if connected {
		return nil
	}
	return fault.New(fault.Precondition, "cannot test %s: it needs a connected account", alias).WithHint("run: mcpraft upstreams login %s", alias)
}

// catalogWait is how long to wait for a responsive upstream to appear in the catalog.
const catalogWait = time.Second

func ms(n float64) string { return strconv.FormatFloat(n, 'f', 1, 64) + " ms" }

func since(begun time.Time) float64 { return float64(time.Since(begun).Microseconds()) / 1000 }

func probeUpstream(ctx context.Context, g *mcpconn.Gateway, alias string) (upstreamProbe, error) {
	probe := upstreamProbe{Alias: alias, Capabilities: []string{}, Tools: []string{}}
	begun := time.Now()
	client, server, err := g.Open(ctx, alias, mcpclient.Config{Capabilities: upstream.CatalogCapabilities}) // some servers list tools by capability
	if err != nil {
		return probe, err
	}
	defer client.Close(ctx)
	probe.OpenMS = since(begun)
	probe.Server = strings.TrimSpace(cli.JSONString(server.Result, "serverInfo", "name") + " " + cli.JSONString(server.Result, "serverInfo", "version"))
	if capabilities, err := mcp.ParseObject(mcp.Field(server.Result, "capabilities")); err == nil {
		for name := range capabilities.All() {
			probe.Capabilities = append(probe.Capabilities, name)
		}
	}
	begun = time.Now()
	err = client.List(ctx, mcp.ToolsList, "tools", func(item []byte) error {
		probe.Tools = append(probe.Tools, cli.JSONString(item, "name"))
		return nil
	})
	// A server without tools may reject tools/list with any JSON-RPC error.
	kind, declared := fault.Of(err), slices.Contains(probe.Capabilities, "tools")
	if kind == fault.Unsupported || !declared && (kind == fault.Invalid || kind == fault.Internal) {
		err = nil
	}
	probe.ListMS = since(begun)
	if err == nil {
		probe.upstream, err = listedUpstream(ctx, g, alias)
	}
	if c := probe.upstream.Catalogue; c != nil {
		probe.Protocol, probe.Incompatible = c.Protocol, c.Incompatible
	}
	return probe, err
}

// listedUpstream returns an upstream with its listing. The CLI's session does not reveal the
// server's protocol version, because the gateway translates to the client's version.
func listedUpstream(ctx context.Context, g *mcpconn.Gateway, alias string) (adminapi.Upstream, error) {
	for begun := time.Now(); ; {
		u, _, err := g.Admin.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
		if err != nil {
			return u, err
		}
		if u.Catalogue != nil && u.Catalogue.Protocol != "" {
			return u, nil
		}
		if time.Since(begun) > catalogWait { // the upstream responds but is not in the catalog yet
			return u, nil
		}
		if wait.Sleep(ctx, tryEvery) != nil {
			return u, ctx.Err()
		}
	}
}

// withRedirectTarget adds the new address to err if the upstream redirects. MCP clients do not receive that
// address, so it takes a test through the admin API.
func withRedirectTarget(ctx context.Context, c *adminapi.Client, alias string, err error) error {
	e := fault.As(err)
	if e.Kind == fault.Timeout || e.RetryAfter > 0 || e.Details[mcp.DetailUpstreamStatus] != "" { // a redirect is none of these
		return err
	}
	u, _, unread := c.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
	if unread != nil {
		return err
	}
	r := &adminapi.TestUpstreamRequest{Alias: alias}
	r.UpstreamSpec, r.IfMatch = u.UpstreamSpec, u.Revision
	result, _, _ := c.TestUpstream(ctx, r)
	if result.Redirect == "" {
		return err
	}
	e.Message = result.Error // its details show that a node has responded
	return e.WithHint("if you trust the new address, run: mcpraft upstreams set %s --url %s", alias, shell.Quote(result.Redirect))
}

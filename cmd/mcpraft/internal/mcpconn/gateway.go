package mcpconn

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcpclient"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A Gateway gives commands access to a cluster's MCP endpoints.
type Gateway struct {
	App    *cli.App
	Target cli.Target
	Admin  *adminapi.Client
	Bases  []string      // base URLs of MCP ports
	Limit  time.Duration // timeout per session; 0 means none
	Find   bool          // use tool search instead of a tool list
	Only   exchange.Selection

	Public string // the cluster's public URL, if it is configured and the user named no MCP address

	needed exchange.Selection // like Only, but optional
}

// ProbeTimeout is the default timeout for probing an upstream. It exceeds the time that the gateway
// needs to diagnose a failure: 10 s to dial, 10 s to detect the era and 30 s for the handshake.
const ProbeTimeout = time.Minute

// diagnosisTimeout limits the admin request that looks up why an upstream timed out.
const diagnosisTimeout = 3 * time.Second

// WithGateway runs f with a gateway for the selected cluster. It uses the MCP addresses from
// MCPRAFT_MCP_ADDR or the context, or else those that the nodes advertise.
func WithGateway(a *cli.App, cmd *cobra.Command, f func(context.Context, *Gateway) error) error {
	defer cli.CatchSIGPIPE()()
	t, err := a.Target()
	if err != nil {
		return err
	}
	return a.WithClient(cmd, func(ctx context.Context, admin *adminapi.Client) error {
		g := &Gateway{App: a, Target: t, Admin: admin, Limit: a.Flags.Timeout}
		if err := g.FindBases(ctx); err != nil {
			return err
		}
		return f(ctx, g)
	})
}

// FindBases sets g.bases to the cluster's MCP addresses.
func (g *Gateway) FindBases(ctx context.Context) error {
	if len(g.Target.MCP) == 0 {
		return g.findPorts(ctx)
	}
	for _, addr := range g.Target.MCP {
		g.Bases = append(g.Bases, g.Target.URL(addr))
	}
	return nil
}

// findPorts queries the cluster for its MCP addresses and puts the responding node first.
func (g *Gateway) findPorts(ctx context.Context) error {
	status, _, err := g.Admin.Status(ctx, &adminapi.StatusRequest{Consistency: adminapi.Any})
	if fault.Of(err) == fault.Forbidden {
		return fault.New(fault.Forbidden, "cannot discover the MCP ports: the token has no access to the admin API").
			WithHint("set MCPRAFT_MCP_ADDR=URL, or pass --mcp URL to mcpraft login or mcpraft context add")
	}
	if err != nil {
		return err
	}
	if len(status.Members) == 0 && len(status.Checks) > 0 && !status.Ready { // the node is waiting for a cluster or a restore
		return fault.New(fault.Unavailable, "cannot discover the MCP ports: %s", adminapi.ClusterStatusOf(status, "", nil, 0).Problems[0])
	}
	members := slices.Clone(status.Members)
	slices.SortStableFunc(members, func(a, b adminapi.Member) int {
		return CompareBool(b.Node == status.Node, a.Node == status.Node)
	})
	for _, m := range members {
		if m.MCPAddr != "" && g.Target.Reaches(m.MCPAddr) {
			g.Bases = append(g.Bases, g.Target.URL(m.MCPAddr))
		}
	}
	g.Public = status.PublicURL
	if len(g.Bases) == 0 && g.Public != "" {
		g.Bases = []string{g.Public}
	}
	if len(g.Bases) == 0 {
		return fault.New(fault.NotFound, "no node advertises an MCP port that is reachable from this machine").
			WithHint("set MCPRAFT_MCP_ADDR to the host:port or URL of an MCP port")
	}
	return nil
}

// CompareBool compares two booleans for sorting.
func CompareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	default:
		return 1
	}
}

// Open starts a session with an upstream or virtual server, or with all upstreams if alias is "".
// The caller must close the client.
func (g *Gateway) Open(ctx context.Context, alias string, c mcpclient.Config) (*mcpclient.Client, mcpclient.Server, error) {
	if g.needed != "" && g.Only == "" {
		narrow := *g
		narrow.Only = g.needed
		client, server, err := narrow.Open(ctx, alias, c)
		if kind := fault.Of(err); kind != fault.NotFound && kind != fault.Forbidden { // a proxy can reject the path
			return client, server, err
		}
	}
	if err := g.Target.CheckMCPURLs(ctx, g.Target.MCP...); err != nil {
		return nil, mcpclient.Server{}, err
	}
	for _, base := range g.Bases {
		c.URLs = append(c.URLs, base+cli.Endpoint{Server: alias, Only: g.Only, Find: g.Find}.Path())
	}
	config, err := g.Target.MCPTLS()
	if err != nil {
		return nil, mcpclient.Server{}, err
	}
	c.CurrentToken, c.TLS, c.Name, c.Version = g.Target.CurrentToken, config, "mcpraft", cli.CurrentBuild().Version
	c.Dial = g.Target.Dial
	client := mcpclient.New(c)
	server, err := client.Open(ctx)
	if err != nil {
		client.Close(ctx)
		return nil, mcpclient.Server{}, err
	}
	return client, server, nil
}

// WithSession opens a session as open does and runs f in it, within g.limit.
func (g *Gateway) WithSession(ctx context.Context, alias string, c mcpclient.Config, f func(context.Context, *mcpclient.Client) error) error {
	return g.Within(ctx, alias, func(ctx context.Context) error {
		client, _, err := g.Open(ctx, alias, c)
		if err != nil {
			return err
		}
		defer client.Close(ctx)
		return f(ctx, client)
	})
}

// Within runs f with the timeout g.limit. alias names the server that f uses, or is "" for all
// upstreams.
func (g *Gateway) Within(ctx context.Context, alias string, f func(context.Context) error) error {
	if g.Limit == 0 {
		return f(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, g.Limit)
	defer cancel()
	err := f(ctx)
	switch {
	case !errors.Is(err, context.DeadlineExceeded):
		return err
	case alias == "":
		return fault.New(fault.Timeout, "no response within %v", g.Limit).WithHint("use --timeout to wait longer")
	}
	return g.timeoutError(ctx, alias)
}

// timeoutError returns the timeout error for a server, including the cause if the cluster knows it.
func (g *Gateway) timeoutError(ctx context.Context, alias string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), diagnosisTimeout)
	defer cancel()
	u, _, err := g.Admin.Upstream(ctx, &adminapi.UpstreamRequest{Alias: alias})
	if fault.Of(err) == fault.NotFound { // a virtual server
		return fault.New(fault.Timeout, "server %s: no response within %v", alias, g.Limit).WithHint("use --timeout to wait longer")
	}
	reason, _ := u.Down()
	return fault.New(fault.Timeout, "upstream %s: no response within %v%s", alias, g.Limit, cli.Prefixed(": ", cli.FirstNonEmpty(u.StartingNow(), reason))).
		WithHint("use --timeout to wait longer; to check its state, run: mcpraft upstreams show %s", alias)
}

// Endpoints returns the URLs of an endpoint on all currently known MCP ports.
func Endpoints(ctx context.Context, a *cli.App, t cli.Target, at cli.Endpoint) ([]string, error) {
	if err := t.CheckMCPURLs(ctx, t.MCP...); err != nil {
		return nil, err
	}
	admin, err := t.Client(a.Flags.Timeout, t.Addresses...)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	g := &Gateway{App: a, Target: t, Admin: admin}
	if err := g.FindBases(ctx); err != nil {
		return nil, t.Explain(err)
	}
	urls := make([]string, len(g.Bases))
	for i, base := range g.Bases {
		urls[i] = base + at.Path()
	}
	return urls, nil
}

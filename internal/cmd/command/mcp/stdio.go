package mcp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/internal/cmd/cli"
	"github.com/mcpraft/mcpraft/internal/cmd/mcpconn"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/bridge"
	"github.com/mcpraft/mcpraft/server/pipe"
)

// viaTimeout is the connection timeout for --via.
const viaTimeout = 10 * time.Second

func newStdioCommand(a *cli.App) *cobra.Command {
	var at cli.EndpointFlags
	var node string
	cmd := &cobra.Command{
		Use:   "stdio",
		Short: "Connect an MCP client to the cluster over standard input and output",
		Long: `Relay the messages of one MCP client between standard input and output and the
cluster, until the input ends. Use it for MCP clients that launch commands, and for
clients that accept only one address. mcpraft connect adds it to their
configuration.

If a node fails, the command fails over to another node. It resumes streams,
reopens a lost session and restores its subscriptions. It never retries a call that
may have run; the client receives an error stating that the outcome is unknown.

With --via, it uses a single TCP or WebSocket connection to one node instead. This
is faster, but does not fail over.

Logs are written to standard error.`,
		Example: `  mcpraft stdio
  mcpraft stdio --context prod --server search
  mcpraft stdio --via tcp://127.0.0.1:7443`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := at.Check(cmd); err != nil {
				return err
			}
			defer cli.CatchSIGPIPE()()
			t, err := a.Target()
			if err != nil {
				return err
			}
			config, err := t.MCPTLS()
			if err != nil {
				return err
			}
			e, o := cli.Endpoint{Server: at.Server, Find: at.Tools == cli.ToolsFind}, pipe.Options{Header: pipe.Bearer(t.Token), TLS: config}
			if node == "" {
				return bridge.Run(cmd.Context(), a.Stdin, a.Stdout, anyNode(a, t, e), o)
			}
			transport, err := transportTo(node)
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			if err := t.CheckMCPURLs(cmd.Context(), node); err != nil {
				return err
			}
			o.Endpoint = strings.TrimSuffix(node, "/") + e.Path()
			return bridge.Run(cmd.Context(), a.Stdin, a.Stdout, transport, o)
		},
	}
	at.Add(a, cmd, cli.ToolsAll)
	cmd.Flags().StringVar(&node, "via", "", "use one connection to the node at this `URL`: tcp://, tls://, ws:// or wss://, with host and port (default: HTTP, to any node)")
	return cmd
}

// anyNode returns a transport that reaches an endpoint through any available node.
func anyNode(a *cli.App, t cli.Target, at cli.Endpoint) pipe.Transport {
	log := slog.New(slog.NewTextHandler(a.Stderr, nil))
	var silent sync.Once // warn only once; clients display this log
	return bridge.HTTP{Logger: log, CurrentToken: t.CurrentToken, Find: func(ctx context.Context) ([]string, error) {
		urls, err := mcpconn.Endpoints(ctx, a, t, at)
		if err != nil {
			silent.Do(func() {
				log.Warn("no node is responding yet", "error", fault.As(err).Message, "hint", fault.As(err).Hint)
			})
		}
		return urls, err
	}}
}

// transportTo returns the transport for the --via URL.
func transportTo(node string) (pipe.Transport, error) {
	u, err := url.Parse(node)
	if err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" || strings.Trim(u.Path, "/") != "" && !strings.HasPrefix(u.Scheme, "ws") {
		return nil, errors.New("invalid --via: must be a scheme, host and port, such as tcp://127.0.0.1:7443, with an optional ingress path prefix for WebSocket; choose the endpoint with --server and --tools")
	}
	switch u.Scheme {
	case "tcp", "tls":
		return oneNode{pipe.TCP{}}, nil
	case "ws", "wss":
		return oneNode{pipe.WebSocket{}}, nil
	default:
		return nil, fmt.Errorf("invalid --via scheme %s://: use tcp://, tls://, ws:// or wss://, or omit --via for HTTP", u.Scheme)
	}
}

// oneNode wraps a transport to produce user-friendly connection errors.
type oneNode struct{ pipe.Transport }

func (n oneNode) Open(ctx context.Context, o pipe.Options) (*pipe.Pipe, error) {
	ctx, cancel := context.WithTimeout(ctx, viaTimeout)
	defer cancel()
	p, err := n.Transport.Open(ctx, o)
	if refusal, ok := errors.AsType[*pipe.Refusal](err); ok {
		refused := fault.New(fault.Forbidden, "%s rejected the connection: %v", o.Endpoint, refusal)
		if refusal.Answer == nil { // a node would have given a reason
			refused = refused.WithHint("specify a node's MCP port, with wss:// if it uses TLS; a path in --via is an ingress prefix, not the endpoint")
		}
		return nil, refused
	}
	if err != nil {
		return nil, fault.New(fault.Unreachable, "cannot connect to %s: %v", o.Endpoint, err).
			WithHint("use listen.tcp.addr (if configured) for TCP, or the node's MCP port for WebSocket")
	}
	return p, nil
}

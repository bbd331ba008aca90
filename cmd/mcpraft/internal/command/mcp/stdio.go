package mcp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/stdiobridge"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/pipe"
)

// viaTimeout is the connection timeout for --via.
const viaTimeout = 10 * time.Second

func newStdioCommand(a *cli.App) *cobra.Command {
	var at cli.EndpointFlags
	var node, configHome string
	var sandbox, stateless bool
	cmd := &cobra.Command{
		Use:   "stdio [-- COMMAND [ARG...]]",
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

With a COMMAND, it also runs that stdio server as its child, for the upstream that
--server names. The server has the directory, environment and lifetime that the client
would give it, and all of its messages pass through the node on this machine.
mcpraft setup writes such entries. If the service of that node is stopped when the
command starts, the command starts it.

Logs are written to standard error.`,
		Example: `  mcpraft stdio
  mcpraft stdio --context prod --server search
  mcpraft stdio --via tcp://127.0.0.1:7443`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() == 0 {
				return nil
			}
			return cobra.NoArgs(cmd, args)
		},
		RunE: func(cmd *cobra.Command, command []string) error {
			if err := at.Check(cmd); err != nil {
				return err
			}
			switch {
			case len(command) > 0 && (at.Server == "" || node != "" || at.Tools == cli.ToolsFind):
				return cli.UsageError(cmd, errors.New("a command requires --server, and cannot be used with --via or --tools find"))
			case sandbox && len(command) == 0:
				return cli.UsageError(cmd, errors.New("--sandbox requires a command after --"))
			case configHome != "" && !filepath.IsAbs(configHome):
				return cli.UsageError(cmd, errors.New("invalid --config-home: must be an absolute path"))
			}
			defer cli.CatchSIGPIPE()()
			a := a
			if configHome != "" {
				a = a.WithConfigHome(configHome)
			}
			t, err := a.Target()
			if fault.Of(err) == fault.NotFound && strings.HasPrefix(a.Flags.Context, cli.LaptopContext+"-") {
				return fault.As(err).WithHint("to repair the entry, run: mcpraft setup; to restore the original entry, add --undo")
			} else if err != nil {
				return err
			}
			e, o := cli.Endpoint{Server: at.Server, Only: at.Only, Find: at.Tools == cli.ToolsFind, Stateless: stateless}, pipe.Options{Header: pipe.Bearer(t.Token)}
			if node != "" || !t.IsPlainMCP() { // the system's roots take megabytes
				if o.TLS, err = t.MCPTLS(); err != nil {
					return err
				}
			}
			if len(command) > 0 {
				return runClientProcess(cmd.Context(), a, wakeLaptop(cmd.Context(), a, t, anyNode(a, t, e)), o, command, sandbox)
			}
			if node == "" {
				return stdiobridge.Run(cmd.Context(), a.Stdin, a.Stdout, wakeLaptop(cmd.Context(), a, t, anyNode(a, t, e)), o)
			}
			transport, err := transportTo(node)
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			if err := t.CheckMCPURLs(cmd.Context(), node); err != nil {
				return err
			}
			o.Endpoint = strings.TrimSuffix(node, "/") + e.Path()
			return stdiobridge.Run(cmd.Context(), a.Stdin, a.Stdout, transport, o)
		},
	}
	at.Add(a, cmd, cli.ToolsAll)
	cmd.Flags().StringVar(&node, "via", "", "use one connection to the node at this `URL`: tcp://, tls://, ws:// or wss://, with host and port (default: HTTP, to any node)")
	cmd.Flags().BoolVar(&sandbox, "sandbox", false, "keep the command from reading mcpraft's tokens and data (Linux)")
	cmd.Flags().BoolVar(&stateless, "stateless", false, "serve a client that supports only protocol version 2026-07-28, even if a server is older")
	cmd.Flags().StringVar(&configHome, "config-home", "", "read the context from mcpraft/contexts.yaml in this `DIR`, and ignore the MCPRAFT_* variables")
	return cmd
}

// anyNode returns a transport that reaches an endpoint through any available node.
func anyNode(a *cli.App, t cli.Target, at cli.Endpoint) stdiobridge.HTTP {
	log := slog.New(slog.NewTextHandler(a.Stderr, nil))
	var silent sync.Once // warn only once; clients display this log
	return stdiobridge.HTTP{Logger: log, CurrentToken: a.RenewingToken(t, log), Find: func(ctx context.Context) ([]string, error) {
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

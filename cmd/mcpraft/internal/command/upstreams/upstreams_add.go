package upstreams

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/notation"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func newUpstreamsAddCommand(a *cli.App) *cobra.Command {
	spec := adminapi.UpstreamSpec{Transport: record.TransportHTTP}
	var more upstreamFlags
	var entry entryFlags
	cmd := &cobra.Command{
		Use:   "add NAME [URL… | -- PROGRAM [ARGUMENT…]]",
		Short: "Add or replace an MCP server",
		Long: `Add an MCP server. NAME has 1 to 16 characters from a-z, 0-9 and "-". If the name
already exists, the command fails with a conflict. To replace the whole server, pass its
current revision with --if-revision. To change individual fields, use set.

The URL scheme selects the transport: https:// and http:// for streamable HTTP, wss://
and ws:// for WebSocket, tls:// and tcp:// for newline-delimited messages. tcp:// beyond
loopback requires --plain.

--from adds a server from a registry (mcpraft search) or a server.json file. The command pins
the version, prompts for required inputs, shows the URL or program, and asks for confirmation.
A package from an entry defaults to --pin changes.

--header values are sealed in the cluster, as with credentials add, and removed with the
server. They accompany a login or any other credential. A key in the URL is sealed too.

--login is for a server that requires OAuth. The cluster discovers its provider, obtains a
client, and pins both. With --personal-key, each user enters an API key instead. Users then
connect their accounts in a browser or with mcpraft upstreams login. With a local mcpraft
dev cluster, a server that requires OAuth gets a shared login without the flag.

--openapi turns the operations of a REST API into tools. The URL is then the API's base
URL, and defaults to the description's server. Above 40 operations, select some with --tag,
--method, --only and --except, or use --all.

Multiple URLs are addresses of the same server, in priority order. Each node uses the
first that responds, and fails back to an earlier URL after it has responded for 30s.
Sessions move when their URL fails. A call that may have reached one URL is not
retried on another.

--balance spreads new sessions and stateless calls over replicas instead: the URLs, or all
their addresses in DNS. A session or task stays with its replica, through any node.

A stdio server has no URL. An npx, uvx or equivalent line after "--" becomes a package at
an exact version, which the nodes' configuration must allow (mcpraft init --packages). A
node installs and starts it before anything is saved. --env values are sealed, and an
argument can refer to one as '${NAME}'. Any other program must be a command in the nodes'
configuration, and the CLI prints the lines to add there.

With a local mcpraft dev cluster, any program after "--" and the --env variables are
written to the cluster's command file, and the program runs in the current directory.
--sandbox and its related flags restrict that program. In a strict sandbox, it runs in
a private home directory, unless --read or --write covers the current directory.

After saving, the cluster fetches the server's catalog and the result is reported on
standard error. A server that does not respond stays registered and is retried.`,
		Example: `  mcpraft upstreams add search https://search.example/mcp
  mcpraft upstreams add tracker --from com.example/tracker@1.4.2 --input region=eu
  mcpraft upstreams add tracker https://tracker.example/mcp --header "Authorization: Bearer $API_KEY"
  mcpraft upstreams add notion https://mcp.notion.example/mcp --login personal
  mcpraft upstreams add files -- npx -y @modelcontextprotocol/server-filesystem /srv
  mcpraft upstreams add docs --sandbox strict --read /srv -- mcp-server-filesystem /srv
  mcpraft upstreams add github --env GITHUB_TOKEN --env LOG_LEVEL=debug -- docker run -i --rm -e GITHUB_TOKEN -e LOG_LEVEL ghcr.io/github/github-mcp-server
  mcpraft upstreams add crm https://a.example/mcp https://b.example/mcp --health-interval 5s
  mcpraft upstreams add shop https://shop.example/v2 --openapi shop.yaml --tag orders
  mcpraft upstreams add old https://old.example/sse --transport sse
  mcpraft upstreams add ticker tls://ticker.example:7443
  mcpraft upstreams add files --command mcp_files --isolation per_session
  mcpraft upstreams add notes --command mcp_notes --isolation shared --recovery takeover --health-threshold 3`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if entry.given(cmd) != "" {
				return addFromEntry(a, cmd, args, &entry, &more, spec)
			}
			args, program := splitProgram(cmd, args)
			if spec.Command != "" || len(program) > 0 {
				if t := cmd.Flags().Lookup("transport"); t.Changed && spec.Transport != record.TransportStdio {
					return cli.UsageError(cmd, fmt.Errorf("a program requires transport stdio, not %s", spec.Transport))
				}
				spec.Transport = record.TransportStdio
			}
			save, err := newUpstreamSave(a, cmd, &more, args[0], program)
			if err != nil {
				return err
			}
			switch {
			case save.runsPackage(cmd, &spec): // see check
			case len(program) > 0 && spec.Command != "":
				return cli.UsageError(cmd, fmt.Errorf("--command cannot be used with a program after --: specify either a configured command or a program"))
			case len(program) > 0:
				if save.file == "" {
					return newRemoteCommandError(cmd, save)
				}
				spec.Command = args[0]
			case !save.sandbox.empty():
				return cli.UsageError(cmd, fmt.Errorf("--%s requires a program after --; for a configured command, set its sandbox in the nodes' configuration", save.sandbox.given[0]))
			case len(save.env) > 0 && spec.Command != "":
				return cli.UsageError(cmd, fmt.Errorf("--env cannot be used with --command: set env, env_files or pass_env for that command in the nodes' configuration"))
			case len(save.env) > 0:
				return cli.UsageError(cmd, fmt.Errorf("--env requires a program after --; for a URL, use --header"))
			}
			urls, err := save.addOperations(cmd, &more, &spec, args[1:])
			if err != nil {
				return err
			}
			if spec.URL, spec.FallbackURLs, err = upstreamURLs(cmd, spec, urls, len(program) > 0); err != nil {
				return err
			}
			followURL(cmd, &spec)
			if spec.Metadata, err = cli.ParsePairs(cmd, "meta", more.metadata); err != nil {
				return err
			}
			spec.ForwardHeaders = more.forward
			needsNode := save.runsPackage(cmd, &spec) && !more.print
			if !needsNode {
				if err := save.check(cmd, &spec); err != nil {
					return err
				}
			}
			if more.print {
				return save.print(cmd, spec)
			}
			err = a.WithClient(cmd, func(ctx context.Context, c *adminapi.Client) error {
				var old adminapi.Upstream
				if len(program) > 0 || more.ifRevision != 0 {
					if old, err = checkPut(ctx, c, args[0], more.ifRevision); err != nil {
						return err
					}
				}
				if needsNode {
					save.client = c
					spec.Package = old.Package // its version can stay
					if err := save.check(cmd, &spec); err != nil {
						return err
					}
				}
				done, err := save.put(ctx, c, old, spec, more.ifRevision)
				if err != nil {
					return err
				}
				return save.show(ctx, c, done, spec, &more)
			})
			return withAddHint(err, args[0], save.file != "" && save.launch == nil && spec.Transport == record.TransportStdio && !spec.EventWebhooks)
		},
	}
	f := cmd.Flags()
	specFlags(f, &spec)
	entry.add(cmd)
	more.add(a, cmd)
	f.BoolVar(&more.print, "print", false, "print the upstream as documents for mcpraft apply, instead of saving it")
	f.Uint64Var(&more.ifRevision, "if-revision", 0, "replace the upstream if it is at this `REVISION`")
	cmd.SetFlagErrorFunc(programFlagError)
	return cmd
}

// withAddHint adds a hint to an error from add that names the right command to use.
func withAddHint(err error, alias string, dev bool) error {
	e, ok := errors.AsType[*fault.Error](err)
	switch {
	case !ok:
	case e.Kind == fault.Conflict && e.Details["revision"] != "":
		e.Hint = fmt.Sprintf("to change individual fields, run: mcpraft upstreams set %s; to replace the whole upstream, add --if-revision %s", alias, e.Details["revision"])
	case e.Kind == fault.Unsupported && dev && e.Details[record.DetailSandbox] == "":
		e.Hint = fmt.Sprintf("specify the program directly: mcpraft upstreams add %s -- PROGRAM", alias)
	}
	return err
}

// show prints that an upstream was saved, then reports its first response.
func (s *upstreamSave) show(ctx context.Context, c *adminapi.Client, done cli.Change, spec adminapi.UpstreamSpec, more *upstreamFlags) error {
	a, alias := s.app, s.alias
	err := a.Show(upstreamChange{alias, done}, func(p *cli.Page) {
		p.Line("saved upstream %s  revision %d  index %d", alias, done.Revision, done.Index)
	})
	if err != nil {
		return err
	}
	s.notePinned()
	if spec.Disabled {
		return nil
	}
	return s.finishSetup(ctx, c, done.Revision, more)
}

// upstreamFlags are the flags of add and set that are not plain fields of the upstream.
type upstreamFlags struct {
	metadata   []string
	env        []string
	envFiles   []string
	headers    []string
	forward    []string
	accounts   accountFlags
	openAPI    openAPIFlags
	serverCA   string // file path
	keyPair    keyPairFlags
	sandbox    config.Sandbox
	ifRevision uint64
	print      bool          // print documents instead of saving
	yes        bool          // do not ask for confirmation
	wait       time.Duration // for the first response
}

func (u *upstreamFlags) add(a *cli.App, cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringArrayVarP(&u.env, "env", "e", nil, "environment variable for the program, as `NAME=VALUE`; NAME alone copies the value from your environment, which keeps it out of process listings; repeatable")
	f.StringArrayVar(&u.envFiles, "env-file", nil, "`FILE` of environment variables, one NAME=VALUE per line, read when you run this command; repeatable")
	f.StringArrayVarP(&u.headers, "header", "H", nil, "`'NAME: VALUE'` header to send with each request, sealed in the cluster; repeatable")
	f.StringVar(&u.serverCA, "server-ca", "", "PEM `FILE` with the CA certificates to trust for the MCP server, instead of the system's; it is stored in the cluster")
	f.StringSliceVar(&u.forward, "forward-header", nil, "`NAME` of a client's header to pass to the server; repeatable")
	u.keyPair.add(cmd)
	u.accounts.add(cmd)
	u.openAPI.add(cmd)
	addSandboxFlags(cmd, &u.sandbox)
	f.StringArrayVar(&u.metadata, "meta", nil, "`KEY=VALUE` metadata to store with the upstream; repeatable")
	f.BoolVar(&u.yes, "yes", false, "do not ask for confirmation, even of a change that disconnects users' accounts")
	addWaitFlag(a, cmd, &u.wait)
	_ = cmd.RegisterFlagCompletionFunc("transport", cobra.FixedCompletions(
		[]string{record.TransportHTTP, record.TransportSSE, record.TransportTCP, record.TransportWebSocket, record.TransportStdio, record.TransportClient}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("local-files", cobra.FixedCompletions([]string{record.FilesKeep, record.FilesDiscard}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("home", cobra.FixedCompletions([]string{adminapi.HomePrivate, adminapi.HomeNode}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("downloads", cobra.FixedCompletions([]string{record.DownloadsOn, record.DownloadsOff}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("balance", cobra.FixedCompletions([]string{record.BalanceURLs, record.BalanceDNS}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("protocol-version", cobra.FixedCompletions(
		append(cli.Map(mcp.Versions(), func(v mcp.Version) string { return string(v) }), "auto"), cobra.ShellCompDirectiveNoFileComp))
}

// specFlags defines a flag for each scalar field of spec, with the current value as its default.
func specFlags(f *pflag.FlagSet, spec *adminapi.UpstreamSpec) {
	duration := func(to *adminapi.Duration, name, usage string) {
		f.Var((*specDuration)(to), name, usage)
		f.Lookup(name).DefValue = ""
	}
	f.StringVar(&spec.Transport, "transport", spec.Transport, "http (streamable HTTP), sse (HTTP+SSE of 2024-11-05), tcp, websocket, stdio or client (each client runs the server; see mcpraft setup); all except sse and client are inferred from the URL or program")
	f.StringVar(&spec.ProtocolVersion, "protocol-version", spec.ProtocolVersion, "MCP `VERSION` to use with the server, such as 2025-11-25 (default: auto, which detects it)")
	f.StringVar(&spec.Balance, "balance", spec.Balance, "spread sessions and calls over replicas; `MODE` is urls (each URL) or dns (each address of each URL's host) (default: fail over in order)")
	f.Var((*specWeights)(&spec.Weights), "weights", "with --balance: `LIST` with the share of users for each URL, such as 95,5; 0 drains a URL")
	f.StringVar(&spec.HostHeader, "host-header", spec.HostHeader, "`HOST[:PORT]` to send in the Host header (default: the host of the URL)")
	f.StringVar(&spec.ServerName, "server-name", spec.ServerName, "`NAME` to request with TLS and to verify in the MCP server's certificate (default: the host of the URL)")
	f.StringVar(&spec.ClientCredential, "client-credential", spec.ClientCredential, "`NAME` of a credential with the TLS client certificate, instead of --client-cert")
	f.StringVar(&spec.IdentityHeader, "identity-header", spec.IdentityHeader, "`NAME` of a header, such as Authorization, in which to send a signed JWT that names the caller")
	f.BoolVar(&spec.Plain, "plain", spec.Plain, "allow tcp:// beyond loopback, where calls and credentials travel unencrypted")
	f.StringVar(&spec.Command, "command", spec.Command, "stdio: `NAME` of a command in the nodes' configuration, or of the runner for a package")
	f.StringVar(&spec.SessionMode, "session-mode", spec.SessionMode, "how upstream sessions are shared: shared, per_principal, per_session or per_call")
	f.StringVar(&spec.SessionMode, "isolation", spec.SessionMode, "stdio: who has a separate process and home: per_principal (each user, the default), per_session or shared")
	f.StringVar(&spec.Files, "local-files", spec.Files, "stdio: keep (homes persist, and a process stays on the node with its files, the default) or discard (homes are temporary, and processes always fail over)")
	f.StringVar(&spec.Home, "home", spec.Home, "stdio: node (an older server stays in the home that it has, which all users share) or private (the default; confirms that it starts without the files there)")
	f.StringVar(&spec.FilesNode, "files-node", spec.FilesNode, "stdio: `NODE` that already has the files which the server begins to keep (default: the node of its shared process)")
	f.StringVar(&spec.Downloads, "downloads", spec.Downloads, "stdio: whether users can download their own files in the portal: on (requires a full administrator) or off (default: on, unless the server has had a shared key or has a guardrail)")
	duration(&spec.RequestTimeout, "request-timeout", "timeout for each request to the server (default: the node's setting)")
	f.Var(specSize{&spec.MaxResult}, "max-result", "REST: `SIZE` at which results are truncated, from 1KiB to 16MiB (default 64KiB)")
	f.Lookup("max-result").DefValue = ""
	f.StringVar(&spec.Credential, "credential", spec.Credential, "`NAME` of a cluster credential (mcpraft credentials) to send to the server")
	f.StringVar(&spec.HeaderCredential, "header-credential", spec.HeaderCredential, "`NAME` of a cluster credential whose headers accompany any other credential, instead of --header")
	f.StringVar(&spec.SecretRef, "secret", spec.SecretRef, "`NAME` of a credential in the nodes' configuration to send to the server")
	f.StringVar(&spec.Recovery, "recovery", spec.Recovery, "stdio: how to recover a failed process: restart (on the same node, the default), relocate (to another node) or takeover (by a standby process on another node)")
	f.StringVar(&spec.RequireSandbox, "require-sandbox", spec.RequireSandbox, "stdio: run the server only on nodes that fully enforce this sandbox `LEVEL`: shield, strict or off (the default)")
	duration(&spec.Failover, "failover-timeout", "how long a call waits for a lost or moving process or connection, or tries fallback URLs (default 15s); also how long a restart waits for running calls (default 30s)")
	duration(&spec.HealthCheck.Interval, "health-interval", "probe the server after this long without a message from it (default 10s if another --health flag, --balance or several URLs are given, otherwise no probes)")
	duration(&spec.HealthCheck.Timeout, "health-timeout", "timeout for each probe (default 5s)")
	f.Uint32Var(&spec.HealthCheck.Threshold, "health-threshold", spec.HealthCheck.Threshold, "mark the server as failing after this many consecutive probes or calls get no response (default 3)")
	f.Uint32Var(&spec.Pool.Size, "pool-size", spec.Pool.Size, "number of pooled connections, concurrent calls over TCP and WebSocket, or stdio server processes in the cluster (the default depends on the transport; mcpraft pool ls shows it)")
	f.Uint32Var(&spec.Pool.MaxOverflow, "pool-overflow", spec.Pool.MaxOverflow, "extra connections beyond the pool size, closed after use (without --pool-size, the size of an HTTP pool is 256)")
	duration(&spec.Pool.Timeout, "pool-timeout", "how long a call waits for a pool slot (default 5s)")
	duration(&spec.Pool.KeepAlive, "pool-keep-alive", "how long to keep an idle connection or process; the next request starts a stopped process (default 90s for connections, 2h for unshared processes; shared processes keep running)")
	f.StringVar(&spec.Pin, "pin", spec.Pin, "how to handle new or changed tools: report (allow them and list them in mcpraft tools review, the default), changes (hold them for approval), everything (also hold the initial tools) or off (do not track them)")
	f.BoolVar(&spec.WithholdIncompatible, "withhold-incompatible", spec.WithholdIncompatible, "hide tools whose input schema would make a model provider reject the whole request (default: list them, with a warning)")
	f.BoolVar(&spec.EventWebhooks, "event-webhooks", spec.EventWebhooks, "let clients subscribe to events that the server posts directly to their URLs, which bypasses roles, guardrails and offboarding; requires a full administrator")
	f.BoolVar(&spec.Disabled, "disabled", spec.Disabled, "save the upstream as disabled, so that it receives no requests")
}

// A specDuration adapts an adminapi.Duration to pflag.Value.
type specDuration adminapi.Duration

func (d *specDuration) String() string {
	return notation.Duration(adminapi.Duration(*d).Duration()).String()
}

func (d *specDuration) Set(text string) error {
	var length notation.Duration
	err := length.Set(text)
	*d = specDuration(adminapi.DurationOf(length.Std()))
	return err
}

// Type names the value in a command's help.
func (*specDuration) Type() string { return "duration" }

// programFlagError adds a hint for users who omit "--" before a program, which causes its flags to
// be parsed as ours.
func programFlagError(cmd *cobra.Command, err error) error {
	e := fault.As(cli.UsageError(cmd, err))
	if args := cmd.Flags().Args(); len(args) > 1 && !strings.Contains(args[1], "://") {
		e = e.WithHint("put the program after --: %s %s -- %s …", cmd.CommandPath(), args[0], args[1])
	}
	return e
}

// followURL derives the transport from the URL scheme, unless --transport was given.
func followURL(cmd *cobra.Command, spec *adminapi.UpstreamSpec) {
	wanted := record.TransportOf(spec.URL)
	if !cmd.Flags().Changed("transport") && spec.Transport != record.TransportStdio && (record.Piped(wanted) || record.Piped(spec.Transport)) {
		spec.Transport = wanted
	}
}

// upstreamURLs validates the URL arguments and returns the primary and fallback URLs. Every
// transport except stdio and client requires a URL.
func upstreamURLs(cmd *cobra.Command, spec adminapi.UpstreamSpec, args []string, hasProgram bool) (string, []string, error) {
	stdio := spec.Transport == record.TransportStdio
	refuse := func(format string, values ...any) (string, []string, error) {
		return "", nil, cli.UsageError(cmd, fmt.Errorf(format, values...))
	}
	switch {
	case stdio && len(args) > 0 && !strings.Contains(args[0], "://"):
		name, _, _ := strings.Cut(args[0], "=") // the rest may be a secret
		return refuse("unexpected %q before --: put the program after --, and pass each variable with a separate --env", name)
	case stdio && len(args) > 0:
		return refuse("a stdio upstream takes --command, not a URL")
	case stdio && spec.Command == "" && !hasProgram:
		return refuse("a stdio upstream requires --command, or a program after --")
	case stdio, spec.Transport == record.TransportClient && len(args) == 0:
		return "", nil, nil
	case len(args) == 0:
		return refuse("an upstream with transport %s requires a URL; to run a program, put it after --", spec.Transport)
	}
	for _, arg := range args {
		if !strings.Contains(arg, "://") {
			return refuse("invalid URL %q: must start with https://, http://, wss://, ws://, tls:// or tcp://; to run a program, put it after --", redact.URI(arg))
		}
	}
	return args[0], args[1:], nil
}

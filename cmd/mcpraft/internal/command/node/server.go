package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/devnode"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/manifest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/nodeconf"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/systemd"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/observability/logbuffer"
)

func newServerCommand(a *cli.App) *cobra.Command {
	var flags nodeconf.ConfigFlags
	var anew bool
	cmd := &cobra.Command{
		Use:   "server",
		Short: "Run a node",
		Long: `Run a node. It validates its configuration like "config validate", joins or
bootstraps its cluster, and logs to standard error.

SIGTERM or Ctrl-C starts a graceful shutdown: the node stops accepting requests,
finishes in-flight calls within shutdown.drain, and transfers leadership. A second
signal stops it immediately. SIGHUP reloads the configuration, like "config reload".`,
		Example: `  mcpraft server --config /etc/mcpraft/mcpraft.yaml
  mcpraft server -c mcpraft.yaml --set log.level=debug
  MCPRAFT_LISTEN__PEER__ADVERTISE=node-2:7442 mcpraft server -c mcpraft.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			manager := systemd.Socket(a.Getenv("NOTIFY_SOCKET"))
			err := serve(cmd.Context(), a, &flags, anew, manager)
			if err != nil {
				manager.Status("failed: " + err.Error())
			}
			return err
		},
	}
	flags.Add(cmd)
	cmd.Flags().BoolVar(&anew, "anew", false, "bootstrap a new cluster even if the destination has backups of a previous cluster")
	_ = cmd.Flags().MarkHidden("anew") // for mcpraft dev, which bootstraps new clusters on purpose
	return cmd
}

// serve runs the node described by flags until ctx is done. If anew is set, it does not check for
// backups of a previous cluster.
//
// It signals readiness to systemd once the ports are open, without waiting for a cluster. Otherwise
// starting the first of three nodes would block until the second starts.
func serve(ctx context.Context, a *cli.App, flags *nodeconf.ConfigFlags, anew bool, manager systemd.Socket) error {
	ctx, reloads, stopHangups := watchHangups(ctx)
	defer stopHangups()
	out := &logWriter{out: a.Stderr}
	defer out.await(finalLogWait)
	c, loaded, err := configure(a, flags, out)
	if err != nil {
		return err
	}
	log := c.Logger
	out.reportTo(log)
	a.Log = log
	if anew {
		c.Node.MayFound = nil
	}
	c.Condition = manager.Status
	c.Waiting = func(why error) {
		if why != nil { // the admin port is already serving
			manager.Ready("not ready: " + why.Error())
		}
	}
	manager.Status("starting: opening " + loaded.Config.Node.DataDir)
	s, err := server.New(ctx, c)
	if err != nil {
		return raftnode.ExplainFullDisk(c.Node.Dir, err)
	}
	manager.Ready("not ready: the ports are open")
	waiting, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if s.Ready(waiting) == nil {
			log.Info("serving", "mcp", loaded.Config.MCPAddr(), "admin", loaded.Config.AdminAddr(), "peer", loaded.Config.PeerAddr())
		}
		if <-waiting.Done(); ctx.Err() != nil {
			manager.Stopping("stopping: finishing in-flight calls")
		}
	})
	wg.Go(func() {
		for {
			select {
			case <-reloads:
				_ = s.Reload() // the log and the status report a failure
			case <-waiting.Done():
				return
			}
		}
	})
	err = s.Run(ctx)
	stop()
	wg.Wait()
	if err == nil {
		log.Info("stopped")
	}
	return err
}

// Configure loads the configuration that flags describe, reads its secrets and opens its ports. The
// node logs to the standard error of a. On error, no port is left open.
func Configure(a *cli.App, flags *nodeconf.ConfigFlags) (server.Config, *config.Loaded, error) {
	return configure(a, flags, a.Stderr)
}

// configure is like Configure, for a node that logs to out.
func configure(a *cli.App, flags *nodeconf.ConfigFlags, out io.Writer) (server.Config, *config.Loaded, error) {
	loaded, err := flags.Load(a)
	if err != nil {
		return server.Config{}, nil, err
	}
	if err := loaded.CheckFIPSMode(); err != nil {
		return server.Config{}, nil, err
	}
	if err := raftnode.Unfinished(loaded.Config.Node.DataDir); err != nil { // its key files can be missing
		return server.Config{}, nil, err
	}
	if err := loaded.CheckFilesAtStart(); err != nil {
		return server.Config{}, nil, err
	}
	lines := logbuffer.New(adminapi.MaxNodeLogLines, maxLogBytes)
	level := new(slog.LevelVar)
	level.Set(logLevel(&loaded.Config))
	log := logger(a, out, &loaded.Config, level, lines)
	if loaded.Config.Encryption.Mode != "" {
		if err := nodeconf.ForbidCoreDumps(); err != nil {
			log.Warn("cannot disable core dumps; a core dump would contain the data keys", "err", err)
		}
	}
	logWarnings(log, loaded)
	c, err := serverConfig(a, loaded, log)
	if err != nil {
		return server.Config{}, nil, err
	}
	live := &liveConfig{
		load:  func() (*config.Loaded, error) { return flags.Load(a) },
		level: level, log: log, commands: newCommandSet(a, loaded, log), text: settingsText(loaded), secrets: loaded.StartupSecrets(),
	}
	c.Log, c.Source, c.Gateway.Commands = lines, live, live.currentCommands
	return c, loaded, nil
}

// maxLogBytes limits the recent log that a node retains for the admin API.
const maxLogBytes = 1 << 20

// logger returns a logger that writes to out in the configured format, and to lines. out leads to the
// standard error of a.
func logger(a *cli.App, out io.Writer, c *config.Config, level slog.Leveler, lines *logbuffer.Lines) *slog.Logger {
	options := &slog.HandlerOptions{Level: level}
	var handler slog.Handler = slog.NewJSONHandler(safetext.JSONWriter{To: out}, options)
	if c.Log.Format == "text" || c.Log.Format == "auto" && cli.IsTerminal(a.Stderr) {
		handler = slog.NewTextHandler(out, options)
	}
	return slog.New(redact.Handler(trace.Handler(lines.Handler(handler)))).With("self", c.Node.Name) // log lines use "node" for the peer
}

func logLevel(c *config.Config) (level slog.Level) {
	_ = level.UnmarshalText([]byte(c.Log.Level)) // the configuration was validated
	return level
}

func logWarnings(log *slog.Logger, loaded *config.Loaded) {
	for _, warning := range loaded.Warnings() {
		log.Warn("check the configuration", "problem", warning)
	}
}

// serverConfig opens the ports and reads the secrets named in loaded. On error, no port is left
// open.
func serverConfig(a *cli.App, loaded *config.Loaded, log *slog.Logger) (_ server.Config, err error) {
	c := &loaded.Config
	ports := ports{app: a, loaded: loaded}
	defer func() {
		if err != nil {
			err = errors.Join(err, ports.close())
		}
	}()
	credentials, err := peerCredentials(c)
	if err != nil {
		return server.Config{}, err
	}
	roots, err := nodeconf.RootKeys(c, log)
	if err != nil {
		return server.Config{}, err
	}
	options, err := authOptions(c, roots, log)
	if err != nil {
		return server.Config{}, err
	}
	adminTLS, err := serverTLS(c, c.Listen.Admin, log)
	if err != nil {
		return server.Config{}, err
	}
	mcpTLS, err := serverTLS(c, c.Listen.MCP, log)
	if err != nil {
		return server.Config{}, err
	}
	tcpTLS, err := serverTLS(c, c.Listen.TCP.Listener(), log)
	if err != nil {
		return server.Config{}, err
	}
	backup, err := backupOptions(&c.Backup, roots)
	if err != nil {
		return server.Config{}, err
	}
	backup.PITR = c.ArchiveOptions()
	if backup.RootKeys, err = generatedKeys(c); err != nil {
		return server.Config{}, err
	}
	sinks, err := c.SinkOptions()
	if err != nil {
		return server.Config{}, err
	}
	traces, err := loaded.TraceOptions(cli.CurrentBuild().Version)
	if err != nil {
		return server.Config{}, err
	}
	levels, err := cacheOptions(&c.Cache)
	if err != nil {
		return server.Config{}, err
	}
	result := server.Config{
		Traces:   traces,
		Sinks:    sinks,
		Node:     nodeConfig(loaded, credentials),
		AdminTLS: adminTLS,
		MCPTLS:   mcpTLS,
		TCPTLS:   tcpTLS,
		Auth:     options,
		Keys:     nodeconf.KeyManagerOptions(c, roots),
		Gateway:  gatewayConfig(loaded, log),
		Cache:    levels,
		Backup:   backup,
		Seed:     &server.Seed{Sessions: c.Sessions.Settings(), Access: c.Access.Settings(), Audit: c.AuditSettings(), Limits: c.SeededLimits(), Firewall: c.FirewallRules()},
		NftFile:  c.Firewall.NftFile,
		State:    stateDirectory(a, &c.State),
		Drain:    c.Shutdown.Drain.Std(),
		Logger:   log,
	}
	if slices.ContainsFunc(options.Static, func(s auth.Static) bool { return s.Method == auth.MethodDev }) {
		// The user of a dev cluster is also its administrator, and needs the servers' messages.
		result.Seed.Audit.Rules = []record.AuditRule{{Errors: record.ErrorsText}}
		for _, r := range c.AuditSettings().Rules {
			result.Seed.Audit.Rules[0].Arguments = r.Arguments
		}
	}
	result.Certificates = certificatesInUse(loaded, &result)
	result.Node.Encryption = c.Encryption.Settings(roots.Ring())
	result.SnapshotKeys = snapshotKeys(c, roots)
	result.Node.HoldVersion = holdsVersion(a)
	result.Node.MayFound = bootstrapCheck(loaded, backup)
	result.Node.Listener = ports.open("listen.peer", c.Listen.Peer.Addr)
	result.Admin = ports.open("listen.admin", c.Listen.Admin.Addr)
	result.MCP = devnode.Link(ports.open("listen.mcp", c.Listen.MCP.Addr))
	if c.Listen.TCP.Addr != "" {
		result.TCP = ports.open("listen.tcp", c.Listen.TCP.Addr)
	}
	return result, ports.err
}

// holdsVersion reads MCPRAFT_HOLD_VERSION. It is not a configuration key, because an older release would reject
// the key after a downgrade. An unknown value counts as true, because only a hold can be undone.
func holdsVersion(a *cli.App) bool {
	switch strings.ToLower(a.Getenv("MCPRAFT_HOLD_VERSION")) {
	case "", "false", "no", "off", "0":
		return false
	}
	return true
}

func stateDirectory(a *cli.App, c *config.State) server.StateDirectory {
	if c.Dir == "" {
		return server.StateDirectory{}
	}
	secrets := manifest.Secrets{Getenv: a.Getenv}
	if !c.AllowAnySecret {
		secrets.Within = []string{c.Dir, c.SecretsDir}
	}
	return server.StateDirectory{Read: manifest.Directory(c.Dir, secrets), Role: c.Role, Adopt: c.Adopt}
}

func nodeConfig(loaded *config.Loaded, credentials *peer.Credentials) raftnode.Config {
	c := &loaded.Config
	ifSet := func(key string, size config.Size) int64 {
		if loaded.Origin(key).Layer == config.FromDefault {
			return 0 // the server derives it from the memory limit
		}
		return size.Bytes()
	}
	timing := raftnode.Fast
	if c.Cluster.Profile == "relaxed" {
		timing = raftnode.Relaxed
	}
	var diskBasis uint64
	if c.Node.Laptop {
		diskBasis = devnode.LaptopDiskBasis
	}
	if c.Node.Laptop && c.Cluster.BootstrapExpect == 1 { // there is no failure to detect, and Raft wakes once per lease
		timing = raftnode.Timing{Heartbeat: time.Second, Election: time.Second, Lease: time.Second}
	}
	return raftnode.Config{
		DiskBasis:           diskBasis,
		Node:                c.Node.Name,
		Cluster:             c.Cluster.Name,
		Dir:                 c.Node.DataDir,
		Credentials:         credentials,
		PeerAddr:            c.PeerAddr(),
		AdminAddr:           c.AdminAddr(),
		MCPAddr:             c.MCPAddr(),
		Binary:              cli.CurrentBuild().Version,
		BootstrapExpect:     c.Cluster.BootstrapExpect,
		Join:                c.Cluster.Join,
		Replica:             c.Cluster.NonVoter,
		Timing:              timing,
		CacheBytes:          ifSet("storage.cache", c.Storage.Cache),
		MemTableBytes:       ifSet("storage.memtable", c.Storage.MemTable),
		BallastBytes:        c.Storage.Ballast.Bytes(),
		ScrubBytesPerSecond: c.Storage.Scrub.Bytes(),
		SnapshotEntries:     uint64(c.Storage.SnapshotEntries),
		TrailingLogs:        uint64(c.Storage.TrailingLogs),
	}
}

func gatewayConfig(loaded *config.Loaded, log *slog.Logger) server.Gateway {
	c := &loaded.Config
	var loginEnv func() []string
	if c.Node.Laptop {
		loginEnv = devnode.LoginEnvironment
	}
	return server.Gateway{
		ClientProcesses:     c.Node.Laptop,
		ProcessMemory:       c.Upstreams.ProcessMemory.Bytes(),
		LoginEnv:            loginEnv,
		SandboxDir:          c.SandboxDir(),
		Reaper:              reaper(log),
		Origins:             c.BrowserOrigins(),
		Proxies:             c.MCP.Proxies(),
		Requests:            c.MCP.MaxRequests,
		MaxRequestSize:      int(c.MCP.MaxRequestSize),
		IdleTimeout:         c.MCP.IdleTimeout.Std(),
		StreamsPerPrincipal: c.MCP.StreamsPerPrincipal,
		SSE:                 c.MCP.SSE,
		NoAppNames:          !c.MCP.Apps.Names,
		StreamAfter:         c.MCP.StreamAfter.Std(),
		ApprovalHold:        c.MCP.ApprovalHold.Std(),
		InputTimeout:        c.MCP.InputTimeout.Std(),
		Tasks:               server.Tasks{PromoteAfter: cmp.Or(c.MCP.Tasks.PromoteAfter.Std(), -1), Retention: c.MCP.Tasks.TTL.Std(), MaxResult: int(c.MCP.Tasks.MaxResult)},
		ConsoleURL:          c.MCP.ApprovalConsole,
		RegistryNamespace:   c.MCP.RegistryNamespace,
		RequestTimeout:      c.MCP.RequestTimeout.Std(),
		AllowPrivate:        c.Upstreams.AllowPrivate,
		Assertions:          c.ClientAssertions(),
		DNSServer:           c.Upstreams.DNSServer,
		Secrets:             c.UpstreamSecrets(),
	}
}

// peerCredentials loads the credentials of the peer port's TLS profile. Without a profile,
// validation guarantees a single node on loopback, so a temporary in-memory CA is enough.
func peerCredentials(c *config.Config) (*peer.Credentials, error) {
	if c.Listen.Peer.TLS != "" {
		p := c.TLS.Profiles[c.Listen.Peer.TLS]
		return peer.LoadCredentials(p.CertFile, p.KeyFile, p.CAFile)
	}
	ca, err := peer.MakeCA(c.Cluster.Name)
	if err != nil {
		return nil, err
	}
	pair, err := ca.Issue(c.Node.Name, nil, 0)
	if err != nil {
		return nil, err
	}
	return peer.NewCredentials(pair, ca.Pair().Cert)
}

// serverTLS returns the TLS configuration of a listener, or nil for plaintext.
func serverTLS(c *config.Config, l config.Listener, log *slog.Logger) (*tls.Config, error) {
	profile, ok := c.TLS.Profiles[l.TLS]
	if !ok {
		return nil, nil
	}
	keeper, err := newCertificateReloader(profile.CertFile, profile.KeyFile, log)
	if err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: keeper.get}, nil
}

// ports opens listeners until one fails.
type ports struct {
	app    *cli.App
	loaded *config.Loaded
	opened []net.Listener
	err    error
}

// open listens on addr, the value of the configuration key key+".addr". It does nothing after the
// first failure.
func (p *ports) open(key, addr string) net.Listener {
	if p.err != nil {
		return nil
	}
	l, err := p.app.OpenPort(addr)
	if err != nil {
		path := key + ".addr"
		p.err = fault.New(fault.Conflict, "%s: "+devnode.PortUnavailable+": %w", path, err).
			WithHint("stop the process that uses the port, or change %s (from %s); to check all ports, run: mcpraft doctor", path, p.loaded.Origin(path))
		return nil
	}
	p.opened = append(p.opened, l)
	return l
}

func (p *ports) close() error {
	var errs []error
	for _, l := range p.opened {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

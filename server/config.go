package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/calls/cache"
	"github.com/mcpraft/mcpraft/server/calls/frontend"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/observability/auditsink"
	"github.com/mcpraft/mcpraft/server/observability/logbuffer"
	"github.com/mcpraft/mcpraft/server/operations/archive"
	"github.com/mcpraft/mcpraft/server/operations/certexpiry"
	"github.com/mcpraft/mcpraft/server/operations/keymanager"
	"github.com/mcpraft/mcpraft/server/upstreams/credential"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// DefaultDrain is the default time that shutdown waits for requests in flight.
const DefaultDrain = 20 * time.Second

// Config configures a Server. The listeners must be open; Run closes them.
type Config struct {
	// Node configures the cluster node. New sets its Fatal, Waiting, Starting, Metrics and
	// Logger fields.
	Node raftnode.Config

	Admin    net.Listener // serves the admin API, metrics and health checks
	AdminTLS *tls.Config  // nil means plaintext, for loopback or behind a proxy
	MCP      net.Listener // serves MCP over HTTP
	MCPTLS   *tls.Config  // nil means plaintext, for loopback or behind a proxy
	TCP      net.Listener // serves MCP over TCP; nil disables it
	TCPTLS   *tls.Config  // like MCPTLS

	Certificates []certexpiry.Source // the certificate files whose expiry the server reports; each needs a distinct Setting

	SnapshotKeys func(context.Context) (seal.Policy, error) // see admin.Config; nil leaves snapshots unencrypted

	Auth        auth.Options        // authentication and the cluster's root keys
	Keys        keymanager.Options  // key monitoring and reporting
	Gateway     Gateway             // the MCP data plane
	Cache       cache.Options       // the response cache; zero disables it
	Sinks       []auditsink.Options // external destinations for audit events
	NftFile     string              // file to which nftables rules are written; "" disables it
	Backup      archive.Options     // destination of backups and the log archive; zero disables them
	Traces      trace.Options       // New sets Registerer and Logger
	Seed        *Seed               // initial settings if this node bootstraps a cluster; nil means defaults
	State       StateDirectory      // configuration documents that the cluster applies
	Drain       time.Duration       // shutdown wait for requests in flight, excluding handoverTimeout; 0 means DefaultDrain
	MemoryLimit int64               // soft limit in bytes; 0 means GOMEMLIMIT or a share of the machine; negative leaves it unchanged
	Logger      *slog.Logger        // nil discards logs
	Settings    string              // the configuration for diagnostics, with origins and without secrets
	Condition   func(string)        // receives a one-line node status on each change; may be nil
	Log         *logbuffer.Lines    // recent output of Logger; nil makes it unavailable
	Waiting     func(why error)     // called during New with the reason for a delay, then with nil; may be nil
	Source      ConfigSource        // enables reloads and comparisons between nodes; may be nil

	onProcessMemory func(bytes int64) // see limitMemory
	descriptors     int64             // replaces the process's limit on file descriptors in tests
}

// Validate reports all errors in c, except for errors in c.Node.
func (c *Config) Validate() error {
	var errs []error
	if c.Admin == nil {
		errs = append(errs, errors.New("admin: no listener"))
	}
	if c.MCP == nil {
		errs = append(errs, errors.New("mcp: no listener"))
	}
	if err := c.Auth.Validate(); err != nil {
		errs = append(errs, err)
	}
	if err := c.Gateway.Validate(); err != nil {
		errs = append(errs, err)
	}
	if err := c.Backup.PITR.Validate(); err != nil {
		errs = append(errs, err)
	}
	if c.Backup.PITR.Enabled && c.Backup.Store == nil {
		errs = append(errs, errors.New("backup: log archiving requires a destination"))
	}
	if c.Drain < 0 {
		errs = append(errs, fmt.Errorf("drain: %v is negative", c.Drain))
	}
	if c.Seed != nil {
		if err := c.Seed.Validate(); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	if c.Drain == 0 {
		c.Drain = DefaultDrain
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Gateway configures a node's MCP data plane. The zero value selects the defaults.
type Gateway struct {
	Origins             []string     // allowed browser origins, as scheme://host[:port]
	Proxies             auth.Proxies // trusted proxies in front of the MCP and admin ports
	Requests            int          // concurrent client requests; 0 means frontend.DefaultRequests
	StreamsPerPrincipal int          // concurrent streams per caller; 0 means frontend.DefaultStreamsPerPrincipal
	SSE                 bool         // enables HTTP+SSE
	NoAppNames          bool         // disables the unprefixed tool names that MCP Apps call

	MaxRequestSize int           // bytes per client message; 0 means frontend.MaxBody
	IdleTimeout    time.Duration // of HTTP connections to the MCP and admin ports; 0 means frontend.DefaultIdleTimeout

	StreamAfter    time.Duration              // delay before a response becomes an event stream; 0 depends on the client
	RequestTimeout time.Duration              // per upstream request; 0 means upstream.DefaultTimeout
	AllowPrivate   bool                       // allows upstreams at private and loopback addresses
	Assertions     credential.Assertions      // token files, by the name used in stored credentials
	DNSServer      string                     // IP:PORT that resolves the replicas of upstreams; "" means the system's servers
	Secrets        map[string]upstream.Secret // upstream credentials, by the name used in upstream records

	ApprovalHold time.Duration // how long a call waits for its approval; 0 means defaults.ApprovalHold
	ConsoleURL   string        // the console in links to approvals; "" means the portal

	RegistryNamespace string // precedes the names of listings; "" means the reversed host name of the public URL

	InputTimeout time.Duration // how long a call waits for input; 0 means defaults.InputTimeout
	Tasks        Tasks

	// Commands returns the commands that this node can run as stdio upstreams, by name. It is
	// called every second and should be fast if nothing has changed. If nil, there are no commands.
	Commands func() map[string]process.Command
	Reaper   []string // argv of a program that runs process.Reap

	ProcessMemory int64 // for all stdio servers, in bytes; 0 means half of the machine or container

	// ClientProcesses accepts the stdio servers that clients on this machine run themselves.
	ClientProcesses bool

	// LoginEnv, if not nil, returns variables (KEY=VALUE) for a command that is about to start.
	LoginEnv func() []string

	SandboxDir string // holds the private directories of sandboxed commands; required if there are any

	// Dial replaces TCP with an in-memory network for upstreams, webhooks and OAuth providers. It
	// bypasses proxies and address checks, so it must not reach a real network. Nil means TCP.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Validate reports all errors in g.
func (g *Gateway) Validate() error {
	var errs []error
	for _, origin := range g.Origins {
		if _, err := frontend.ParseOrigin(origin); err != nil {
			errs = append(errs, err)
		}
	}
	if g.Requests < 0 || g.StreamsPerPrincipal < 0 {
		errs = append(errs, fmt.Errorf("gateway: invalid limits (%d requests, %d streams): must not be negative", g.Requests, g.StreamsPerPrincipal))
	}
	if g.RequestTimeout < 0 {
		errs = append(errs, fmt.Errorf("gateway: request timeout %v is negative", g.RequestTimeout))
	}
	_, err := upstream.NewSecrets(g.Secrets)
	return errors.Join(append(errs, err)...)
}

// Tasks configures the tasks that a node creates. The zero value selects the defaults.
type Tasks struct {
	PromoteAfter time.Duration // see router.Config
	Retention    time.Duration // of a task after it has ended; 0 means defaults.TaskRetention
	MaxResult    int           // in bytes; 0 means record.MaxTaskResult
}

// A StateDirectory configures the documents that the cluster applies when a majority of voters read
// the same content. The zero value disables it.
type StateDirectory struct {
	Read  func() ([]adminapi.Document, error) // returns the documents with their secrets; calls are serialized
	Role  string                              // the role with which they are applied
	Adopt bool                                // take over objects that have no owner or another owner
}

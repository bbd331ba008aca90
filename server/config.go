package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/mcpraft/mcpraft/internal/expiry"
	"github.com/mcpraft/mcpraft/internal/recent"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/archive"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/server/cache"
	"github.com/mcpraft/mcpraft/server/custody"
	"github.com/mcpraft/mcpraft/server/sink"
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

	Certificates []expiry.Source // the certificate files whose expiry the server reports; each needs a distinct Setting

	Auth        auth.Options    // authentication and the cluster's root keys
	Keys        custody.Options // key monitoring and reporting
	Gateway     Gateway         // the MCP data plane
	Cache       cache.Options   // the response cache; zero disables it
	Sinks       []sink.Options  // external destinations for audit events
	NftFile     string          // file to which nftables rules are written; "" disables it
	Backup      archive.Options // destination of backups and the log archive; zero disables them
	Traces      trace.Options   // New sets Registerer and Logger
	Seed        *Seed           // initial settings if this node bootstraps a cluster; nil means defaults
	State       StateDirectory  // configuration documents that the cluster applies
	Drain       time.Duration   // shutdown wait for requests in flight, excluding handoverTimeout; 0 means DefaultDrain
	MemoryLimit int64           // soft limit in bytes; 0 means GOMEMLIMIT or a share of the machine; negative leaves it unchanged
	Logger      *slog.Logger    // nil discards logs
	Settings    string          // the configuration for diagnostics, with origins and without secrets
	Condition   func(string)    // receives a one-line node status on each change; may be nil
	Log         *recent.Lines   // recent output of Logger; nil makes it unavailable
	Waiting     func(why error) // called during New with the reason for a delay, then with nil; may be nil
	Source      ConfigSource    // enables reloads and comparisons between nodes; may be nil

	descriptors int64 // replaces the process's limit on file descriptors in tests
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

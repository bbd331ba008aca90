package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/mcpraft/mcpraft/internal/recent"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/archive"
	"github.com/mcpraft/mcpraft/server/auth"
	"github.com/mcpraft/mcpraft/server/cache"
	"github.com/mcpraft/mcpraft/server/custody"
	"github.com/mcpraft/mcpraft/server/sink"
)

// DefaultDrain is how long a stop waits for what was taken.
const DefaultDrain = 20 * time.Second

// Config is what a process is made of. Listeners are handed in open and are
// closed by Run.
type Config struct {
	// Node is the node of the cluster. Fatal, Waiting, Metrics and Logger are filled in.
	Node raftnode.Config

	Admin    net.Listener // of the admin API, metrics and health
	AdminTLS *tls.Config  // nil: plain text, for loopback or behind a proxy
	MCP      net.Listener // of the MCP front
	MCPTLS   *tls.Config  // nil: plain text, for loopback or behind a proxy
	TCP      net.Listener // of MCP over TCP; nil: there is none
	TCPTLS   *tls.Config  // as MCPTLS

	Auth        auth.Options    // who may call, and the root keys of the cluster
	Keys        custody.Options // what is watched and shown of them
	Gateway     Gateway         // the message plane
	Cache       cache.Options   // where results are kept; zero: nowhere
	Sinks       []sink.Options  // where rows of the audit log go beside this node
	NftFile     string          // that the firewall is written to for nftables; "": none
	Backup      archive.Options // where backups and the archived log go; zero: nowhere
	Traces      trace.Options   // Registerer and Logger are filled in
	Seed        *Seed           // nil: a cluster that this node forms begins with the defaults
	Drain       time.Duration   // how long a stop waits for what was taken, beside handOver; 0 means DefaultDrain
	MemoryLimit int64           // bytes that the Go runtime aims to stay below; 0: GOMEMLIMIT, else a share of the machine; below 0: leave it alone
	Logger      *slog.Logger    // nil means discard
	Settings    string          // all this as people may see it who look for a fault: with origins, without secrets
	Condition   func(string)    // is told in one line how the node is, whenever that changes; may be nil
	Log         *recent.Lines   // what Logger has written last; nil: nobody can ask for it
	Waiting     func(why error) // is told, within New, what the start waits for, and nil when that is over; may be nil
}

// Validate reports every mistake in c beside those of c.Node.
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
		errs = append(errs, errors.New("backup: the log is to be archived and there is no destination"))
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

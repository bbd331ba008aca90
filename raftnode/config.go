package raftnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Node limits. They are constants because nodes that disagreed about them would fail in ways that
// are hard to diagnose.
const (
	MaxVoters      = 7        // more voters add commit latency for little extra safety
	MaxQueued      = 8192     // commands waiting on one node
	MaxQueuedBytes = 32 << 20 // total encoded size of those commands
	MaxJoin        = 32       // addresses in Config.Join
)

// Defaults for Config fields that are zero.
const (
	DefaultTrailingLogs    = 20_480
	DefaultSnapshotEntries = 16_384
)

// Timing holds the Raft timeouts that detect a failed leader. All nodes of a cluster should use the
// same values. An election takes longer than Election if the disks need longer to store the votes.
type Timing struct {
	Heartbeat time.Duration // a follower starts an election after 1-2 times this long without contact
	Election  time.Duration // delay before a candidate retries; at least Heartbeat
	Lease     time.Duration // a leader without a quorum steps down after 1-1.5 times this long; at most Heartbeat
}

// Timing presets. Fast, the default, suits nodes on one low-latency network. Relaxed suits slow
// disks or links with tens of milliseconds of latency.
var (
	Fast    = Timing{Heartbeat: 300 * time.Millisecond, Election: 300 * time.Millisecond, Lease: 150 * time.Millisecond}
	Relaxed = Timing{Heartbeat: 500 * time.Millisecond, Election: 500 * time.Millisecond, Lease: 250 * time.Millisecond}
)

// Config configures a Node. External dependencies such as the disk, network and clock are injected,
// so that a test can run a whole cluster in one process.
type Config struct {
	Node    string // node name, unique in the cluster: a-z, 0-9 and -
	Cluster string // cluster name; must be the same on every node

	Dir     string                                  // data directory; must not be shared
	FS      vfs.FS                                  // file system for Dir, except the log; nil means the OS file system
	OpenLog func(dir string) (logstore.Base, error) // opens the log under dir; nil means bbolt on disk

	Encryption atrest.Settings // encryption of the files in Dir; zero means none

	Listener    net.Listener                                             // peer port listener; closed by Close
	Dial        func(ctx context.Context, addr string) (net.Conn, error) // dials a peer; nil means TCP
	Credentials *peer.Credentials                                        // certificate and CA for the peer port
	PeerAddr    string                                                   // host:port at which other nodes reach Listener
	AdminAddr   string                                                   // advertised host:port of the admin API; may be empty
	MCPAddr     string                                                   // advertised host:port of the MCP listener; may be empty
	Binary      string                                                   // human-readable version of the binary
	Commands    func() []string                                          // returns the sorted, advertised names of commands this node can run; nil means none
	Sandboxes   func() []record.Sandbox                                  // returns record.Member.Sandboxes; nil means none
	Packages    func() ([]record.Runner, []record.Installation)          // returns those fields of record.Member; nil means none

	BootstrapExpect int      // number of empty nodes that form a new cluster; 0 means join only
	Join            []string // peer addresses (host:port): the nodes of a new cluster, or any members of an existing one
	Replica         bool     // serves reads but does not vote and is never promoted

	// HoldVersion makes a node that starts with a higher version than its cluster hold the cluster version,
	// before it announces its release. See record.VersionHoldKey.
	HoldVersion bool

	// MayFound, if not nil, is called before empty nodes bootstrap a cluster, and returns nil to
	// allow it. A Conflict error means that a cluster with this name existed before, and its hint
	// explains what to do. Any other error means that the check was inconclusive, and delays the
	// bootstrap only for a limited time.
	MayFound func(context.Context) error

	Timing              Timing        // zero means Fast
	TrailingLogs        uint64        // entries retained after a snapshot, for lagging followers; 0 means DefaultTrailingLogs
	SnapshotEntries     uint64        // entries applied between snapshots; 0 means DefaultSnapshotEntries
	SnapshotBytes       uint64        // bytes of entries that also trigger a snapshot; 0 means 256 MiB
	CacheBytes          int64         // state machine cache size; 0 means its default
	MemTableBytes       int64         // state machine write buffer size; 0 means its default
	BallastBytes        int64         // size of the file deleted to free space on a full disk; 0 means none
	DiskBasis           uint64        // thresholds for free space are percentages of at most this many bytes; 0 means 100 GiB
	ScrubInterval       time.Duration // between scrubs of the whole state; 0 means 24h
	ScrubBytesPerSecond int64         // rate limit for scrubs and Reseal; 0 means 16 MiB
	DigestInterval      time.Duration // between logged digest checks; 0 means 60s

	ArchiveFloor func() uint64                          // returns the last archived index, which limits compaction; nil means no archive
	FreeDisk     func() (free, total uint64, err error) // returns the space on Dir's file system; nil means statfs
	WallClock    func() time.Time                       // is compared with the voters' clocks, and sets log time; nil means time.Now
	Fatal        func(error)                            // called once on an unrecoverable error; exits the process in production
	Waiting      func(why error)                        // called during Start with the reason for each wait, then with nil; may be nil
	Starting     func() bool                            // reports whether Handle calls are still to come; see peer.Config; may be nil
	Logger       *slog.Logger                           // nil means discard
	Metrics      *Metrics                               // nil means unregistered

	diskHangTimeout time.Duration // log write time after which the disk counts as hung; 0 means the logstore default
	supports        uint32        // highest cluster version; 0 means fsm.MaxVersion; tests lower it to mimic an old binary
}

// Validate checks c and returns all the errors it finds, joined.
func (c *Config) Validate() error {
	var errs []error
	add := func(field, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %s", field, fmt.Sprintf(format, args...)))
	}
	if err := record.ValidNode(c.Node); err != nil {
		errs = append(errs, err)
	}
	if err := record.ValidNode(c.Cluster); err != nil {
		add("cluster", "%q is not a valid name: use a-z, 0-9 and -, not starting with -, at most %d bytes", c.Cluster, record.MaxName)
	}
	if c.Dir == "" {
		add("dir", "is missing")
	}
	if c.Encryption.Mode == atrest.Encrypt && c.Encryption.Roots.Empty() {
		add("encryption", "a root key is required to seal the data keys")
	}
	if c.Listener == nil {
		add("listener", "is missing")
	}
	if c.Credentials == nil {
		add("credentials", "are required: the peer port always uses mutual TLS")
	}
	if _, _, err := net.SplitHostPort(c.PeerAddr); err != nil {
		add("peer_addr", "%q is not host:port", c.PeerAddr)
	}
	if c.Fatal == nil {
		add("fatal", "is required: a node must be able to stop its process if its disk fails")
	}
	if c.BootstrapExpect < 0 || c.BootstrapExpect > MaxVoters || c.BootstrapExpect > 1 && c.BootstrapExpect%2 == 0 {
		add("bootstrap_expect", "%d nodes: use 1, 3, 5 or 7, or 0 to join an existing cluster", c.BootstrapExpect)
	}
	if c.BootstrapExpect > 1 && len(c.Join) == 0 {
		add("join", "is empty: %d nodes cannot find each other", c.BootstrapExpect)
	}
	if c.Replica && c.BootstrapExpect > 0 {
		add("replica", "a non-voter cannot bootstrap a cluster: remove bootstrap_expect")
	}
	if len(c.Join) > MaxJoin {
		add("join", "has %d addresses, the limit is %d", len(c.Join), MaxJoin)
	}
	for _, addr := range c.Join {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			add("join", "%q is not host:port", addr)
		}
	}
	if t := c.Timing; t != (Timing{}) && (t.Lease < 50*time.Millisecond || t.Lease > t.Heartbeat || t.Heartbeat > t.Election || t.Election > time.Minute) {
		add("timing", "must satisfy 50ms ≤ lease (%v) ≤ heartbeat (%v) ≤ election (%v) ≤ 1m", t.Lease, t.Heartbeat, t.Election)
	}
	if c.DigestInterval < 0 || c.BallastBytes < 0 || c.ScrubInterval < 0 || c.ScrubBytesPerSecond < 0 {
		add("config", "intervals and sizes must not be negative")
	}
	return errors.Join(errs...)
}

// withDefaults returns c with zero values replaced by defaults.
func (c Config) withDefaults() Config {
	if c.FS == nil {
		c.FS = vfs.Default
	}
	if c.OpenLog == nil {
		c.OpenLog = openBolt
	}
	if c.Dial == nil {
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return netdial.Dialer{}.DialContext(ctx, "tcp", addr)
		}
	}
	if c.Timing == (Timing{}) {
		c.Timing = Fast
	}
	c.TrailingLogs = orDefault(c.TrailingLogs, DefaultTrailingLogs)
	c.SnapshotEntries = orDefault(c.SnapshotEntries, DefaultSnapshotEntries)
	c.SnapshotBytes = orDefault(c.SnapshotBytes, 256<<20)
	c.ScrubInterval = orDefault(c.ScrubInterval, scrubInterval)
	c.ScrubBytesPerSecond = orDefault(c.ScrubBytesPerSecond, 16<<20)
	c.DigestInterval = orDefault(c.DigestInterval, time.Minute)
	c.supports = orDefault(c.supports, fsm.MaxVersion)
	if c.FreeDisk == nil {
		dir := c.Dir
		c.FreeDisk = func() (uint64, uint64, error) { return statfs(dir) }
	}
	if c.WallClock == nil {
		c.WallClock = time.Now
	}
	if c.Commands == nil {
		c.Commands = func() []string { return nil }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Metrics == nil {
		c.Metrics = NewMetrics(nil)
	}
	c.Join = slices.Clone(c.Join)
	return c
}

func orDefault[T comparable](v, d T) T {
	var zero T
	if v == zero {
		return d
	}
	return v
}

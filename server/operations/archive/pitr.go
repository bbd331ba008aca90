package archive

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/blob"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/wal"
)

// Defaults for PITR.
const (
	DefaultSegmentBytes  = 4 << 20
	DefaultFlush         = 10 * time.Second
	DefaultSpoolBytes    = 2 << 30
	DefaultRetention     = 7 * 24 * time.Hour
	DefaultPointInterval = 5 * time.Minute
)

// maxSegmentBytes limits PITR.SegmentBytes, because a segment is held in memory.
const maxSegmentBytes = 64 << 20

// PITR configures log archiving for point-in-time recovery. The zero value disables archiving.
type PITR struct {
	Enabled      bool
	SegmentBytes int64         // entry bytes at which a segment is archived; 0 means 4 MiB
	Flush        time.Duration // age of its oldest change at which a segment is archived; 0 means 10s

	// SpoolBytes is how large the local log can grow while it waits to be archived; 0 means 2 GiB.
	// Beyond that the log is compacted anyway. The unarchived entries are then lost to the archive,
	// though not to the cluster, and a new backup covers the gap.
	SpoolBytes int64
	KeepSpool  bool // retain unarchived entries even beyond SpoolBytes, until the disk is full

	Retention     time.Duration // points within this window stay restorable; 0 means 7 days
	PointInterval time.Duration // between the recovery points listed for operators; 0 means 5 minutes
}

// Validate checks p and returns all the errors it finds, joined.
func (p PITR) Validate() error {
	var errs []error
	if p.SegmentBytes < 0 || p.SegmentBytes > maxSegmentBytes {
		errs = append(errs, fault.New(fault.Invalid, "invalid segment size %d: must be at most %d bytes", p.SegmentBytes, maxSegmentBytes))
	}
	if p.Flush < 0 || p.SpoolBytes < 0 || p.Retention < 0 || p.PointInterval < 0 {
		errs = append(errs, fault.New(fault.Invalid, "log archive durations and sizes must not be negative"))
	}
	return errors.Join(errs...)
}

func (p PITR) withDefaults() PITR {
	p.SegmentBytes = or(p.SegmentBytes, DefaultSegmentBytes)
	p.Flush = or(p.Flush, DefaultFlush)
	p.SpoolBytes = or(p.SpoolBytes, DefaultSpoolBytes)
	p.Retention = or(p.Retention, DefaultRetention)
	p.PointInterval = or(p.PointInterval, DefaultPointInterval)
	return p
}

func or[T int64 | time.Duration](v, d T) T {
	if v == 0 {
		return d
	}
	return v
}

// A Log is the applied part of the local Raft log. *raftnode.Node implements it.
type Log interface {
	LogRange() (raftnode.LogRange, error)
	Entries(from, to uint64) iter.Seq2[wal.Entry, error]
	LogBytes() int64
}

// Peers provides RPCs to and from other nodes. *raftnode.Node implements it.
type Peers interface {
	Handle(op uint16, h peer.Handler)
	Call(ctx context.Context, node string, op uint16, body []byte) ([]byte, error)
	peer.LeaderCaller
}

// Alarms raises and clears this node's alarms. *raftnode.Node implements it.
type Alarms interface {
	Raise(name, message string)
	Clear(name string)
}

// ArchiverConfig configures an Archiver. The destination, encryption and other settings come from
// its Backups.
type ArchiverConfig struct {
	Metrics *Metrics     // nil means unregistered
	Logger  *slog.Logger // nil means discard
}

// An Archiver copies the log to the destination. Every node has an Archiver. Run, Rebase, BackUp,
// Check, Retain and Watch are leader tasks. The other methods can be called on any node and are
// safe for concurrent use.
type Archiver struct {
	*Backups
	raftLog   Log
	rpc       Peers
	alarms    Alarms
	probeKeys func(context.Context) bool
	pitr      PITR
	log       *slog.Logger
	metrics   *Metrics
	wanted    flushTarget
	scan      lagScan

	resealed chan struct{} // capacity 1; signals a change of the key ring

	homesChanged chan struct{} // capacity 1
}

// NewArchiver returns an Archiver and registers its peer RPC handlers, which let other nodes fetch
// this node's log entries. Nothing is archived until its leader tasks run.
// probeKeys probes this node's root keys, waits for any reseal, and reports whether they would decrypt
// a new backup.
func NewArchiver(b *Backups, log Log, peers Peers, alarms Alarms, probeKeys func(context.Context) bool, c ArchiverConfig) *Archiver {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Metrics == nil {
		c.Metrics = NewMetrics(nil)
	}
	a := &Archiver{
		Backups: b, raftLog: log, rpc: peers, alarms: alarms, probeKeys: probeKeys,
		pitr: b.c.PITR.withDefaults(), log: c.Logger, metrics: c.Metrics, resealed: make(chan struct{}, 1),
	}
	a.homesChanged = make(chan struct{}, 1)
	a.wanted.wake = make(chan struct{}, 1)
	peers.Handle(opEntries.ServedBy(a.serveEntries))
	peers.Handle(opFlush.ServedBy(a.serveFlush))
	peers.Handle(opWorking.ServedBy(a.serveWorking))
	peers.Handle(opRules.ServedBy(a.serveRules))
	b.queryWorking, b.checkRules = a.queryWorking, a.checkPeerRules
	return a
}

// An archivePosition is the archiver's progress as recorded in the replicated state.
type archivePosition struct {
	cluster record.ID
	now     record.LogTime // log time of the latest entry
	sealed  record.LogTime // when the key ring last changed
	offsets record.ClockOffsets
	record.Archive
}

// expect marks a directory destination as already in use if the replicated state records a segment
// or a backup. An unmounted volume then causes an error, instead of being recreated on the local
// disk or having its objects reported as missing.
func (b *Backups) expect(a record.Archive) {
	if folder, ok := b.c.Store.(*blob.Folder); ok && (a.Sequence > 0 || a.Backup != nil) {
		folder.Expect()
	}
}

// position reads the archive's position from the local replica.
func (b *Backups) position(ctx context.Context) (archivePosition, error) {
	view, _, err := b.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return archivePosition{}, err
	}
	defer view.Close()
	a, err := view.Archive()
	b.expect(a)
	ring, _ := view.KeyRing() // a new cluster has none
	return archivePosition{cluster: view.Meta().ClusterID, now: view.Meta().LogTime, sealed: ring.Updated, offsets: view.Meta().ClockOffsets, Archive: a}, err
}

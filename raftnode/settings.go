package raftnode

import (
	"math"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	bootTimeoutFactor     = 3                         // multiplier for the heartbeat and election timeouts during startup
	commitTimeout         = 10 * time.Millisecond     // an idle leader sends its commit index after 1-2 times this long; see transport
	maxAppendEntries      = 64                        // entries per append and per apply; an envelope is at most 256 KiB
	transportTimeout      = 10 * time.Second          // per Raft RPC; scaled up by size for snapshots
	transportPool         = 3                         // idle connections per peer
	snapshotTimerDisabled = 10 * 365 * 24 * time.Hour // disables Raft's own snapshot timer
)

// raftConfig returns the Raft configuration. See docs/adr/0002 and 0007 for why BatchApplyCh and
// pipelining are off, and test/defects for how the library fails with them on.
//
// The heartbeat and election timeouts start out longer, so that a node that is still replaying its
// log does not disrupt a healthy cluster. endStartupTiming restores the configured values.
func raftConfig(c *Config, id raft.ServerID, notify chan<- bool, logger hclog.Logger) *raft.Config {
	rc := raft.DefaultConfig()
	rc.ProtocolVersion = raft.ProtocolVersionMax
	rc.LocalID = id
	rc.HeartbeatTimeout, rc.ElectionTimeout = c.Timing.atStartup().Heartbeat, c.Timing.atStartup().Election
	rc.LeaderLeaseTimeout = c.Timing.Lease // cannot be reloaded
	rc.CommitTimeout = commitTimeout
	rc.MaxAppendEntries = maxAppendEntries
	rc.BatchApplyCh = false // it leaks futures at shutdown
	rc.ShutdownOnRemove = false
	rc.TrailingLogs = c.TrailingLogs
	rc.SnapshotInterval = snapshotTimerDisabled
	rc.SnapshotThreshold = math.MaxUint64
	rc.NoSnapshotRestoreOnStart = true // the state is durable
	rc.PreVoteDisabled = false
	rc.NoLegacyTelemetry = true
	rc.NotifyCh = notify
	rc.Logger = logger
	return rc
}

func (t Timing) atStartup() Timing {
	return Timing{Heartbeat: bootTimeoutFactor * t.Heartbeat, Election: bootTimeoutFactor * t.Election, Lease: t.Lease}
}

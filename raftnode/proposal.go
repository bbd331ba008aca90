package raftnode

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Replica reads and changes the replicated state through one node. *Node implements it.
type Replica interface {
	Propose(ctx context.Context, r Request) (Receipt, error)
	Read(ctx context.Context, o ReadOptions) (*fsm.View, ReadInfo, error)
}

// A Request is a command submitted by a local caller. The node adds a producer ID and sequence
// number, so that a retry is never applied twice.
type Request struct {
	Scope       record.Scope
	Actor       record.Principal
	RequestID   string
	Term        uint64 // if not 0, apply only in this term; set by leader tasks
	Idempotency *fsm.Idempotency
	Command     fsm.Command
	Origin      record.Origin // for the audit log
}

// A Receipt is the result of a logged Request, whether the state machine applied or rejected it.
type Receipt struct {
	Outcome  fsm.Outcome
	Index    uint64          // index of the log entry that carried the command
	Timeline record.Timeline // timeline that Index belongs to
}

// ReadMode is the consistency level of a read.
type ReadMode uint8

const (
	Linearizable ReadMode = 1 // reflects every write acknowledged before the read began
	Bounded      ReadMode = 2 // measured staleness is at most MaxStaleness
	Any          ReadMode = 3 // the local state, however stale
)

var readModes = [...]string{Linearizable: "linearizable", Bounded: "bounded", Any: "any"}

func (m ReadMode) String() string {
	if int(m) < len(readModes) && readModes[m] != "" {
		return readModes[m]
	}
	return "unknown"
}

// ReadOptions specifies the consistency requirements of a read.
type ReadOptions struct {
	Mode         ReadMode
	MinIndex     uint64        // wait until this index is applied (read-your-writes); 0 means no wait
	MaxStaleness time.Duration // for Bounded; 0 means DefaultMaxStaleness

	// Committed states that the cluster is known to have committed MinIndex, for example because the
	// index is signed. A node that is cut off learns from such reads that the cluster continues.
	Committed bool
}

// DefaultMaxStaleness is the limit for a bounded read that does not set MaxStaleness.
const DefaultMaxStaleness = 5 * time.Second

// ReadInfo describes the position and freshness of a view.
type ReadInfo struct {
	Mode      ReadMode
	Index     uint64
	Timeline  record.Timeline
	Staleness time.Duration // measured upper bound; 0 for a linearizable read
}

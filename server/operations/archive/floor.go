package archive

import (
	"context"
	"math"
	"sync/atomic"
)

// A Floor limits log compaction to the entries that have been archived, until the log outgrows
// PITR.SpoolBytes. The node's configuration refers to the Floor, so it is created first and
// attached to the node afterward. It allows no compaction until then.
type Floor struct {
	pitr PITR
	on   atomic.Pointer[floorSource]
}

type floorSource struct {
	replica Replica
	log     Log
}

// NewFloor returns a Floor that is not attached to a node yet.
func NewFloor(p PITR) *Floor { return &Floor{pitr: p.withDefaults()} }

// Attach connects f to its node.
func (f *Floor) Attach(replica Replica, log Log) { f.on.Store(&floorSource{replica, log}) }

// Index returns the highest index that compaction may delete. The node calls it on every
// compaction. It is safe for concurrent use.
func (f *Floor) Index() uint64 {
	on := f.on.Load()
	if on == nil {
		return 0
	}
	if !f.pitr.KeepSpool && on.log.LogBytes() > f.pitr.SpoolBytes {
		return math.MaxUint64 // the archiver detects and reports the gap
	}
	b := Backups{replica: on.replica}
	at, err := b.position(context.Background()) // a local read does not block
	if err != nil {
		return 0
	}
	return at.Last
}

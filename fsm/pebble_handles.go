package fsm

import "github.com/cockroachdb/pebble/v2"

// These handles hide Pebble's types from the packages that import fsm. If a field or a method makes such
// a type reachable from an exported type, every importer compiles Pebble's generic code again, which takes
// about a second for each package. The accessors are functions, not methods, for the same reason.
type (
	dbHandle       struct{ value any }
	snapshotHandle struct{ value any }
	batchHandle    struct{ value any }
	cacheHandle    struct{ value any }
)

func pebbleDB(h dbHandle) *pebble.DB                   { return h.value.(*pebble.DB) }
func pebbleSnapshot(h snapshotHandle) *pebble.Snapshot { return h.value.(*pebble.Snapshot) }
func pebbleBatch(h batchHandle) *pebble.Batch          { return h.value.(*pebble.Batch) }
func pebbleCache(h cacheHandle) *pebble.Cache          { return h.value.(*pebble.Cache) }

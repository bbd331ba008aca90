// Package logstore stores a node's Raft log, term and vote. Open a base with OpenBolt and pass it
// to Chain, which wraps it in these layers:
//
//	cache     recent entries in memory, bounded in bytes, verified on every hit
//	metrics   latency as seen by Raft, entries, bytes, deletes
//	ahead     replicates a leader's commands during its disk write (docs/adr/0020)
//	checksum  CRC32C per entry, set by the leader, verified on a follower's store and on every read
//	guard     prevents gaps, retains entries the state or archive needs, keeps transactions short
//	deadline  times out every disk operation and blocks all writes after a failure
//	base      one bbolt file (OpenBolt), or test/sim's store on vfs
//
// # Contract with Raft
//
// The log has no gaps and declares this with IsMonotonic, so Raft wipes it when it installs a
// snapshot. A missing entry returns raft.ErrLogNotFound, and a missing stable store key returns an
// error with the text "not found". Neither is wrapped, because Raft compares them directly. Raft's
// TrailingLogs must be at least 1, so that a compaction never looks like the wipe after an install.
//
// # Disk failures
//
// After a disk error the contents of the disk are unknown, but Raft would continue from its
// in-memory state. The first error or missed deadline in the log or the stable store is therefore
// fatal. Options.Fatal is called once with an error that gives the cause and the remedy, and every
// later write returns the same error. The process must exit, and the next start rereads the log.
// Exiting also ends the leadership of a node with a hung disk. Raft alone would not, because its
// heartbeats do not touch the disk. Options.Stalled lets the node wait instead, if no other can take over.
//
// The package does not interpret the entries.
package logstore

// Package wal implements the archive format for the Raft log. It stores the cluster's log entries,
// in order, in segments that outlive log truncation and are retained permanently or for as long as
// point-in-time recovery needs them.
//
// An [Entry] represents a log entry outside of Raft, read either from an archive or from a stopped
// node's log during recovery from lost quorum. The package uses the order and time of entries but
// treats their data as opaque. It imports neither the state machine nor the Raft library.
//
// # Segments
//
// A [Writer] writes a series of entries to a segment, and a [Reader] reads and verifies them.
// Segments form a hash chain: each contains the SHA-256 of the previous segment, and its name
// ([Ref]) contains a prefix of both hashes. [Chains] can therefore determine from names alone which
// segments are contiguous, where the gaps are, and which uploads are orphans. [Chain.Retain]
// determines which segments are still needed.
//
// Segments are immutable. Package server/operations/archive decides when to cut and write them, and package
// snapshot/recovery replays them.
package wal

import "github.com/mcpraft/mcpraft/fsm/record"

// Kind distinguishes the two kinds of entries that change the state. Raft's internal entries
// (no-op, barrier) are omitted, so indexes have gaps. The numbers are stored in archives and are
// permanent. Zero is invalid.
type Kind uint8

const (
	Commands      Kind = 1 // Data is an envelope of commands
	Configuration Kind = 2 // Data is the cluster membership as of this index
)

func (k Kind) String() string {
	switch k {
	case Commands:
		return "commands"
	case Configuration:
		return "configuration"
	}
	return "unknown"
}

// An Entry is one log entry. In a sequence of entries, indexes increase, possibly with gaps, and
// terms never decrease.
type Entry struct {
	Index   uint64
	Term    uint64
	Kind    Kind
	LogTime record.LogTime // the leader's timestamp on the envelope; 0 for a configuration
	Data    []byte         // opaque
}

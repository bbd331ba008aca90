package raftnode

import "github.com/mcpraft/mcpraft/raftnode/peer"

// Classes of the peer calls that clients cause, by what their handlers wait for.
const (
	classControl   peer.Class = iota + 1 // nothing, or the disk
	classForwarded                       // an upstream or a person, for a long time
	classUpdates                         // a client that reads slowly
	classTransfers                       // memory, a stream's next event or a claim
	classEnds                            // a process that stops, or a client's earlier messages
)

// classOf returns the class of an operation (docs/format/peer.md). An operation must be listed if
// clients determine how many of its calls are in flight.
func classOf(op uint16) peer.Class {
	switch op {
	case 257, 258, 259, 260, 366, 367: // replies, cancellations, GET streams and session records
		return classControl
	case 290, 291, 292, 293, 296: // open, call, notify, listen and ask
		return classForwarded
	case 295: // notifications and rechecks of forwarded calls
		return classUpdates
	case 256, 261, 263, 289, 297, 301, 358, 383: // stream events, placement, chunks and stored results
		return classTransfers
	case 294, 356, 357: // end, HTTP+SSE messages and large calls, which can all end existing work
		return classEnds
	default:
		return 0
	}
}

package ratelimit

// A kind is the type of a message between nodes. The numbers must never change.
type kind uint8

const (
	// Messages from the leader.
	msgLead   kind = 1 // announces the leader; requests leases and, with Copies, stored counts
	msgCount  kind = 2 // replicates a count for the next leader
	msgGrant  kind = 3 // grants a lease of N calls for the duration For
	msgReject kind = 4 // rejects a request; retry after For
	msgRecall kind = 5 // requests the return of unused calls
	msgSynced kind = 6 // responds to msgSync

	// Messages from a node to the leader.
	msgRequest    kind = 8  // requests a lease of N calls
	msgReturn     kind = 9  // returns N unused calls
	msgRecalled   kind = 10 // returns N calls in response to msgRecall
	msgCopy       kind = 11 // reports a stored count; this and the next three respond to msgLead
	msgHolds      kind = 12 // reports a lease of N calls
	msgLeaderless kind = 13 // reports N calls admitted without the leader
	msgJoined     kind = 14 // ends the report
	msgAck        kind = 15 // acknowledges all copies up to Number
	msgRefund     kind = 16 // refunds one call that was already reported as used
	msgSettle     kind = 17 // reports the Net of a lease in response to msgLead
	msgSync       kind = 18 // requests msgSynced once a majority has stored the effect of all earlier messages
)

// A message is one protocol message between nodes, usually for a single count
// (docs/format/peer.md).
type message struct {
	Kind   kind   `cbor:"1,keyasint"`
	Term   uint64 `cbor:"2,keyasint,omitempty"` // the leader's term
	Round  uint64 `cbor:"3,keyasint,omitempty"` // round of the last msgLead; older rounds are ignored
	Number uint64 `cbor:"4,keyasint,omitempty"` // sequence number of the latest copy, or of msgSync

	ID     string `cbor:"5,keyasint,omitempty"`  // limit name, a space, and the count's key
	N      uint64 `cbor:"6,keyasint,omitempty"`  // number of calls
	Has    uint64 `cbor:"7,keyasint,omitempty"`  // calls that the requester still holds
	Window uint64 `cbor:"8,keyasint,omitempty"`  // window number
	For    uint64 `cbor:"9,keyasint,omitempty"`  // duration in µs
	Left   uint64 `cbor:"10,keyasint,omitempty"` // remaining calls, for reporting to clients
	Reset  uint64 `cbor:"11,keyasint,omitempty"` // µs until more calls are available
	Copies bool   `cbor:"12,keyasint,omitempty"`
	Full   bool   `cbor:"13,keyasint,omitempty"` // rejected because there are too many counts

	Count *wireCount `cbor:"14,keyasint,omitempty"`

	Refunds bool `cbor:"15,keyasint,omitempty"` // the leader accepts msgRefund and expired leases
	Confirm bool `cbor:"16,keyasint,omitempty"` // collect refunds in flight before rejecting the request

	Serial uint64 `cbor:"17,keyasint,omitempty"` // see lease.serial
	Net    uint64 `cbor:"18,keyasint,omitempty"` // see lease.net
}

// A wireCount is the wire form of a count.
type wireCount struct {
	Term   uint64         `cbor:"1,keyasint"` // Term and Number order the copies
	Number uint64         `cbor:"2,keyasint"`
	Left   float64        `cbor:"3,keyasint"`
	Most   float64        `cbor:"4,keyasint"`
	Length uint64         `cbor:"5,keyasint"`           // window length in ms
	Window uint64         `cbor:"6,keyasint,omitempty"` // window number
	Ends   uint64         `cbor:"7,keyasint,omitempty"` // µs until the window ends
	Lent   []grantedLease `cbor:"8,keyasint,omitempty"`
}

// A grantedLease is the leader's record of one node's lease on a count.
type grantedLease struct {
	Node string `cbor:"1,keyasint"`
	N    uint64 `cbor:"2,keyasint,omitempty"` // calls that could still be unused
	Got  uint64 `cbor:"3,keyasint,omitempty"` // calls leased in this window, minus returns
	Ends int64  `cbor:"4,keyasint,omitempty"` // expiry of N in µs: local clock, or relative in messages

	Serial uint64 `cbor:"5,keyasint,omitempty"` // of the node's latest lease
	Net    uint64 `cbor:"6,keyasint,omitempty"` // the part of Got that belongs to that lease
}

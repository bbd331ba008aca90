package raftnode

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// Peer RPC operations (docs/format/peer.md). The numbers must never change. FirstOp and above are
// reserved for higher-level packages.
const (
	opHello     uint16 = 1  // get a node's identity and the nodes it sees
	opJoin      uint16 = 2  // request to join the cluster
	opAdopt     uint16 = 3  // assign the receiver to a cluster
	opInvite    uint16 = 4  // invite the receiver to join the caller's cluster
	opForward   uint16 = 5  // append forwarded commands
	opReadIndex uint16 = 6  // confirm leadership and get the commit index
	opTerm      uint16 = 7  // get the current term
	opClock     uint16 = 8  // get the wall clock time
	opReport    uint16 = 9  // get a status report
	opChange    uint16 = 10 // change the membership or transfer leadership
	opReplica   uint16 = 11 // set whether the receiver remains a non-voter
	opChecks    uint16 = 12 // get the latest digest checks
	opVerdict   uint16 = 13 // deliver the result of a digest comparison

	FirstOp uint16 = 256
)

type (
	helloRequest struct {
		Addr string `cbor:"1,keyasint,omitempty"` // caller's peer address; set by a member that has no leader
	}

	// hello describes a node during cluster discovery.
	hello struct {
		Node      string          `cbor:"1,keyasint"`
		Disk      record.ID       `cbor:"2,keyasint"`
		Cluster   string          `cbor:"3,keyasint"`
		ClusterID record.ID       `cbor:"4,keyasint,omitzero"`
		Timeline  record.Timeline `cbor:"5,keyasint,omitzero"`
		PeerAddr  string          `cbor:"6,keyasint"`
		Empty     bool            `cbor:"7,keyasint,omitempty"` // has no log and no state
		Expect    int             `cbor:"8,keyasint,omitempty"`
		Sees      []string        `cbor:"9,keyasint,omitempty"`  // server IDs of the empty nodes it sees, including itself
		Known     []knownNode     `cbor:"10,keyasint,omitempty"` // addresses of other nodes
		Servers   []string        `cbor:"11,keyasint,omitempty"` // server IDs in its Raft configuration

		claims string // PeerAddr as advertised; the caller overwrites PeerAddr with the address it dialed
	}

	inviteRequest struct {
		Addr string `cbor:"1,keyasint"` // peer address of the inviting member
	}

	knownNode struct {
		Node string    `cbor:"1,keyasint"`
		Disk record.ID `cbor:"2,keyasint"`
		Addr string    `cbor:"3,keyasint"`
	}

	joinRequest struct {
		Member    record.Member `cbor:"1,keyasint"`
		Cluster   string        `cbor:"2,keyasint"`
		Replica   bool          `cbor:"3,keyasint,omitempty"`
		Forwarded bool          `cbor:"4,keyasint,omitempty"` // limits forwarding to one hop
	}

	joinResponse struct {
		ClusterID record.ID       `cbor:"1,keyasint"`
		Timeline  record.Timeline `cbor:"2,keyasint"`
		Known     []knownNode     `cbor:"3,keyasint,omitempty"`
	}

	adoptRequest struct {
		ClusterID record.ID       `cbor:"1,keyasint"`
		Timeline  record.Timeline `cbor:"2,keyasint"`
		Known     []knownNode     `cbor:"3,keyasint,omitempty"`
	}

	forwardRequest struct {
		Proposals [][]byte `cbor:"1,keyasint"`
	}

	forwardResponse struct {
		Answers []forwarded `cbor:"1,keyasint"`
	}

	// forwarded is the wire form of a commandResult.
	forwarded struct {
		Outcome  fsm.Outcome `cbor:"1,keyasint"`
		Replayed bool        `cbor:"2,keyasint,omitempty"`
		Index    uint64      `cbor:"3,keyasint,omitempty"`
		Kind     fault.Kind  `cbor:"4,keyasint,omitempty"` // error kind; if not 0, there is no outcome
		Message  string      `cbor:"5,keyasint,omitempty"`
		Unknown  bool        `cbor:"6,keyasint,omitempty"`
	}

	readIndexRequest struct {
		Term  uint64 `cbor:"1,keyasint"`           // the caller's current term
		Quiet bool   `cbor:"2,keyasint,omitempty"` // do not fall back to a logged command
	}

	readIndexResponse struct {
		Index uint64 `cbor:"1,keyasint"`
		Term  uint64 `cbor:"2,keyasint"`
	}

	termResponse struct {
		Term uint64    `cbor:"1,keyasint"`
		Disk record.ID `cbor:"2,keyasint"` // ensures that a replacement disk is not counted as the old voter
	}

	clockResponse struct {
		UnixMilli int64 `cbor:"1,keyasint"`
	}

	// report is a node's response to opReport.
	report struct {
		Disk      record.ID `cbor:"1,keyasint"`
		Process   record.ID `cbor:"2,keyasint"`
		Applied   uint64    `cbor:"3,keyasint"`
		LastIndex uint64    `cbor:"4,keyasint"`
		Replica   bool      `cbor:"5,keyasint,omitempty"`
		Serving   bool      `cbor:"6,keyasint,omitempty"`
		Alarms    []Alarm   `cbor:"7,keyasint,omitempty"`
		Full      bool      `cbor:"8,keyasint,omitempty"` // the disk is full; an almost full disk only raises the alarm
		Condition condition `cbor:"9,keyasint,omitempty"`
	}

	changeRequest struct {
		Kind changeKind `cbor:"1,keyasint"`
		Node string     `cbor:"2,keyasint,omitempty"`
	}

	replicaRequest struct {
		On bool `cbor:"1,keyasint,omitempty"`
	}

	checksResponse struct {
		Checks []checkAt `cbor:"1,keyasint,omitempty"`
	}

	checkAt struct {
		Index  uint64        `cbor:"1,keyasint"`
		Digest record.Digest `cbor:"2,keyasint"`
	}

	verdictRequest struct {
		Index    uint64 `cbor:"1,keyasint"`           // index at which the digests were compared
		Minority bool   `cbor:"2,keyasint,omitempty"` // the receiver differs from a strict majority
		ReadOnly bool   `cbor:"3,keyasint,omitempty"` // no digest has a majority
	}
)

type empty struct{}

// serve registers this package's peer RPC handlers. Handlers that are open to nodes without a
// cluster do their own authorization.
func (n *Node) serve() {
	n.port.Handle(opHello, peer.HandlerOf(n.serveHello), peer.BeforeMembership())
	n.port.Handle(opJoin, peer.HandlerOf(n.serveJoin), peer.BeforeMembership())
	n.port.Handle(opAdopt, peer.HandlerOf(n.serveAdopt), peer.BeforeMembership())
	n.port.Handle(opInvite, peer.HandlerOf(n.serveInvite), peer.BeforeMembership())
	n.port.Handle(opForward, peer.HandlerOf(n.serveForward))
	n.port.Handle(opReadIndex, peer.HandlerOf(n.serveReadIndex))
	n.port.Handle(opTerm, peer.HandlerOf(func(context.Context, peer.From, empty) (termResponse, error) {
		return termResponse{Term: n.raft().CurrentTerm(), Disk: n.ident.get().Disk}, nil
	}))
	n.port.Handle(opClock, peer.HandlerOf(func(context.Context, peer.From, empty) (clockResponse, error) {
		return clockResponse{UnixMilli: n.cfg.WallClock().UnixMilli()}, nil
	}))
	n.port.Handle(opReport, peer.HandlerOf(func(context.Context, peer.From, empty) (report, error) { return n.report(), nil }))
	n.port.Handle(opChange, peer.HandlerOf(n.serveChange))
	n.port.Handle(opReplica, peer.HandlerOf(n.serveReplica))
	n.port.Handle(opChecks, peer.HandlerOf(n.serveChecks))
	n.port.Handle(opVerdict, peer.HandlerOf(n.serveVerdict))
}

package raftnode

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// FirstOp is the first operation number that is available to higher-level packages.
const FirstOp uint16 = 256

// Peer RPC operations (docs/format/peer.md).
var (
	opHello     = peer.Op[helloRequest, hello](peerop.Hello)                     // get a node's identity and the nodes it sees
	opJoin      = peer.Op[joinRequest, joinResponse](peerop.Join)                // request to join the cluster
	opAdopt     = peer.Op[adoptRequest, empty](peerop.Adopt)                     // assign the receiver to a cluster
	opInvite    = peer.Op[inviteRequest, hello](peerop.Invite)                   // invite the receiver to join the caller's cluster
	opForward   = peer.Op[forwardRequest, forwardResponse](peerop.Forward)       // append forwarded commands
	opReadIndex = peer.Op[readIndexRequest, readIndexResponse](peerop.ReadIndex) // confirm leadership and get the commit index
	opTerm      = peer.Op[empty, termResponse](peerop.Term)                      // get the current term
	opClock     = peer.Op[empty, clockResponse](peerop.Clock)                    // get the wall clock time
	opReport    = peer.Op[reportRequest, report](peerop.Report)                  // get a status report
	opChange    = peer.Op[changeRequest, empty](peerop.Change)                   // change the membership or transfer leadership
	opReplica   = peer.Op[replicaRequest, empty](peerop.Replica)                 // set whether the receiver remains a non-voter
	opChecks    = peer.Op[empty, checksResponse](peerop.Checks)                  // get the latest digest checks
	opVerdict   = peer.Op[verdictRequest, empty](peerop.Verdict)                 // deliver the result of a digest comparison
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
		UnixMilli int64          `cbor:"1,keyasint"`
		Agreed    record.LogTime `cbor:"2,keyasint,omitempty"` // the time according to the latest majority that the node has seen
	}

	reportRequest struct {
		Probe bool `cbor:"1,keyasint,omitempty"` // write to an idle log, so that later reports show whether the disk works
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
		Writes    uint64    `cbor:"10,keyasint,omitempty"` // completed writes to the log, plus 1
		Commit    int64     `cbor:"11,keyasint,omitempty"` // microseconds that the latest write to the log took, plus 1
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

// byAddress is a peer.Caller that takes an address instead of a node's name.
type byAddress struct{ port *peer.Port }

func (c byAddress) Call(ctx context.Context, addr string, op uint16, body []byte) ([]byte, error) {
	return c.port.CallAddr(ctx, addr, op, body)
}

// serve registers this package's peer RPC handlers. Handlers that are open to nodes without a
// cluster do their own authorization.
func (n *Node) serve() {
	beforeMembership := func(op uint16, h peer.Handler) { n.port.Handle(op, h, peer.BeforeMembership()) }
	beforeMembership(opHello.ServedBy(n.serveHello))
	beforeMembership(opJoin.ServedBy(n.serveJoin))
	beforeMembership(opAdopt.ServedBy(n.serveAdopt))
	beforeMembership(opInvite.ServedBy(n.serveInvite))
	n.port.Handle(opForward.ServedBy(n.serveForward))
	n.port.Handle(opReadIndex.ServedBy(n.serveReadIndex))
	n.port.Handle(opTerm.ServedBy(func(context.Context, peer.From, empty) (termResponse, error) {
		return termResponse{Term: n.raft().CurrentTerm(), Disk: n.ident.get().Disk}, nil
	}))
	n.port.Handle(opClock.ServedBy(func(context.Context, peer.From, empty) (clockResponse, error) {
		return n.serveClock(), nil
	}))
	n.port.Handle(opReport.ServedBy(func(_ context.Context, _ peer.From, q reportRequest) (report, error) {
		if q.Probe {
			wait.Wake(n.stalls.probe)
		}
		return n.report(), nil
	}))
	n.port.Handle(opChange.ServedBy(n.serveChange))
	n.port.Handle(opReplica.ServedBy(n.serveReplica))
	n.port.Handle(opChecks.ServedBy(n.serveChecks))
	n.port.Handle(opVerdict.ServedBy(n.serveVerdict))
}

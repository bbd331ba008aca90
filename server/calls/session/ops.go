package session

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
)

// Peer operations (docs/format/peer.md).
var (
	opRead        = peer.Op[readRequest, readResponse](peerop.StreamRead)            // read events from a stream
	opDeliver     = peer.Op[deliverRequest, deliverResponse](peerop.StreamDeliver)   // deliver a client's response or progress
	opCancel      = peer.Op[cancelRequest, cancelResponse](peerop.CallCancel)        // look up or cancel a call
	opListen      = peer.Op[listenRequest, listenResponse](peerop.StreamListen)      // exchange the lists of open GET streams
	opClose       = peer.Op[closeRequest, empty](peerop.StreamClose)                 // close a GET stream
	opAdopt       = peer.Op[adoptRequest, empty](peerop.StreamAdopt)                 // take a stream from a stopping node
	opSeen        = peer.Op[seenRequest, seenResponse](peerop.SessionSeen)           // report when sessions were last used
	opSendRequest = peer.Op[sendRequestArgs, sendRequestReply](peerop.StreamRequest) // send a request to the client on a GET stream

	// Operations on single-node sessions.
	opRecord  = peer.Op[recordRequest, recordResponse](peerop.SessionRecord)    // fetch a session or call record from the home node
	opPropose = peer.Op[proposeRequest, proposeResponse](peerop.SessionPropose) // change a session on the home node
	opPoll    = peer.Op[pollRequest, pollResponse](peerop.SessionPoll)          // report open sessions and fetch their status
	opChanged = peer.Op[pollResponse, empty](peerop.SessionChanged)             // report changes made on the home node
	opList    = peer.Op[listRequest, listResponse](peerop.SessionList)          // list a node's sessions
)

type (
	// readRequest requests the events of a stream after the caller's position.
	readRequest struct {
		Session  string    `cbor:"1,keyasint"` // record ID
		Stream   record.ID `cbor:"2,keyasint"`
		Reader   uint64    `cbor:"3,keyasint,omitempty"` // from the first response; 0 attaches after Sequence
		Sequence uint64    `cbor:"4,keyasint,omitempty"` // used if Reader is 0
		Offset   uint64    `cbor:"5,keyasint,omitempty"` // next event to read, if Reader is set
		At       int       `cbor:"6,keyasint,omitempty"` // bytes of that event already received
		Wait     uint32    `cbor:"7,keyasint,omitempty"` // ms to wait for an event
	}

	readResponse struct {
		Reader uint64      `cbor:"1,keyasint,omitempty"`
		Offset uint64      `cbor:"2,keyasint,omitempty"` // offset of the next event to read
		Events []wireEvent `cbor:"3,keyasint,omitempty"`
		Done   bool        `cbor:"4,keyasint,omitempty"` // Events includes the end of the stream's last event
	}

	// wireEvent is an event, or a fragment of an event that is too large for one response. A
	// fragment is always alone in its response.
	wireEvent struct {
		Offset   uint64 `cbor:"1,keyasint"`
		Sequence uint64 `cbor:"2,keyasint,omitempty"`
		ID       string `cbor:"3,keyasint,omitempty"`
		Data     []byte `cbor:"4,keyasint,omitempty"`
		Size     int    `cbor:"5,keyasint,omitempty"` // total size of a fragmented event; 0 if Data is complete
		Last     bool   `cbor:"6,keyasint,omitempty"` // the event is the call's response
	}

	deliverRequest struct {
		Session string `cbor:"1,keyasint"`
		// Key 2 is reserved, because release 0.8 sends it.
		Number  uint64 `cbor:"3,keyasint"` // the request's ID
		Message []byte `cbor:"4,keyasint"`
	}

	deliverResponse struct {
		Taken bool `cbor:"1,keyasint,omitempty"` // a pending request accepted it
	}

	cancelRequest struct {
		Session string           `cbor:"1,keyasint"`
		Request string           `cbor:"2,keyasint"` // JSON-RPC ID of the call, as JSON
		Act     cancelKind       `cbor:"4,keyasint,omitempty"`
		User    record.Principal `cbor:"5,keyasint,omitzero"` // owner of the session
	}

	cancelResponse struct {
		Running  int  `cbor:"1,keyasint,omitempty"` // calls in flight with that ID
		Answered bool `cbor:"2,keyasint,omitempty"` // such a call just finished
	}

	listenRequest struct {
		Sessions []openStreams `cbor:"1,keyasint"` // at most listenBatch
	}

	listenResponse struct {
		Sessions []openStreams `cbor:"1,keyasint,omitempty"` // in request order
	}

	// openStreams lists a session's GET streams on one node.
	openStreams struct {
		Session string      `cbor:"1,keyasint"`
		Ranks   []uint64    `cbor:"2,keyasint,omitempty"` // ascending
		Streams []record.ID `cbor:"3,keyasint,omitempty"` // parallel to Ranks
		Before  bool        `cbor:"4,keyasint,omitempty"` // a stream has been opened before
		After   []record.ID `cbor:"5,keyasint,omitempty"` // parallel to Ranks; the stream resumed from, or zero
	}

	closeRequest struct {
		Session string    `cbor:"1,keyasint"`
		Stream  record.ID `cbor:"2,keyasint"`
	}

	adoptRequest struct {
		Session string      `cbor:"1,keyasint"`
		Stream  record.ID   `cbor:"2,keyasint"`
		Owner   string      `cbor:"3,keyasint"`
		Events  []wireEvent `cbor:"4,keyasint"` // the whole stream, ending with the response
	}

	seenRequest struct {
		Sessions []string `cbor:"1,keyasint"` // record IDs; at most seenBatch
	}

	// seenResponse lists the sessions that have unreported activity or something open on the
	// responding node.
	seenResponse struct {
		Ago       map[string]uint64 `cbor:"1,keyasint,omitempty"` // ms since last use, by record ID
		Working   []string          `cbor:"2,keyasint,omitempty"` // with a call in flight
		Listening []string          `cbor:"3,keyasint,omitempty"` // with a GET stream
		Called    []string          `cbor:"4,keyasint,omitempty"` // new sessions that have made a call
	}

	// sendRequestArgs sends a server-to-client request that belongs to no call on a GET stream.
	sendRequestArgs struct {
		Session string    `cbor:"1,keyasint"`
		Stream  record.ID `cbor:"2,keyasint"`
		Message []byte    `cbor:"3,keyasint"`
		Before  record.ID `cbor:"4,keyasint,omitzero"`  // stream it was last sent on, or zero
		Event   uint64    `cbor:"5,keyasint,omitempty"` // its event number on that stream
	}

	sendRequestReply struct {
		Event uint64 `cbor:"1,keyasint,omitempty"` // event number on the stream; 0 if the client already had it
	}

	recordRequest struct {
		Session string           `cbor:"1,keyasint"`
		ID      string           `cbor:"2,keyasint,omitempty"` // client-facing ID; set when serving a client request
		User    record.Principal `cbor:"3,keyasint,omitzero"`  // sender of that request
		Call    record.ID        `cbor:"4,keyasint,omitzero"`  // if set, fetch this call's record instead
	}

	recordResponse struct {
		Session record.Session `cbor:"1,keyasint,omitzero"`
		Call    record.Call    `cbor:"2,keyasint,omitzero"`
	}

	proposeRequest struct {
		Home     home   `cbor:"1,keyasint"`
		Proposal []byte `cbor:"2,keyasint"` // encoded as in an envelope
	}

	proposeResponse struct {
		Outcome  fsm.Outcome `cbor:"1,keyasint"`
		Replayed bool        `cbor:"2,keyasint,omitempty"`
	}

	pollRequest struct {
		Home    home     `cbor:"1,keyasint"`
		Open    []string `cbor:"2,keyasint,omitempty"` // at most pollBatch
		GivenUp []string `cbor:"3,keyasint,omitempty"` // sessions to end; at most pollBatch
	}

	pollResponse struct {
		Sessions []sessionStatus `cbor:"1,keyasint,omitempty"` // at most pollBatch
	}

	// A sessionStatus is a session's status on its home node. A missing session is reported as
	// dead.
	sessionStatus struct {
		Session  string              `cbor:"1,keyasint"`
		State    record.SessionState `cbor:"2,keyasint"`
		ByAdmin  bool                `cbor:"3,keyasint,omitempty"`
		Revision uint64              `cbor:"4,keyasint,omitempty"`
	}

	listRequest struct {
		Backend record.Backend `cbor:"1,keyasint"`
		Query   Query          `cbor:"2,keyasint"`
	}

	listResponse struct {
		Sessions []record.Session `cbor:"1,keyasint,omitempty"`
		More     bool             `cbor:"2,keyasint,omitempty"` // more sessions may follow Last
		Last     string           `cbor:"3,keyasint,omitempty"` // ID of the last record scanned
	}

	empty struct{}
)

// serve registers the handlers for peer operations.
func (s *Sessions) serve() {
	s.node.Handle(opRead.ServedBy(s.serveRead))
	s.node.Handle(opDeliver.ServedBy(s.serveDeliver))
	s.node.Handle(opCancel.ServedBy(s.serveCancel))
	s.node.Handle(opListen.ServedBy(s.serveListen))
	s.node.Handle(opClose.ServedBy(s.serveClose))
	s.node.Handle(opAdopt.ServedBy(s.serveAdopt))
	s.node.Handle(opSeen.ServedBy(s.serveSeen))
	s.node.Handle(opSendRequest.ServedBy(s.serveSendRequest))
	s.node.Handle(opRecord.ServedBy(s.serveRecord))
	s.node.Handle(opPropose.ServedBy(s.servePropose))
	s.node.Handle(opPoll.ServedBy(s.servePoll))
	s.node.Handle(opChanged.ServedBy(s.serveChanged))
	s.node.Handle(opList.ServedBy(s.serveList))
}

// nodesFor is how long the list of other nodes is cached.
const nodesFor = time.Second

// A nodeList caches the names of the other nodes.
type nodeList struct {
	mu    sync.Mutex
	at    time.Time
	names []string // read-only
}

// OtherNodes returns the other members of the cluster, whether or not they are running. The caller
// must not modify the result.
func (s *Sessions) OtherNodes() []string {
	n := &s.nodes
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.at.IsZero() || time.Since(n.at) > nodesFor {
		status := s.node.Status()
		names := slices.Concat(status.Voters, status.Replicas)
		n.names = slices.DeleteFunc(names, func(name string) bool { return name == s.self })
		n.at = time.Now()
	}
	return n.names
}

// callPeers calls op on all other nodes concurrently, with the timeout limit. It returns the
// successful responses by node and reports whether every node responded.
func callPeers[Q, A any](ctx context.Context, s *Sessions, limit time.Duration, op peer.Op[Q, A], q Q) (answers map[string]A, all bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	nodes := s.OtherNodes()
	responses := supervise.Map(nodes, func(node string) *A {
		a, err := op.Call(ctx, s.node, node, q)
		if err != nil {
			s.log.Debug("cannot query a node about a session", "node", node, "op", uint16(op), "error", err)
			return nil
		}
		return &a
	})
	answers = make(map[string]A, len(nodes))
	for i, a := range responses {
		if a != nil {
			answers[nodes[i]] = *a
		}
	}
	return answers, len(answers) == len(nodes)
}

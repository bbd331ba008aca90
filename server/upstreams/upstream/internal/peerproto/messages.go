package peerproto

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode/peerop"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// Operations between nodes (docs/format/peer.md). Those that return a type of package upstream are
// declared there.
var (
	OpOpen          = Op[Operation, OpenResponse](peerop.UpstreamOpen) // open a session with a process on the receiving node
	OpCall          = Op[Operation, CallResponse](peerop.UpstreamCall) // send a request and return the response
	OpNotify        = Op[Operation, Empty](peerop.UpstreamNotify)      // send a notification
	OpListen        = Op[Operation, Empty](peerop.UpstreamListen)      // stream the messages sent outside calls
	OpEnd           = Op[Operation, Empty](peerop.UpstreamEnd)         // stop the process that belongs to a session
	OpUpdate        = Op[Update, Empty](peerop.UpstreamUpdate)         // relay a message to the node that started an operation
	OpServerRequest = Op[Update, []byte](peerop.UpstreamRequest)       // relay a server-to-client request to that node

	OpProgress = Op[ProgressRequest, ProgressResponse](peerop.UpstreamProgress) // deliver a progress notification if the receiving node has its call
	OpReclaim  = Op[ReclaimRequest, ReclaimResponse](peerop.UpstreamReclaim)    // cancel a forwarded call whose client has left
	OpIdle     = Op[IdleRequest, IdleResponse](peerop.UpstreamIdle)             // find or stop the longest-idle process of an absent user

	OpFollow = Op[Operation, Empty](peerop.UpstreamFollow) // relay the GET stream of a common session, if the receiving node has it
)

type (
	// An Operation is a request forwarded to the node that holds a process or connection.
	Operation struct {
		Alias   string `cbor:"1,keyasint"`
		Caller  Caller `cbor:"2,keyasint"`
		Message []byte `cbor:"3,keyasint,omitempty"`
		ID      uint64 `cbor:"4,keyasint,omitempty"` // assigned by the sender, for OpUpdate and OpServerRequest; 0 means no callbacks
		Watch   Watch  `cbor:"5,keyasint,omitzero"`  // for OpListen
		Span    Span   `cbor:"6,keyasint,omitzero"`  // trace context
		Recheck bool   `cbor:"7,keyasint,omitempty"` // for OpCall: send UpdateRecheck if the call has to wait

		// Revision is the revision of the upstream's record at the sender, for OpOpen and OpCall.
		Revision uint64 `cbor:"8,keyasint,omitempty"`

		// Key 9 is reserved, because release 0.8 sends it.
	}

	// A Caller identifies the client of an operation.
	Caller struct {
		Principal    record.Principal   `cbor:"1,keyasint"`
		Session      string             `cbor:"2,keyasint,omitempty"`
		Capabilities []byte             `cbor:"3,keyasint,omitempty"`
		ClientInfo   []byte             `cbor:"4,keyasint,omitempty"`
		Attachment   *record.Attachment `cbor:"5,keyasint,omitempty"`
		Version      string             `cbor:"6,keyasint,omitempty"`
		Modern       bool               `cbor:"7,keyasint,omitempty"`
		LogLevel     string             `cbor:"8,keyasint,omitempty"`
		Sender       *Sender            `cbor:"9,keyasint,omitempty"`  // only for an upstream that identifies callers
		NewCall      bool               `cbor:"10,keyasint,omitempty"` // only for a balanced upstream
		AtMostOnce   bool               `cbor:"11,keyasint,omitempty"`
		Instance     *receipt.Instance  `cbor:"12,keyasint,omitempty"`
		Tasks        bool               `cbor:"13,keyasint,omitempty"`
		NoInput      bool               `cbor:"14,keyasint,omitempty"`
		Holder       record.Holder      `cbor:"15,keyasint,omitzero"` // zero below cluster version 9
	}

	// A Sender describes how the client of an operation authenticated.
	Sender struct {
		Delegated bool                `cbor:"1,keyasint,omitempty"`
		ClientID  string              `cbor:"2,keyasint,omitempty"`
		Groups    []string            `cbor:"3,keyasint,omitempty"`
		Header    map[string][]string `cbor:"4,keyasint,omitempty"` // the headers to forward
	}

	// A Watch selects the notifications that a listener wants.
	Watch struct {
		Tools     bool     `cbor:"1,keyasint,omitempty"`
		Prompts   bool     `cbor:"2,keyasint,omitempty"`
		Resources bool     `cbor:"3,keyasint,omitempty"`
		URIs      []string `cbor:"4,keyasint,omitempty"`
		Asks      bool     `cbor:"5,keyasint,omitempty"` // the listener handles requests outside calls
	}

	// An OpenResponse is the response to OpOpen.
	OpenResponse struct {
		Initialize []byte `cbor:"1,keyasint,omitempty"`
		Version    string `cbor:"2,keyasint,omitempty"`
		Discover   []byte `cbor:"3,keyasint,omitempty"`
		Dual       bool   `cbor:"4,keyasint,omitempty"`
		// Key 5 is reserved.
	}

	// An Update is a message for an operation that is still running.
	Update struct {
		ID      uint64     `cbor:"1,keyasint"` // operation ID
		Kind    UpdateKind `cbor:"2,keyasint"`
		Message []byte     `cbor:"3,keyasint,omitempty"` // for UpdateMessage
		Refused []string   `cbor:"4,keyasint,omitempty"` // for UpdateStreamOpen: URIs whose subscriptions were rejected
		Size    int64      `cbor:"5,keyasint,omitempty"` // for UpdateResultSize
	}

	// An UpdateKind is the type of an update.
	UpdateKind uint8

	// A Chunk is one chunk of a body that a later message refers to.
	Chunk struct {
		Body   uint64 `cbor:"1,keyasint"`
		Offset int    `cbor:"2,keyasint,omitempty"`
		Size   int    `cbor:"3,keyasint"` // size of the whole body
		Data   []byte `cbor:"4,keyasint"`
	}

	// A ProgressRequest is a notification from the GET stream of an upstream session.
	ProgressRequest struct {
		Alias   string `cbor:"1,keyasint"`
		Session string `cbor:"2,keyasint,omitempty"` // upstream session ID
		Message []byte `cbor:"3,keyasint"`
	}

	// A ProgressResponse is the response to OpProgress.
	ProgressResponse struct {
		Delivered bool `cbor:"1,keyasint,omitempty"`
	}

	// A ReclaimRequest is the request of OpReclaim.
	ReclaimRequest struct {
		Alias string           `cbor:"1,keyasint"`
		User  record.Principal `cbor:"2,keyasint"` // who needs a slot
	}

	// A ReclaimResponse is the response to OpReclaim.
	ReclaimResponse struct {
		Reclaimed bool `cbor:"1,keyasint,omitempty"`
	}

	// An IdleRequest is the request of OpIdle.
	IdleRequest struct {
		Alias string `cbor:"1,keyasint"`
		Stop  bool   `cbor:"2,keyasint,omitempty"`
	}

	// An IdleResponse is the response to OpIdle.
	IdleResponse struct {
		Found  bool  `cbor:"1,keyasint,omitempty"`
		Millis int64 `cbor:"2,keyasint,omitempty"` // since the process's last call
	}

	// A StatusRequest is the request of OpProcesses, OpLog and OpHealth.
	StatusRequest struct {
		Alias string `cbor:"1,keyasint"`
		Lines int    `cbor:"2,keyasint,omitempty"` // for OpLog: maximum number of lines
	}

	// Empty is the response of an operation that has no result.
	Empty struct{}
)

// Kinds of updates.
const (
	UpdateMessage    UpdateKind = 1 // a notification
	UpdateStreamOpen UpdateKind = 2 // for OpListen: the stream is open
	UpdateRecheck    UpdateKind = 3 // for OpCall: the call has waited; an error prevents its send
	UpdateResultSize UpdateKind = 4 // for OpCall: a large result follows when the receiver has memory for it
)

// A Span is the trace context of a forwarded operation.
type Span struct {
	Parent     string `cbor:"1,keyasint,omitempty"` // traceparent of a recorded span
	State      string `cbor:"2,keyasint,omitempty"`
	Baggage    string `cbor:"3,keyasint,omitempty"`
	Unrecorded string `cbor:"4,keyasint,omitempty"` // the client's traceparent, if no span is recorded
}

package upstream

import "github.com/mcpraft/mcpraft/fsm/record"

// firstOp equals raftnode.FirstOp, the first operation number that is available to other packages.
const firstOp uint16 = 256

// Operations between nodes (docs/format/peer.md). The numbers are permanent.
const (
	opOpen    = firstOp + 34 // open a session with a process on the receiving node
	opCall    = firstOp + 35 // send a request and return the response
	opNotify  = firstOp + 36 // send a notification
	opListen  = firstOp + 37 // stream the messages sent outside calls
	opEnd     = firstOp + 38 // stop the process that belongs to a session
	opUpdate  = firstOp + 39 // relay a message to the node that started an operation
	opAsk     = firstOp + 40 // relay a server-to-client request to that node
	opPart    = firstOp + 41 // one chunk of a body that is too large for a frame
	opProcess = firstOp + 42 // get the status of processes
	opLog     = firstOp + 43 // get the logs of processes
	opHealth  = firstOp + 44 // get the receiving node's view of an upstream's health

	opProgress = firstOp + 45 // deliver a progress notification if the receiving node has its call
)

type (
	// An operation is a request forwarded to the node that holds a process or connection.
	operation struct {
		Alias   string     `cbor:"1,keyasint"`
		Caller  wireCaller `cbor:"2,keyasint"`
		Message []byte     `cbor:"3,keyasint,omitempty"`
		ID      uint64     `cbor:"4,keyasint,omitempty"` // assigned by the sender, for opUpdate and opAsk; 0 means no callbacks
		Watch   wireWatch  `cbor:"5,keyasint,omitzero"`  // for opListen
		Span    wireSpan   `cbor:"6,keyasint,omitzero"`  // trace context
	}

	// A wireCaller identifies the client of an operation.
	wireCaller struct {
		Principal    record.Principal   `cbor:"1,keyasint"`
		Session      string             `cbor:"2,keyasint,omitempty"`
		Capabilities []byte             `cbor:"3,keyasint,omitempty"`
		ClientInfo   []byte             `cbor:"4,keyasint,omitempty"`
		Attachment   *record.Attachment `cbor:"5,keyasint,omitempty"`
		Version      string             `cbor:"6,keyasint,omitempty"`
		Modern       bool               `cbor:"7,keyasint,omitempty"`
		LogLevel     string             `cbor:"8,keyasint,omitempty"`
	}

	// A wireWatch selects the notifications that a listener wants.
	wireWatch struct {
		Tools     bool     `cbor:"1,keyasint,omitempty"`
		Prompts   bool     `cbor:"2,keyasint,omitempty"`
		Resources bool     `cbor:"3,keyasint,omitempty"`
		URIs      []string `cbor:"4,keyasint,omitempty"`
		Asks      bool     `cbor:"5,keyasint,omitempty"` // the listener handles requests outside calls
	}

	// An openedResponse is the response to opOpen.
	openedResponse struct {
		Initialize []byte `cbor:"1,keyasint,omitempty"`
		Version    string `cbor:"2,keyasint,omitempty"`
		Discover   []byte `cbor:"3,keyasint,omitempty"`
		Dual       bool   `cbor:"4,keyasint,omitempty"`
	}

	// A news is a message for an operation that is still running.
	news struct {
		ID      uint64   `cbor:"1,keyasint"` // operation ID
		Kind    newsKind `cbor:"2,keyasint"`
		Message []byte   `cbor:"3,keyasint,omitempty"` // for newsMessage
		Refused []string `cbor:"4,keyasint,omitempty"` // for newsStanding: URIs whose subscriptions were rejected
	}

	// A newsKind is the type of an update.
	newsKind uint8

	// A part is one chunk of a body that a later message refers to.
	part struct {
		Body   uint64 `cbor:"1,keyasint"`
		Offset int    `cbor:"2,keyasint,omitempty"`
		Size   int    `cbor:"3,keyasint"` // size of the whole body
		Data   []byte `cbor:"4,keyasint"`
	}

	// A forwardedProgress is a notification from the GET stream of an upstream session.
	forwardedProgress struct {
		Alias   string `cbor:"1,keyasint"`
		Session string `cbor:"2,keyasint,omitempty"` // upstream session ID
		Message []byte `cbor:"3,keyasint"`
	}

	// A progressResponse is the response to opProgress.
	progressResponse struct {
		Delivered bool `cbor:"1,keyasint,omitempty"`
	}

	// A processesRequest is the request of opProcess, opLog and opHealth.
	processesRequest struct {
		Alias string `cbor:"1,keyasint"`
		Lines int    `cbor:"2,keyasint,omitempty"` // for opLog: maximum number of lines
	}

	// An empty is the response of an operation that has no result.
	empty struct{}
)

// Kinds of updates.
const (
	newsMessage  newsKind = 1 // a notification
	newsStanding newsKind = 2 // for opListen: the stream is open
)

// A wireSpan is the trace context of a forwarded operation.
type wireSpan struct {
	Parent     string `cbor:"1,keyasint,omitempty"` // traceparent of a recorded span
	State      string `cbor:"2,keyasint,omitempty"`
	Baggage    string `cbor:"3,keyasint,omitempty"`
	Unrecorded string `cbor:"4,keyasint,omitempty"` // the client's traceparent; older nodes would record a Parent
}

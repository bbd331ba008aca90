package upstream

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/base/receipt"
)

// A Caller identifies the client on whose behalf a request is sent. It determines which upstream
// session is used.
type Caller struct {
	Principal    record.Principal
	Session      string             // ID of the gateway session record; "" for a modern caller
	Capabilities []byte             // client capabilities to declare upstream, raw JSON; nil means {}
	ClientInfo   []byte             // sent only in an unshared upstream session; nil means the gateway's info
	Attachment   *record.Attachment // upstream state of Session, with a plaintext session ID; nil if unknown
	Version      mcp.Version        // the caller's protocol version, offered in an unshared session; "" means the newest
	LogLevel     string             // minimum log level; "" if none was requested

	// Request is the client's request. Without it, the caller cannot use its user's account, and an
	// upstream learns nothing about it beyond Principal.
	Request *exchange.Request

	// Ticket is the configuration under which the operation was authorized. Open, Call and Notify send
	// nothing, and return the error of Ticket.Check, if the upstream's record may be newer.
	Ticket configgate.Ticket

	// Tool is the listed definition under which a tool call was authorized, or nil if there is none.
	Tool []byte

	// QuietFor is how long the client can wait without response headers. Deliver waits that long for the
	// response before it calls Await, but at least 50 ms and at most 250 ms.
	QuietFor time.Duration

	// Streaming, if not nil, is called after Await if the upstream responds to this node with an event stream.
	Streaming func()

	Modern bool // the caller uses the modern era

	// Consumes is set if only the client's request holds the response, and can pass it to mcp.Message.Consume.
	Consumes bool

	// Tasks adds the tasks extension to the Capabilities of a modern request, and NoInput removes elicitation,
	// sampling and roots. They do not affect the choice of a session or process.
	Tasks, NoInput bool

	// AtMostOnce is set for a call with an approval or a claim. Its session and token are verified first,
	// and it is never written twice.
	AtMostOnce bool

	// NewCall is set if the request continues no known call. Its request state, which may be a replay,
	// then gives no access to a held replica.
	NewCall bool

	// Instance, if not nil, is from the receipt of the call's previous request. No other instance
	// receives this request.
	Instance *receipt.Instance

	// StreamsFrom, if not nil, receives the address and the replica of a resumable stream before
	// Sink.Progressed is called. Pass that value to Resume as Instance.
	StreamsFrom *atomic.Pointer[receipt.Instance]

	// Rechecker, if not nil, checks the request of Call again if it has waited since the time Checked.
	Rechecker Rechecker
	Checked   time.Time

	CredentialObserver CredentialObserver // can be nil

	// Origin, if not nil, identifies the call in mcp.Message.Origins. It applies to a process or a
	// connection of this node, where the messages of parallel calls share one stream.
	Origin any

	holder  record.Holder // set by findFor; see resolveHolder
	account Account       // set by findFor; nil if none is needed
	process string        // set by findFor; the ID of the client's own process, or ""

	isolationID uint32       // if not 0, separates the caller from the session that it would share
	replica     replicaID    // if not 0, no other replica is allowed to receive the request
	local       *atomic.Bool // see StayInSession
	followsTask bool         // see FollowTask
	closing     bool         // the caller only ends its session
}

// modernCapabilities returns the capabilities that a modern request of c declares.
func (c *Caller) modernCapabilities() []byte {
	declared := c.Capabilities
	if c.NoInput && declared != nil {
		declared = mcp.WithoutField(mcp.WithoutField(mcp.WithoutField(declared, "sampling"), "elicitation"), "roots")
	}
	if c.Tasks {
		declared = mcp.WithField(declared, []byte("{}"), "extensions", mcp.ExtensionTasks)
	}
	return declared
}

// Opened is an upstream's description of itself.
type Opened struct {
	// Initialize is the raw result of initialize. For a modern upstream, it is an equivalent
	// derived from server/discover.
	Initialize []byte
	// Discover is the raw result of server/discover; nil for a legacy upstream.
	Discover []byte
	Modern   bool
	Version  mcp.Version
	// Dual is set if the upstream also supports the modern era, although this caller does not use
	// it.
	Dual bool
	// Session is the plaintext upstream session ID, to be stored sealed in the caller's Attachment.
	// It is "" if the upstream session is shared or has no ID.
	Session string
	Site    uint8     // index of the URL that has the session
	Replica uint64    // ID of the replica that has the session; see record.Attachment
	Address record.ID // the address that has the session; see record.Attachment
	Cookies []byte    // the session's cookies, in plaintext; see record.Attachment
	Login   uint64    // the account that has the session; see record.Attachment

	Personal bool // each user has an account at the upstream
}

// Attachment returns the upstream session state to store for the upstream alias.
func (o *Opened) Attachment(alias string) *record.Attachment {
	return &record.Attachment{Alias: alias, Protocol: string(o.Version), Session: []byte(o.Session), Site: o.Site, Replica: o.Replica, Address: o.Address, Cookies: o.Cookies, Login: o.Login}
}

// An Await prepares a call whose response does not arrive immediately. It returns the context for
// the rest of the call and the sink for messages that precede the response. It is called at most
// once. If it fails, the call is abandoned, although the upstream may have received it.
type Await func() (context.Context, Sink, error)

// Awaiting returns an Await for a context and a sink that already exist.
func Awaiting(ctx context.Context, s Sink) Await {
	return func() (context.Context, Sink, error) { return ctx, s, nil }
}

// A Sink receives the messages that an upstream sends before the response to a call.
type Sink interface {
	// Notification receives a notification that belongs to the call. Progress carries the caller's
	// own token. It is called by one goroutine at a time, in order of arrival. Reading stops while
	// it blocks.
	Notification(m *mcp.Message)

	// Ask responds to a server-to-client request. Up to MaxAsks run concurrently, each in its own
	// goroutine. ctx ends when the call ends or the upstream cancels the request. The ID of the
	// response is ignored. An error is converted with mcp.FromFault and sent to the upstream.
	Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error)

	// Progressed reports the position of the call's stream, if the upstream assigns event IDs.
	// Another node can pass these IDs to Resume to take over the call. The position is fixed
	// while Ask runs, so that the upstream replays the pending request to that node. request is the
	// ID that was sent to the upstream. It is called by one goroutine at a time.
	Progressed(eventID, upstreamSession string, request mcp.ID)
}

// A Watch selects the notifications that a listener wants. Legacy upstreams do not filter list
// changes, so only URIs affects what they send.
type Watch struct {
	Tools, Prompts, Resources bool     // list changes
	URIs                      []string // resources to watch, by their upstream URIs

	// AnyEra falls back to the modern era if an upstream supports both eras but offers no stream in
	// legacy sessions. Notifications then have the modern format.
	AnyEra bool

	// Ask responds to server-to-client requests that belong to no call. It may outlive Listen: its
	// context ends when the upstream cancels the request or this node discards its client for the
	// upstream. If Ask is nil, such requests are rejected.
	Ask func(ctx context.Context, m *mcp.Message) (*mcp.Message, error)

	// Missed, if not nil, is called when the stream reconnects after a gap that could not be
	// replayed. Notifications may have been lost.
	Missed func()

	// Begun, if not nil, is called once before the first delivery, when the stream is open or the
	// upstream has reported that it offers none. refused lists the URIs whose subscriptions the
	// upstream did not accept.
	Begun func(rejected []string)

	// Hold is set when listening on behalf of an Audience.
	Hold *Hold
}

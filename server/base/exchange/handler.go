package exchange

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// KeepAlive is how long a stream can be idle before the transport sends a comment. Proxies close
// connections that are idle for a minute or less.
const KeepAlive = 15 * time.Second

// MinRetry is the minimum reconnection delay that is sent to clients.
const MinRetry = time.Second

// ComeBack returns an event that tells the client to reconnect, to any node, with the same last
// event ID. Send it as the only event of a stream instead of an error, which would end the stream
// permanently.
func ComeBack(lastEventID string) sse.Event {
	return sse.Event{ID: lastEventID, HasID: lastEventID != "", Retry: MinRetry}
}

// A Stream carries the events that precede the response to a request.
type Stream interface {
	// Send writes and flushes e. The first Send commits the response to an event stream with status
	// 200. Send blocks for at most the transport's write timeout. An error means that the client
	// has disconnected, and all later calls also fail. If the request is JSONOnly, Send drops e and
	// returns nil. It is safe for concurrent use until the Handler's method returns.
	Send(e sse.Event) error
}

// A ResumingStream is a Stream that can continue the response to an earlier request.
type ResumingStream interface {
	// Resumes names that request, so that it gets an error if the transport ends the stream.
	Resumes(request mcp.ID)
}

// An Answer is the final response to a POST request.
type Answer struct {
	Message *mcp.Message // nil means 202 Accepted without a body
	Status  int          // HTTP status; 0 means 200; ignored once a stream is open
	Session string       // value of Mcp-Session-Id; set only by initialize
	EventID string       // ID of the event that carries Message on an open stream, or ""
}

// A Handler serves the requests of one MCP endpoint. Its methods are called concurrently, each on
// its request's goroutine.
//
// The context is canceled when the client disconnects, its credentials expire or are revoked, or
// the node stops. The Handler decides the effect: it cancels a modern request and lets a legacy
// request continue.
//
// Errors are or wrap a *fault.Error. The transport responds with the HTTP status from the table in
// internal/fault and a JSON-RPC body from mcp.FromFault with the request's JSON-RPC ID. On an open
// stream it sends only the body. Failures for which MCP defines a code and status are returned as
// an Answer.
type Handler interface {
	// Post handles a single client message. For a notification or a response, it returns an Answer
	// without a Message.
	Post(ctx context.Context, r *Request, m *Message, s Stream) (Answer, error)

	// Batch handles a JSON-RPC array (protocol versions up to 2025-03-26). It returns the responses
	// in request order; no responses means status 202. On an open stream, each response is one
	// event. If Batch returns an error, no message was processed. Otherwise it has called Ended on
	// each message.
	Batch(ctx context.Context, r *Request, batch []*Message, s Stream) ([]*mcp.Message, error)

	// Listen serves a GET request and sends on s until the stream ends. An error before the first
	// Send becomes an ordinary response, such as 405 if there is no stream. After the first Send,
	// the transport closes the connection with or without an error.
	Listen(ctx context.Context, r *Request, s Stream) error

	// End serves a DELETE request. A nil error (status 204) means that the session has ended.
	End(ctx context.Context, r *Request) error

	// Block returns the fast path for the batch of messages from one read of a Connection, or nil. It runs on
	// the goroutine that reads them. Authorization is evaluated once for the batch, no earlier than the call.
	Block(ctx context.Context, r *Request) Responder
}

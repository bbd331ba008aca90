package exchange

import "context"

// A Connection carries all messages of one client in both directions, over any transport.
// Connections are comparable, and all requests of a connection have the same value.
type Connection interface {
	// Write sends newline-terminated messages in a single write and does not retain lines. It
	// blocks for at most the transport's write timeout. An error means that the client has
	// disconnected. It is safe for concurrent use.
	Write(lines []byte) error

	// Go runs f in a goroutine that the connection waits for. The context is canceled when the
	// connection ends.
	Go(f func(ctx context.Context))
}

// A Detachable is the Stream of a request on a Connection. The request can stay open without a
// goroutine.
type Detachable interface {
	Stream

	// Detach keeps the request open after Post returns. The return values of Post are ignored, and
	// the Handler must instead call end once, from any goroutine. The request's context and Stream
	// remain valid until then. The Handler must call end soon after the context is done. Like
	// Connection.Write, end can block.
	Detach() (end func(Answer, error))
}

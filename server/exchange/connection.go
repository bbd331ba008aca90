package exchange

import "context"

// A Connection carries all messages of one client in both directions, whatever its transport. It can be
// compared: the requests of one connection have the same.
type Connection interface {
	// Write sends messages in one piece, each followed by a line feed, and does not keep lines. It waits
	// while the client does not read, at most for the carrier's write timeout; an error means that the
	// client is gone. Any goroutine may call it.
	Write(lines []byte) error

	// Go runs f on a goroutine that the connection waits for. The context ends with the connection.
	Go(f func(ctx context.Context))
}

// A Detachable is the Stream of a request on a Connection. Its request can stay open without a goroutine.
type Detachable interface {
	Stream

	// Detach keeps the request open after Post has returned: what Post returns is dropped, and the
	// Handler calls end instead, once, from any goroutine. Until then the context of the request and the
	// Stream stay as they are; the Handler calls end soon after that context has ended. End may wait as
	// Connection.Write does.
	Detach() (end func(Answer, error))
}

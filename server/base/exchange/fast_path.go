package exchange

import (
	"context"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Quick is a Handler with a fast path, which handles some messages of a Connection on the
// goroutine that reads them.
type Quick interface {
	// Block returns a Responder for the batch of messages from one read. Authorization is evaluated
	// once for the batch, no earlier than the call to Block.
	Block(ctx context.Context, r *Request) Responder
}

// A Responder handles one batch. It is not safe for concurrent use.
type Responder interface {
	// Respond returns the result of a request, or consumes a notification, if the message is valid
	// and needs no upstream or other node. The effect is the same as with Post. If done is false,
	// the caller must use Post. Respond does not retain g.
	Respond(g *mcp.FastParse) (result []byte, done bool)
}

package exchange

import (
	"context"

	"github.com/mcpraft/mcpraft/server/mcp"
)

// A Quick is a Handler that deals with some messages of a Connection on the goroutine that reads them.
type Quick interface {
	// Block gives what answers the messages that one read has brought. Who may do what is decided once for all of
	// them, not before Block is called.
	Block(ctx context.Context, r *Request) Responder
}

// A Responder is used by one goroutine, for one block.
type Responder interface {
	// Respond gives the result of a request, or takes a notification, if no upstream and no other node is needed
	// and nothing is wrong with it. Post would do the same; when done is false, it has to. Respond does not keep g.
	Respond(g *mcp.Glance) (result []byte, done bool)
}

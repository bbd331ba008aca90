package exchange

import (
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Responder handles one batch. It is not safe for concurrent use.
type Responder interface {
	// Respond returns the result of a request, or consumes a notification, if the message is valid
	// and needs no upstream or other node. The effect is the same as with Post. If done is false,
	// the caller must use Post. Respond does not retain g.
	Respond(g *mcp.FastParse) (result []byte, done bool)
}

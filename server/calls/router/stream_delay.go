package router

import (
	"time"

	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// An event stream costs as much as the rest of a call, but many clients need early response headers. If the
// connection breaks before them, the Python SDK closes the whole client, and browsers and OkHttp send the
// request again. The Rust SDK can hold back its next message until they arrive.
const (
	// DefaultStreamAfter is the delay of the event stream for most clients, unless Config.StreamAfter is set.
	DefaultStreamAfter = 50 * time.Millisecond

	// lateStreamAfter is the delay for clients that need no early headers. No other node could resume a
	// younger call, because it has no checkpoint.
	lateStreamAfter = 2 * time.Second
)

// streamDelay returns the time from the arrival of q until its response becomes an event stream.
func (r *Router) streamDelay(q *exchange.Request) time.Duration {
	switch {
	case r.streamAfter != 0:
		return r.streamAfter
	case q.Connection == nil && (q.Agent == "node" || q.Agent == "undici"): // the fetch of Node.js
		return lateStreamAfter
	}
	return DefaultStreamAfter
}

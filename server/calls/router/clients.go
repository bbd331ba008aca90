package router

import (
	"cmp"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/defaults"
)

// An adaptation changes the framing of responses for one client of Streamable HTTP.
type adaptation struct {
	streamAfter time.Duration // replaces defaults.StreamAfter

	// maxEvent is the size of the largest event that the client reads, or 0 for any size. Such a client accepts
	// larger results as JSON, so only the upstream or a keep-alive starts its stream.
	maxEvent int
}

// adaptations holds every adaptation to a particular client, by the product name in its User-Agent. Prefer a rule
// that is right for all clients. docs/reference/compatibility.md has the same rows.
var adaptations = map[string]adaptation{
	// The fetch of Node.js 18 and later, which the TypeScript SDK 1 and 2 use, needs no early headers. No other node
	// could resume a younger call, because it has no checkpoint.
	"node":   {streamAfter: 2 * time.Second},
	"undici": {streamAfter: 2 * time.Second},

	// The Python SDK 2, as of 2.4, fails a call whose response is an event of more than 1 MiB. Google ADK,
	// as of 2.17, replaces that SDK's User-Agent.
	"python-httpx2": {streamAfter: exchange.KeepAlive, maxEvent: 1 << 20},
	"google-adk":    {streamAfter: exchange.KeepAlive, maxEvent: 1 << 20},
}

// adaptationOf returns the adaptation for the sender of q, or the zero value.
func adaptationOf(q *exchange.Request) adaptation {
	if q.Connection != nil {
		return adaptation{}
	}
	product, _, _ := strings.Cut(q.Agent, "/")
	return adaptations[product]
}

// streamDelay returns the time from the arrival of q until its response becomes an event stream.
func (r *Router) streamDelay(q *exchange.Request) time.Duration {
	return cmp.Or(r.streamAfter, adaptationOf(q).streamAfter, defaults.StreamAfter)
}

// mirrorsStream reports whether the response to q becomes an event stream when the upstream's response does.
func (r *Router) mirrorsStream(q *exchange.Request) bool {
	return r.streamAfter == 0 && adaptationOf(q).maxEvent != 0
}

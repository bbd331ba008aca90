package session

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Protocol versions without sessions have no resumable streams either: losing the stream cancels
// the call. Some clients, including the TypeScript SDK, do not notice the loss. They reconnect only
// if an event had an ID, and otherwise wait for the response until they time out. The gateway
// therefore sends an event ID, and a client that reconnects with it receives an error.

// Bookmark returns an event ID for the stream of a sessionless request, or "" if the request ID is
// too long to encode. tool is as in CallOptions.
func (s *Sessions) Bookmark(p record.Principal, request mcp.ID, tool bool) string {
	if len(request) > maxRequestID {
		return ""
	}
	t := token{kind: tokenEvent, node: s.self, stream: s.newCallStreamID(tool), request: request}
	return t.format(s.keys, bookmarksOf(p))
}

// Broken returns the error response for a client that reconnects with a Bookmark. ok is false if
// lastEventID is not a bookmark of p. requestID identifies the GET request.
func (s *Sessions) Broken(p record.Principal, lastEventID, requestID string) (response []byte, ok bool) {
	t, ok := parseToken(s.keys, bookmarksOf(p), lastEventID)
	if !ok || t.request == "" {
		return nil, false
	}
	err := fault.New(fault.OutcomeUnknown, "the stream ended before the response: the call was canceled, or its node was lost; it may have been executed: %w", mcp.ErrNodeLost).
		WithHint("check whether it took effect before you retry")
	return responseOn(t.stream, mcp.Failed(t.request, mcp.FromFault(err, requestID)), true), true
}

// bookmarksOf returns the value that binds a bookmark to p in place of a session ID. It is never a
// valid session ID.
func bookmarksOf(p record.Principal) string { return "\x00" + p.Issuer + "\x00" + p.Subject }

// Package http1 is the HTTP/1.1 fast path of the MCP port. It serves the two kinds of request that
// make up nearly all traffic, and passes every other kind to net/http. Both call the same
// http.Handler, so admission and responses are decided in one place, server/calls/frontend. Start with New.
//
// # What it serves
//
// The fast path serves POST over HTTP/1.1, with or without TLS, to a path of unreserved characters.
// The request must have exactly one Host and one Content-Length, and no header that changes message
// framing or connection handling. It also serves such a GET if it has an Mcp-Session-Id and no body,
// because a stream then takes less memory. Anything else goes to net/http with all bytes read so far,
// and the connection then stays there. That includes HTTP/2, failed TLS handshakes, other methods,
// chunked or large bodies, Expect, Upgrade, folded or unusual headers, a line that ends without a
// carriage return, and a head above MaxHead.
//
// The fast path therefore never rejects a request and never guesses. For any request that it
// accepts, net/http would read the same method, path, headers and body. A fuzz target checks this.
// The only difference is that Content-Length is in Request.ContentLength, and not in Request.Header.
//
// # Guarantees
//
//   - The requests of a connection are answered in order, also when they are pipelined.
//   - A small response of known length is sent in one write, with its head. A response that is
//     flushed before its end is chunked.
//   - The connection is closed if the TLS handshake takes longer than ReadHeaderTimeout, if a new
//     connection is silent for that long, or if a head is incomplete that long after its first
//     byte. An idle connection is closed after IdleTimeout, or up to a second earlier. The handler
//     limits bodies and responses with the deadlines of http.ResponseController.
//   - A request's context ends when its client disconnects. For a POST, detection starts after
//     watchAfter, because it costs a goroutine and a system call, and most have finished by then.
//   - A connection costs one goroutine and, while it is idle, a read buffer of bufferSize. It has
//     no buffer during a GET.
//
// A handler must not use the request or the writer after it returns, although net/http tolerates
// that. Both are reused for the next request on the connection.
package http1

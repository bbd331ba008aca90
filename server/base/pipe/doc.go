// Package pipe carries MCP messages in both directions, in order, over one connection, until either
// end closes it.
//
// A client calls Open on a [Transport] to get a [Pipe], and a server wraps an accepted connection
// with [New]. Each transport has a [Wire] implementation, so users of a Pipe do not depend on the
// transport.
//
//	tcp.go        one message per line; tls:// is the same over TLS
//	websocket.go  one message per text frame
//	sse.go        HTTP+SSE (2024-11-05): events one way, POSTs the other; events.go is the server
//	stdio.go      one message per line, on two streams
//
// The Streamable HTTP client, which fails over between nodes, is a Wire in cmd/mcpraft/stdiobridge. Nodes
// serve Streamable HTTP without a Pipe, because its requests are independent.
//
// # Guarantees
//
//   - Messages are delivered in batches. A batch holds all messages from one read, neither copied
//     nor parsed.
//   - Messages sent during a write are coalesced into the next write.
//   - A peer that does not read blocks only the goroutines that send to it, and its queue is
//     bounded.
//   - A peer that has stopped sending still receives messages.
//   - An idle Pipe uses 4 KiB and one reading goroutine.
//
// The package does not interpret or authorize messages.
package pipe

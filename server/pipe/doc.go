// Package pipe carries MCP messages both ways, in order, over one connection, until one end closes it.
//
// There is one contract: a [Transport] opens a [Pipe], which sends and is closed. What differs between
// transports is a [Wire], and nobody above a Pipe can tell which one it has.
//
//	tcp.go        a line is a message; tls:// is the same behind TLS
//	websocket.go  a text frame is a message
//	sse.go        HTTP+SSE of 2024-11-05: events one way, POSTs the other; events.go is the server's end
//	stdio.go      a line is a message, on two streams
//
// Streamable HTTP, which goes from node to node, is a Wire of server/bridge. A node serves it without
// a Pipe: there each request stands alone.
//
// # What is promised
//
//   - Messages arrive by the block: all that one read has brought, not copied and not parsed.
//   - What is sent while a write is under way leaves in the next one, all at once.
//   - Who does not read holds up those who send to it, and nobody else; what waits for it is bounded.
//   - An end that has stopped sending still gets what is sent to it.
//   - A quiet Pipe holds 4 KiB and the goroutine that reads.
//
// It knows nothing of what a message means, nor of who may send it.
package pipe

// Package exchange defines the interface between MCP transports and the router. The input is one
// parsed request, and the output is one message or a stream of events.
//
// A transport knows its wire protocol (HTTP/1.1 or HTTP/2) and, of MCP, only the envelope. A
// Handler knows MCP but no wire protocol. They exchange a Request, a server/base/mcp message, a Stream
// for events that precede the response, and an Answer. All transports can therefore share one
// router.
//
// The responsibilities are:
//   - The transport limits sizes, authenticates, reads the headers listed in Request, parses the
//     body with mcp.Parse and writes responses. It maps errors to responses with the table in
//     internal/fault, sends a comment on streams that are idle for KeepAlive, and reports the
//     outcome of each message.
//   - The Handler decides everything else. A response becomes a stream as soon as the Handler sends
//     on the Stream.
package exchange

// Package mcpclient is the MCP client used by the command line. A [Client] is one Streamable HTTP
// session of protocol version 2025-11-25, with support for elicitation. Call [New] and then
// [Client.Open].
//
// A session is not tied to a node. If a connection fails before a request is sent, the request goes
// to the next address. If it fails during an event stream, the stream is resumed after the last
// event received, on another address if necessary. A request that may have arrived is never sent
// again.
//
// [Endpoint] implements address failover and does not depend on sessions.
package mcpclient

// Package frontend implements the MCP listener, which passes client messages to an exchange.Handler.
// It serves Streamable HTTP for every protocol version over HTTP/1.1, HTTP/2 and TLS, and
// connections over TCP, WebSocket and HTTP+SSE. It handles transports and the JSON-RPC envelope,
// but does not interpret messages. Start with [New].
//
// # Endpoints
//
//	/mcp                    the aggregate
//	/servers/{alias}/mcp    one upstream
//
// On each endpoint, POST sends a message, GET opens a session's stream, DELETE ends a session, and
// OPTIONS is a CORS preflight. Every path is accepted with and without the path prefix of
// Config.PublicURL.
//
// # Order of admission
//
// The first step that rejects a request ends it, so later steps cost nothing.
//
//  1. A declared body over the limit: 413. A body of undeclared length is limited while it is read.
//  2. Host, on a loopback listener (DNS rebinding), and Origin: 403. Health checks (health.go) are
//     exempt, and end here.
//  3. OPTIONS: the preflight response.
//  4. /.well-known/* and the paths that OAuth clients try: metadata, or JSON 404 responses that
//     stop the clients from registering themselves.
//  5. Unknown paths and methods: 404 and 405, also in JSON.
//  6. Authentication: 401 with a challenge and a readable reason. A blocked caller receives the
//     reason in the response to its message.
//  7. Limits, media type, body, envelope: 429, 503, 415, 413, 400.
//     A full node still reads the body, and admits a message that ends or continues a call.
//  8. The Handler.
//
// Clients usually repeat their headers. If the next request on a connection has identical headers,
// the result of steps 1 to 6 is reused until credentials change or expire.
//
// An HTTP/1.1 connection stays open only after a response from step 7 or 8, so unauthenticated
// clients cannot hold idle connections. An HTTP/2 connection is closed after being idle for
// headerTimeout, until an authenticated client has used it.
//
// Errors at an MCP endpoint are JSON-RPC errors, with the message's ID if it has one. Other paths
// use the error format of the admin API.
//
// # Connections
//
// WebSocket (websocket.go) and HTTP+SSE (events.go) start as HTTP requests and pass steps 1 to 6.
// Over TCP (tcp.go), the first line replaces those steps. All three then become a connection
// (connection.go), whose messages are read in batches (read_batch.go). Messages that have to wait
// become calls (call.go), which are subject to the limits of step 7.
//
// A WebSocket that names a process carries the messages of a server instead (client_process.go).
//
// # Reporting
//
// Each message is reported once to the log and the metrics when it ends (Frontend.report). This
// includes each message of a batch, subscriptions, and requests from which no message was read.
//
// # JSON and event streams
//
// A response is a single JSON body unless the Handler calls Send, which turns it into an event
// stream. An idle stream receives a comment every exchange.KeepAlive. The client must read each
// event within eventTimeout, or longer for a large event, or it is disconnected. Otherwise a stream
// ends only if its credentials are revoked (Recheck) or the node stops. When credentials expire,
// GET streams and subscriptions end, but requests that were already admitted complete.
package frontend

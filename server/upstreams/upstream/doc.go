// Package upstream is the client side of the gateway. It sends messages to the MCP servers that are
// registered with the cluster and returns their responses.
//
//	ups := upstream.New(upstream.Config{Lookup: lookup, …})
//	go ups.Run(ctx)                               // the owner waits for it to return
//	opened, err := ups.Open(ctx, "files", caller) // initialize, or discover
//	answer, receipt, err := ups.Deliver(ctx, "files", caller, request, upstream.Awaiting(ctx, sink))
//
// It supports Streamable HTTP, TCP and WebSocket in both eras, and the HTTP+SSE transport of
// 2024-11-05. Unless the upstream record pins a version, each node detects the era with
// server/discover and initialize, and caches it until a response contradicts it. An inconclusive
// probe (no connection, 5xx, 401) is not cached. child_detect.go detects the era of
// child processes.
//
// All client calls arrive through server/calls/dispatch. Responses to server-to-client requests and
// cancellations do not, nor do the requests that this node sends to open, probe and end sessions.
//
// # Transports
//
// transport.go has the interface that each transport implements, and the table of traits that the shared
// code reads. No other file tests the transport of a record. A REST API (rest.go) appears as a stateless
// server of the modern era.
//
// # Replicas
//
// A balanced upstream has a site for each replica, in a snapshot that follows the record and DNS
// (replica_set.go). siteFor selects a replica for new work. Sessions (replica_session.go), and calls that
// span several requests (instance.go), carry the ID of their replica, so any node can continue them.
//
// # Held connections
//
// With Streamable HTTP, each request is a separate exchange that any node can send. With every
// other transport, a session is tied to a process or connection, modeled as a channel over a link
// (child_link.go, sse_link.go, pipe_link.go). One node holds it under a claim, which is a lock with
// a fencing token. The other nodes forward their requests to that node in one hop (route.go).
//
// A process that a client runs itself is a channel too, but needs no claim. Only that client uses it, at the
// node to which it is attached (client_process.go).
//
// # Internal packages
//
// This package owns sessions, eras, claims and errors. Its internal packages do not depend on it:
//
//   - httpclient sends HTTP requests, and cookiejar stores the cookies of a session.
//   - demux matches the messages of a process or held connection to calls.
//   - stdio holds the state of each process slot.
//   - peerproto defines and encodes the operations between nodes.
//   - health tracks failures, and membudget charges messages to the node's memory budget.
//
// # Guarantees
//
//   - A client's HTTP headers do not reach an upstream, except for the trace context (trace.go) and
//     the headers that its record lists (sender.go). Headers are rebuilt from the outgoing body and,
//     for Mcp-Param-*, from the schema that the upstream listed. The only credential sent is the one
//     that the upstream record names: a cluster credential, a user's account or a file on the node.
//   - Users that an upstream can tell apart share no session, listener or process (account.go).
//   - Cookies that an upstream sets return only to its origin, and only in the upstream session
//     that received them.
//   - A tool call is resent only if its receipt shows that it has not run (delivery.go). Other
//     requests may also be resent after a reused connection fails or a session is replaced.
//     Otherwise, a request that fails midway returns [fault.OutcomeUnknown].
//   - A request with Caller.Instance reaches only that instance (instance.go).
//   - Request IDs and progress tokens are replaced with the gateway's own, and restored in
//     responses. A response must carry the ID that was sent. Any other ID causes an error for that
//     caller only.
//   - One caller reopens a lost upstream session while the others wait. Its subscriptions and log
//     level are restored, and other sessions are unaffected. If the upstream's error is ambiguous,
//     the session is probed, and is retained unless a new session can be opened.
//   - The node never connects to a link-local or metadata address, and connects to a private
//     address only if its configuration allows that. The checked address is the address that is
//     dialed. A proxy configured in the environment resolves names itself; see internal/net/outbound.
//     TCP and WebSocket do not use a proxy.
//   - Memory is bounded. Messages are at most [MaxMessage] bytes and are charged to the node's
//     budget while they are read. The upstream's pool limits calls, and [MaxAsks] limits
//     server-to-client requests per stream. Such requests above 64 KiB are charged to the budget
//     until they are answered, and may use a quarter of [DefaultBudget].
//
// # Scope
//
// The package knows a client only by its identity and session ID. It does not decide what happens
// to notifications, and it does not translate messages between eras. It sets only the protocol's
// own _meta keys, which identify a request, because the headers must match them.
package upstream

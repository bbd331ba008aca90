// Package session manages the sessions of legacy-era MCP clients. Session records are stored in the
// replicated state or on a single node (see Backends). Calls and streams stay on the node that
// accepted them. Any node can serve any request of any session.
//
// Start with New, which returns the node's Sessions. Sessions creates and ends sessions and finds
// them by authenticated IDs that say where to look (docs/format/ids.md). It also carries the
// traffic between a client and the handlers of its requests: calls and their event streams, GET
// streams, server-to-client requests and their responses, and cancellations. It does not depend on
// HTTP, which is behind server/base/exchange, or on upstreams, which the router handles.
//
// Activity also runs on every node and tracks recently used sessions. It writes their latest
// activity to the log in batches, once per third of each session's TTL and again after a jump in
// log time (see Expiry guarantee). Activity is reported only through the log, so a new leader has
// nothing to collect. One million sessions with the default TTL of 30 minutes cost two log entries
// per second.
//
// Expiry runs on the leader. It suspends idle sessions, ends expired sessions and purges old
// tombstones. If a session was not ended by its client, the leader closes the upstream sessions
// listed in its tombstone, whichever node opened them.
//
// # Lifecycle
//
//	initializing → active ⇄ suspended → terminating → dead
//
// Create commits a session before its ID is issued. The next request activates it in the
// background, so no request waits for the log. A session with no open stream and no activity for
// half its TTL is suspended, and any request resumes it. Only an administrator can resume a session
// that an administrator suspended. End marks a session as terminating, which closes its streams on
// all nodes, and then as dead.
//
// # Backends
//
// A record ID identifies where the record is stored (record_store.go). Statements here about the
// log and the leader apply to replicated sessions. Sessions of the memory and node backends are
// stored on the node that created them, their home node. That node runs the same state machine
// without a log (store.go) and does the leader's work for it (local_backend.go). Other nodes fetch
// the record from the home node on every request (remote.go, host.go) and poll it while they have a
// call or stream open (poll.go). docs/guides/sessions.md describes which failures each backend
// survives and when it returns 404.
//
// # Not found
//
// A client that receives 404 abandons its session, so a node returns 404 only with proof: either
// its replica has applied the log entry named in the ID, or it has made a linearizable read.
// Serving a session that the replica knows needs no leader.
//
// Applying a change to a record invalidates the cached copy on every node. A record read before a
// change and cached after it would stay stale permanently, so each cache shard counts its changes
// and rejects records read before the latest change.
//
// # Streams
//
// A call's response is plain JSON unless another message must precede it or CallOptions.StreamAt
// passes. In an event stream, only essential events, namely server-to-client requests and the
// response, get an ID and are retained in a ring on the node that owns the stream. A client can
// resume with an event ID on any node, which fetches the remaining events from the owner.
//
// If the owner is gone and the upstream supports resumption, another node takes over the call using
// its call record, which is written to the log for calls older than 2 s. Only one node can do so,
// because it removes the record first. A client that reconnects again during the takeover waits for
// that node. In every other case the client receives a node_lost error with the ID of its request.
// A call is never silently repeated and never hangs.
//
// Messages that belong to no call go to the session's newest GET stream. The nodes agree among
// themselves on which stream that is (see newest.go). During a partition, each side has a newest
// stream. A server-to-client request outlives the GET stream it was sent on: the client can still
// respond, and it receives the request again with the same ID on its next stream unless it is known
// to have received it. Only the node that sent the request must stay up.
//
// # Expiry guarantee
//
// A session that is used within its TTL, on a node that can reach the leader, never expires. A node
// reports activity within one ReportInterval of when it is due, and the leader adds a Grace of
// several ReportIntervals to every TTL. The state machine rechecks each candidate against the log
// time of the entry and against newer activity.
//
// Log time can jump when the leader changes, and when it catches up with the clocks after a machine
// has slept. Each node then reports all activity within the TTLs again, and the leader expires
// nothing for one Grace, as at the start of its term.
//
// A session may expire late by the sum of Grace, the cleanup interval and one scan of all sessions.
// Time that a machine spends asleep does not count against the sessions that were in use on it.
//
// # Limits
//
// A constant or a Config field limits each of the following: cached sessions; a session's calls,
// server-to-client requests, remembered cancellations and retained responses; the events and bytes
// of a stream; the stream bytes of a session, a principal and the node; and the size of messages
// from other nodes. An idle session uses no goroutine, and an open GET stream uses only its
// transport's goroutine.
package session

// Package ratelimit enforces rate limits and quotas across the cluster. Create [Limits] with [New],
// call [Limits.Run], and then call [Limits.Take] for each call. If its rejection allows a wait, call
// [Limits.Wait].
//
// A call counts against every matching limit. If any limit rejects the call, it counts against
// none. Limits are records in the replicated state, and their usage is tracked in memory. The
// leader owns the counts and leases quota to nodes; see the machine type for the protocol.
//
// The package does not depend on MCP protocol versions or HTTP. Its callers decide how to report a
// rejection to the client.
package ratelimit

// Package cache caches upstream results at three levels: in memory, on the node's disk, and in a
// Redis server that the nodes share. It is called by the dispatcher (server/calls/dispatch), so
// authorization, rate limits and the audit log apply to cached requests too. Create a [Cache] with
// [New], call [Cache.Run], and call [Cache.Consider] for each request.
//
// # Guarantees
//
//   - Caching is opt-in. It applies to lists and reads for which the server returns ttlMs, and to
//     requests that match a cache rule in the upstream's record. Errors, tasks, calls that involved
//     a server-to-client request, and results larger than [MaxResult] bytes are never cached.
//   - A result is served only to the principal that fetched it, unless the rule or the server marks
//     it as public. No result is public if the server has a session for each caller.
//   - A result is not served if its fetch began before a relevant invalidation that this node has
//     received: a change notification from the server, a call to a tool that writes, or
//     [Cache.Clear]. This relies on counters (invalidations.go), not clocks, and also holds for results
//     that other nodes stored in Redis.
//   - A node that has had no contact with the leader for [AwayAfter] serves nothing from the cache,
//     and invalidates everything when it reconnects. Every node also invalidates everything when
//     another node restarts, because that node's last invalidations could be lost.
//   - Values that leave the process are sealed and bound to their keys. An attacker with write
//     access to the store can delete results, but cannot forge or swap them.
//   - A failing level never fails a call. The level is bypassed until a probe succeeds.
//
// The package does not depend on authorization, on how upstreams are reached, or on the names that
// clients use.
package cache

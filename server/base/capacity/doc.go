// Package capacity divides the limits of a node among callers and upstreams, so that none of them can
// fail the calls of the others. [Limits] lists those limits, and a [Limiter] enforces one of them.
//
// A limit has two parts. The common part goes to any holder that asks, so a lone user can have all of it.
// The reserve goes only to holders that hold little, and each gets a fraction of what is still free. A
// holder that fits in neither part reclaims idle connections and calls without a client. If there are none,
// it waits or is rejected. Among waiters, the smallest holder goes first.
//
// A store of results that wait for their clients evicts in the order of a [Retained].
//
// A [Node] owns the node-wide limiters and the alarm. A [Usage] is the context of one client request, and
// carries its holder to every limiter on the call path.
package capacity

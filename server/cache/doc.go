// Package cache keeps results of upstreams that may be given again: in the memory of this
// process, on this node's disk, and in a Redis that nodes share. It stands behind server/door,
// so rights, limits and the audit log have seen a request before it comes here.
//
// # What is guaranteed
//
//   - Only what somebody has allowed is kept: lists and reads for which the server says ttlMs,
//     and what a rule in the upstream's record names. Never an error, a call in which the
//     client was asked, a task, or more than [MaxResult] bytes.
//   - A result goes only to the principal who fetched it, unless the rule or the server says
//     that it is public. A server that has a session for each caller has nothing public.
//   - No result is given whose fetch began before an event that this node has heard of and that
//     is about it: a change that the server told of, a tool that wrote, a clearing. That rests on
//     counters (voids.go), not on clocks, and holds for what other nodes have put into Redis.
//   - A node that has not heard of the leader for [AwayAfter] gives nothing, and forgets
//     everything when it is back. So does every node when another has restarted: its last
//     words may be lost.
//   - What leaves the process is sealed for its key. Who can write there can take results
//     away, but neither forge nor exchange them.
//   - No call fails because of a level. One that fails is left alone until a probe finds it well.
//
// # What it does not know
//
// Who may ask what, how an upstream is reached, and the names that clients use.
package cache

// Package placement assigns work that must run on exactly one node. That work is the child
// processes of stdio upstreams, and the connections to an upstream whose sessions are tied to
// connections. An upstream's connections are placed together, as one child without a command.
//
//	p := placement.New(node, alone, config) // before the node serves
//	go p.Run(ctx)                                       // the owner must wait for it
//	claim, err := p.Find(ctx, name, "mcp-files", 1)     // find or assign the holder
//	token, ok := p.Held(name)                           // does this process hold it now?
//
// Each child is represented by a claim in the replicated state, which has a name, a node, a process
// and a fencing token. Only the leader assigns claims, within its term, so that it can count them
// reliably. Placements are written to the Raft log, but lease renewals are not.
//
// The work for one claim does not grow with the others. The leader decides from counts that it
// updates with each change, and TakeChanges names the claims that a node has to examine again.
//
// # Guarantees
//
// Two nodes never hold the same claim at the same time, regardless of delays, partitions and
// pauses, as long as their clocks run at about the same rate:
//   - A node renews one lease with the leader, which covers all its claims. The leader confirms its
//     leadership with a quorum before it responds. The lease starts only once the node has applied
//     the leader's state. It expires [Lease] after the renewal was sent, by either the monotonic
//     clock or the wall clock.
//   - A node without a lease holds no claims. Held returns false, and Changes signals the owner to
//     kill the running children.
//   - The leader revokes a claim if its holder has not renewed for twice the lease duration,
//     counted from no earlier than the start of the leader's term, or if a newer process has
//     replaced the holder. A live node loses a claim only at its own request.
//   - A child or standby goes only to a node that enforces the sandbox level that its upstream
//     requires. Without a required level, the command must have a sandbox or waive it (see record.SandboxUnlessWaived).
//   - A child that has files goes only to the node with those files (see package homes).
//   - One principal gets at most half of an upstream's children, rounded up.
//   - If an upstream is configured for standbys, its child has a standby as long as another live
//     node offers the command. The standby is a separate claim on that node, which is the first
//     choice when the child moves.
//
// # Dependencies
//
// The package does not depend on what a child is or how it is started. From an upstream it reads
// only the command, the required sandbox level, whether it is enabled, and whether its children have
// standbys.
package placement

// Package raftnode implements one node of the cluster. It runs hashicorp/raft on the durable state
// machine of package fsm and exposes proposals, reads and leader tasks. Only this package
// and its subpackages import the Raft library.
//
//	n, err := raftnode.Start(ctx, raftnode.Config{…})
//	err = n.Ready(ctx)
//	receipt, err := n.Propose(ctx, raftnode.Request{Actor: who, Command: &fsm.RegisterEntry{…}})
//	view, info, err := n.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable})
//	n.LeaderTask("archiver", func(ctx context.Context, term raftnode.Term) error { … })
//	err = n.Close()
//
// # Guarantees
//   - An acknowledged command is on the disks of a majority and is applied once, because retries
//     reuse the original sequence number. An error indicates whether the command may still be
//     applied (fault.OutcomeUnknown) or never will be.
//   - A linearizable read reflects every write acknowledged on any node before the read began. It
//     does not rely on leases or clocks. A bounded read reports a measured upper bound on its
//     staleness.
//   - Leader work is bound to a term. When the term ends, the contexts of leader tasks are canceled
//     and the state machine rejects their commands.
//   - Log time does not follow sudden jumps of the wall clock.
//   - A node cannot participate under the wrong identity. Its Raft server ID includes a random ID
//     of its data directory, and Start rejects a directory whose log and state do not match.
//   - After a disk error, a node never writes to its log again. It calls Config.Fatal once, which
//     exits the process.
//   - A node whose state is found to be corrupt or to differ from the majority's neither serves nor
//     leads.
//
// # Source layout
//
// A command passes through propose.go (admission, sequence numbers, retries) and queue.go (bounds,
// fairness). From there batcher.go appends it to the log or forward.go sends it to the leader, and
// machine.go applies it. A read passes through read.go and index_waiters.go, and freshness.go
// measures the replica's staleness. epoch.go manages a term as leader, leader_task.go runs the
// leader tasks, and clock.go compares clocks and log time. bootstrap.go and members.go handle
// membership. identity.go, startcheck.go, snapshots.go, compact.go and disk.go manage the data
// directory (docs/format/data-directory.md), and offline.go opens that directory while the node is
// stopped. serving.go and withdraw.go decide whether the node should receive traffic,
// slow_disk.go reacts to slow commits, and stall.go collects the reports of a disk that does not respond.
// election_timing.go owns Raft's timeouts. ops.go defines the RPCs between nodes.
//
// # Dependencies
//
// The package does not depend on MCP, HTTP, the admin API or the meaning of commands. External
// dependencies are injected through Config, so a whole cluster can run in one synctest bubble.
package raftnode

// Package clustertest runs clusters of real nodes for tests. The nodes read ordinary configuration
// files, so they have the product's defaults, and tests operate them with the real CLI.
//
// A [Runtime] provides the processes and the network, and each test process has only one:
//
//   - Inside [Run], nodes and commands are goroutines in virtual time, on an in-memory network.
//   - In a suite that calls procs.Main, they are processes on loopback.
//
// Call [Start] first, or [New] to change the settings before the nodes start.
//
// The harness does the waiting. [Node.Kill] returns when the other nodes have noticed the failure, and
// [Cluster.Run] returns when all running nodes have applied the command's writes. For any other
// condition, use [Eventually].
package clustertest

// Package server assembles one mcpraft process: the cluster node, the admin API, the MCP port and
// the supervision tree. It defines the order in which they start and stop. Call [New] and then
// [Server.Run].
//
// # Files
//
// This package holds only assembly; mechanisms belong to the parts. Each file build_PART.go builds one
// part, and ports.go and resources.go build the base. rules.go lists the rules that decide calls.
//
// # Startup
//
// The server sets the memory limit and starts the node, which checks its data directory and opens
// its peer port. It then starts the supervision tree: core, observability, validation and
// transport. The admin port opens before a cluster has formed, so that probes and status work. The
// MCP ports first wait for the rules, for a limited time; see startup.go. Ready waits for the rest.
//
// # Dependencies
//
// Components take their dependencies as arguments, and are built in dependency order. If two components
// need each other, the earlier one gets an adapter that reads the later one when it is called. The MCP
// data plane is built in data_plane.go, for both New and [Simulate].
//
// # Shutdown
//
// When the context of Run is done:
//
//  1. /readyz fails, so that load balancers route elsewhere.
//  2. The ports reject new work. Requests in flight, over plain HTTP and on streams, have
//     Config.Drain to finish. Remaining calls are abandoned and their clients are notified within
//     a further handoverTimeout. Then the connections are closed.
//  3. The tree stops in reverse order. Session activity that is not yet in the log is reported, and
//     unused quota is returned. Both still require the node.
//  4. The node transfers leadership and closes its storage.
//
// If the node reports a fatal error, such as a disk failure or damaged state, nothing is drained.
// Run stops what it can and returns ErrFatal, and the process must exit. The next start reloads the
// state from disk.
package server

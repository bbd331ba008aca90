// Package turn lets nodes go away one at a time: for a restart, an upgrade or a reboot.
//
// The turn is an entry of the registry, taken by compare-and-set. Every release has those, so
// that a cluster of any release can be upgraded in turn. [Take] is the side of the command line;
// a [Watcher] runs in every node, raises the alarm and removes turns that are over.
//
// # Guarantees
//
// A turn is taken only while every member is ready and has caught up, and never expires: while
// its node is not back, nobody else gets it. It is over when whoever took it gives it back, or
// is gone, as after a reboot, and its node is ready again as another process. No two clocks are
// compared for that.
//
// The package does not know what takes a node away.
package turn

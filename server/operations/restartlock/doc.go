// Package restartlock implements the restart lock, which ensures that nodes go down one at a time for a
// restart, an upgrade or a reboot. The command line calls [Take]. Every node runs a [Watcher],
// which raises an alarm for a stuck restart and removes abandoned locks.
//
// The lock is a registry entry acquired by compare-and-set.
//
// # Guarantees
//
// The lock is acquired only while every member is ready and caught up, and the cluster version is
// high enough for this binary to serve. It never expires, so no
// other node gets it until the holder's node is back. The lock ends when its holder releases it. It
// also ends when the holder is gone, as after a reboot, and the node is ready again as a new
// process. This does not require comparing clocks across machines.
//
// The package does not depend on how a node is restarted.
package restartlock

// Package operations decides when the cluster backs up, rotates keys, applies its state directory and
// restarts a node.
//
// Start with archive for backups, keymanager for encryption, and restartlock for rolling restarts.
package operations

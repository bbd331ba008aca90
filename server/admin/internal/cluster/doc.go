// Package cluster serves the admin operations on members, status, health, metrics, diagnostics and
// snapshots. Start with [Handlers.Routes].
package cluster

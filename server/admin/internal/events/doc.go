// Package events serves the admin operations on the audit log, its settings and its sinks. Start
// with [Handlers.Routes].
package events

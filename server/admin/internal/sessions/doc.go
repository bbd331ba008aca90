// Package sessions serves the admin operations on sessions and what they leave in the cluster:
// tasks, approvals, registry entries and cached responses. Start with [Handlers.Routes].
package sessions

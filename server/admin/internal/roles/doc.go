// Package roles serves the admin operations on access rules and API tokens, and explains decisions.
// Start with [Handlers.Routes].
package roles

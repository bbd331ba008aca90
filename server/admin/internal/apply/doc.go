// Package apply serves the admin operations on applies, exports and owners. It also rejects the
// writes of an older client that would drop a field. Start with [Handlers.Routes].
package apply

// Package apply serves the admin operations on applies, exports and owners. It also preserves the
// fields that an older client does not know. Start with [Handlers.Routes].
package apply

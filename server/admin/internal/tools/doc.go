// Package tools serves the admin operations on tools, their reviews and virtual servers. Start with
// [Handlers.Routes].
package tools

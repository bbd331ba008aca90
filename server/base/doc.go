// Package base holds the form of messages, and decides each caller's share of a node. It makes no
// policy decisions.
//
// Start with mcp for messages, exchange for the types that transports and the router share, and capacity
// for shared limits.
package base

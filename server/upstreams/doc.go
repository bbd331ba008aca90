// Package upstreams decides what the MCP servers offer, and how and with which credentials a node
// reaches them.
//
// Start with catalog for the lists of tools, and upstream for the client that calls them.
package upstreams

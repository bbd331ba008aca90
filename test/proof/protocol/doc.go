// Package protocol runs 1,000 tasks while nodes fail, and checks the fake MCP server against the
// conformance suite. make protocol-proof runs it.
package protocol

// Package mcpconn opens MCP sessions through a cluster's gateway and prints their results. Start
// with WithGateway.
package mcpconn

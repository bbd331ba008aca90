// Package fakes provides the MCP servers, identity providers and proxies that tests put around a
// cluster. They listen on the network of clustertest, so they work in real and in virtual time.
package fakes

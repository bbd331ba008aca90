// Package setup compares published stdio servers and real clients before and after mcpraft setup.
// make setup-proof and make setup-agents run it.
package setup

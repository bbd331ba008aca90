// Package goclient provides the MCP clients of tests: sessions of the official Go SDK, and raw clients
// that send exactly one request. They work in real and in virtual time.
package goclient

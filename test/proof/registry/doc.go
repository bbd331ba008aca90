// Package registry tests sources and listings against the official registry server and real entries.
// make registry-proof runs it.
package registry

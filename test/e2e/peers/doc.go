// Package peers tests real nodes with the official clients, servers and conformance suite. It needs the
// programs that make peers installs. make conformance runs it.
package peers

//go:build !linux

package network

import "net"

// ownerOf needs /proc: elsewhere nobody knows who dials, and only links to a node
// can be cut, not those from it.
func ownerOf(net.Conn, map[string]int) string { return "" }

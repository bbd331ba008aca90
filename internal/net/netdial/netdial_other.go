//go:build !linux && !darwin

package netdial

// Only client packages build on other systems, where the default retransmission timeout applies.
func (*Conn) limitRetransmission(bool) {}
func (*Conn) timedOut() bool           { return false }

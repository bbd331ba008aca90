//go:build !linux

package port

import "net"

// refuseNew returns false, because only Linux can refuse new connections to an open listener.
func refuseNew(net.Listener) bool { return false }

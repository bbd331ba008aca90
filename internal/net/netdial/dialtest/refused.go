// Package dialtest provides addresses for tests of connection failures.
package dialtest

import (
	"net"
	"testing"
)

// Refused returns an address that refuses connections until the test ends. It is the local end of an
// open connection, because a parallel test can take the port of a closed listener.
func Refused(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c.LocalAddr().String()
}

package upstream

import (
	"net/netip"
	"testing"
)

func TestReplicaIDsArePermanent(t *testing.T) {
	for addr, want := range map[netip.Addr]string{
		{}:                              "34a80df1d32e730f",
		netip.MustParseAddr("10.0.0.1"): "8adb658404b0e54b",
	} {
		if got := replicaIDOf("http://crm.example/mcp", addr); got.String() != want {
			t.Errorf("the ID at %v is %v, want %s", addr, got, want)
		}
	}
}

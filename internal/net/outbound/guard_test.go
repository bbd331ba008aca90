package outbound_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/net/outbound"
)

func TestGuardRefusesAddressesByWhereTheyLead(t *testing.T) {
	never := []string{
		"169.254.169.254", "169.254.0.1", "0.0.0.0", "0.1.2.3", "255.255.255.255", "224.0.0.1", "240.0.0.1",
		"100.100.100.200", "168.63.129.16", "192.0.0.192", "192.0.2.1",
		"::", "fe80::1", "fe80::1%eth0", "ff02::1", "fd00:ec2::254", "fd20:ce::254", "2001:db8::1", "2001:0:1::",
		"::ffff:169.254.169.254", "64:ff9b::a9fe:a9fe", "2002:a9fe:a9fe::1", "::169.254.169.254",
	}
	private := []string{
		"127.0.0.1", "127.8.8.8", "::1", "10.0.0.1", "172.16.0.1", "172.31.255.255", "192.168.1.1", "100.64.0.1", "198.18.0.1", "198.19.255.255", "::ffff:198.18.0.7", "fc00::1", "fd12::1", "fec0::1",
		"::ffff:127.0.0.1", "::ffff:10.0.0.1", "64:ff9b::7f00:1", "2002:7f00:1::", "::127.0.0.1",
	}
	public := []string{"1.1.1.1", "172.32.0.1", "100.128.0.1", "2606:4700::1111", "::ffff:1.1.1.1", "64:ff9b::101:101", "2002:101:101::1"}
	check := func(list []string, permitted, permittedPrivate bool) {
		for _, s := range list {
			addr := netip.MustParseAddr(s)
			if err := (outbound.Guard{}).Permit(addr); (err == nil) != permitted {
				t.Errorf("%s: %v", s, err)
			}
			err := outbound.Guard{AllowPrivate: true}.Permit(addr)
			if (err == nil) != permittedPrivate {
				t.Errorf("%s with private addresses allowed: %v", s, err)
			}
		}
	}
	check(never, false, false)
	check(private, false, true)
	check(public, true, true)
}

func TestARefusalSaysWhatWouldPermitTheAddress(t *testing.T) {
	for address, want := range map[string]string{"198.18.0.7": "Clash", "10.0.0.1": "allow_private", "169.254.169.254": "always blocked"} {
		if err := (outbound.Guard{}).Permit(netip.MustParseAddr(address)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, which does not say %q", address, err, want)
		}
	}
}

func TestDenyLocalOverridesAllowPrivate(t *testing.T) {
	g := outbound.Guard{AllowPrivate: true, DenyLocal: true}
	for address, allowed := range map[string]bool{"127.0.0.2": false, "::1": false, "::ffff:127.0.0.1": false, "10.255.254.253": true} {
		if err := g.Permit(netip.MustParseAddr(address)); (err == nil) != allowed {
			t.Errorf("%s: got %v", address, err)
		}
	}
}

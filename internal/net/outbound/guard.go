package outbound

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
)

// A Guard decides which addresses may be dialed. It checks the address after name resolution, just
// before the connection is made, so a DNS response cannot bypass it.
//
// Link-local, metadata, multicast, unspecified and reserved addresses are always denied. Private,
// loopback and fake-IP addresses (see fake) are denied unless AllowPrivate is set. An IPv6 address
// that embeds an IPv4 address (mapped, NAT64, 6to4) is checked as that IPv4 address.
type Guard struct {
	AllowPrivate bool
	Private      *PrivateAccess // if not nil, it can also allow private addresses
	DenyLocal    bool           // denies the addresses of this machine, even if private addresses are allowed
}

// alwaysDenied lists the ranges that are always denied: addresses of the machine or its cloud
// provider's services, and addresses that no host has.
var alwaysDenied = prefixes(
	"0.0.0.0/8",          // "this host", which connects to loopback
	"169.254.0.0/16",     // link-local, including most cloud metadata services
	"192.0.0.0/24",       // protocol assignments, including some cloud metadata services
	"100.100.100.200/32", // Alibaba Cloud metadata
	"168.63.129.16/32",   // Azure WireServer
	"192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24",
	"224.0.0.0/4", "240.0.0.0/4",
	"::/128",
	"fe80::/10",
	"fd00:ec2::254/128",         // AWS metadata
	"fd20:ce::254/128",          // Google Cloud metadata
	"2001::/32",                 // Teredo, which can reach any IPv4 address
	"2001:db8::/32", "100::/64", // documentation, discard
	"64:ff9b:1::/48", // local NAT64, which can reach any address
	"ff00::/8",
)

// private lists the loopback and private network ranges.
var private = prefixes(
	"127.0.0.0/8", "::1/128",
	"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16",
	"100.64.0.0/10", // carrier-grade NAT, also overlay networks
	"fc00::/7", "fec0::/10",
	fake.String(),
)

// fake is the fake-IP range of Clash, mihomo and sing-box. Their resolvers return these addresses
// for every name, and their virtual network device forwards the traffic to the real host. The range
// is reserved for benchmarks and is not publicly routed.
var fake = netip.MustParsePrefix("198.18.0.0/15")

var (
	nat64     = netip.MustParsePrefix("64:ff9b::/96")
	sixToFour = netip.MustParsePrefix("2002::/16")
	compat    = netip.MustParsePrefix("::/96") // deprecated, but some stacks still accept it
)

func prefixes(list ...string) []netip.Prefix {
	out := make([]netip.Prefix, len(list))
	for i, s := range list {
		out[i] = netip.MustParsePrefix(s)
	}
	return out
}

// A RefusedAddressError reports that a Guard denied an address.
type RefusedAddressError struct {
	Addr    netip.Addr
	Private bool // AllowPrivate would permit it
	Local   bool // DenyLocal denies it
}

func (e *RefusedAddressError) Error() string {
	return fmt.Sprintf("address %v: %s", e.Addr, e.Reason())
}

// Reason returns the error message without the address, for users who should not see it.
func (e *RefusedAddressError) Reason() string {
	switch {
	case e.Local:
		return "it is an address of the node's machine"
	case fake.Contains(effective(e.Addr)):
		return "addresses in " + fake.String() + ", the fake IP range of Clash, mihomo and sing-box, require upstreams.allow_private"
	case e.Private:
		return "private addresses require upstreams.allow_private"
	default:
		return "link-local, reserved and cloud metadata addresses are always blocked"
	}
}

// Permit returns nil if addr may be dialed, and a *RefusedAddressError otherwise.
func (g Guard) Permit(addr netip.Addr) error {
	plain := effective(addr)
	for _, p := range alwaysDenied {
		if p.Contains(plain) {
			return &RefusedAddressError{Addr: addr}
		}
	}
	if g.DenyLocal && isLocal(plain) {
		return &RefusedAddressError{Addr: addr, Local: true}
	}
	if g.AllowPrivate || g.Private != nil && g.Private.allowed.Load() {
		return nil
	}
	for _, p := range private {
		if p.Contains(plain) {
			return &RefusedAddressError{Addr: addr, Private: true}
		}
	}
	return nil
}

// isLocal reports whether addr belongs to this machine, or whether that is unknown.
func isLocal(addr netip.Addr) bool {
	own, err := net.InterfaceAddrs()
	return err != nil || addr.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(addr.AsSlice())
	})
}

// effective returns the address that packets sent to addr ultimately reach.
func effective(addr netip.Addr) netip.Addr {
	addr = addr.WithZone("").Unmap()
	if addr.Is4() {
		return addr
	}
	b := addr.As16()
	switch {
	case addr.IsLoopback() || addr.IsUnspecified():
		return addr
	case nat64.Contains(addr) || compat.Contains(addr):
		return netip.AddrFrom4([4]byte(b[12:16]))
	case sixToFour.Contains(addr):
		return netip.AddrFrom4([4]byte(b[2:6]))
	}
	return addr
}

// Control checks an address after the socket is created and before it connects. Use it as
// net.Dialer.Control.
func (g Guard) Control(_, address string, _ syscall.RawConn) error {
	ap, err := netip.ParseAddrPort(address)
	if err != nil {
		return fmt.Errorf("dialling: %w", err)
	}
	return g.Permit(ap.Addr())
}

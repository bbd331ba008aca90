package auth

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"
)

// Proxies lists the proxies that are trusted to report a client's address.
type Proxies []netip.Prefix

// ParseProxy parses an IP address or a CIDR range.
func ParseProxy(s string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(s)
	if one, notOne := netip.ParseAddr(s); notOne == nil && one.Zone() == "" {
		one = one.Unmap()
		p, err = netip.PrefixFrom(one, one.BitLen()), nil
	}
	switch {
	case err != nil || p.Addr().Is4In6():
		return p, fmt.Errorf("%q is not an IP address or CIDR range", s)
	case p.Bits() == 0:
		return p, fmt.Errorf("%s covers every address, so any client could spoof its address", s)
	}
	return p, nil
}

// Client returns the IP address of the client that sent r. This is the peer address, unless the
// peer is a trusted proxy. Then it is the last X-Forwarded-For entry that is not a trusted proxy;
// earlier entries could be forged. If a proxy reports no valid address, Client returns the address
// of that proxy.
func (p Proxies) Client(r *http.Request) string {
	client, ok := address(r.RemoteAddr)
	if !ok {
		return r.RemoteAddr
	}
	if len(p) == 0 {
		return client.String()
	}
	for _, fields := range slices.Backward(r.Header["X-Forwarded-For"]) {
		for rest := len(fields); rest >= 0 && p.has(client); {
			comma := strings.LastIndexByte(fields[:rest], ',')
			before, ok := address(fields[comma+1 : rest])
			if !ok {
				return client.String()
			}
			client, rest = before, comma
		}
	}
	return client.String()
}

// Host returns the host that the client of r has requested. A trusted proxy can report it in X-Forwarded-Host.
func (p Proxies) Host(r *http.Request) string {
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",")
	host := strings.TrimSpace(first)
	if peer, ok := address(r.RemoteAddr); ok && p.has(peer) && host != "" && httpguts.ValidHostHeader(host) {
		return host
	}
	return r.Host
}

func (p Proxies) has(a netip.Addr) bool {
	return slices.ContainsFunc(p, func(proxy netip.Prefix) bool { return proxy.Contains(a) })
}

// address parses an IP address as proxies write it, with an optional port or URL-style brackets.
func address(s string) (netip.Addr, bool) {
	s = strings.TrimSpace(s)
	a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(s, "["), "]"))
	if err != nil {
		var with netip.AddrPort
		with, err = netip.ParseAddrPort(s)
		a = with.Addr()
	}
	return a.Unmap().WithZone(""), err == nil
}

// maxAgent is the length in bytes at which a user agent is truncated.
const maxAgent = 256

// Agent returns the User-Agent header, truncated and with unprintable characters removed.
func Agent(h http.Header) string {
	agent := h.Get("User-Agent")
	if len(agent) > maxAgent {
		agent = agent[:maxAgent]
	}
	return strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, agent)
}

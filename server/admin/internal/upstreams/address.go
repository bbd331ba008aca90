package upstreams

import (
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/idna"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// An address is the part of an upstream URL that identifies the server. Spellings that can reach
// the same server have overlapping addresses. Names are not resolved, because the owner of a name
// can change the result at any time.
type address struct {
	host string
	port uint64 // 0 for the default port of HTTP or HTTPS
	path string // ends with a slash
}

// endpoints are the usual last path segments of the transports of one server.
var endpoints = []string{"mcp", "sse", "ws", "message", "messages"}

// addressesOf omits URLs that do not parse; no upstream can have such a URL.
func addressesOf(urls []string) (list []address) {
	for _, text := range urls {
		u, err := url.Parse(text)
		if err != nil || u.Host == "" {
			continue
		}
		a := address{host: canonicalHost(u.Hostname()), path: "/"}
		if port, _ := strconv.ParseUint(u.Port(), 10, 64); port != 80 && port != 443 {
			a.port = port
		}
		// A path with ".." can lead anywhere on the server, and TCP does not send the path.
		if !record.Climbs(u.Path) && record.TransportOf(text) != record.TransportTCP {
			for segment := range strings.SplitSeq(strings.ToLower(record.Plain("file:///" + u.Path)[len("file:///"):]), "/") {
				segment, _, _ = strings.Cut(segment, ";")
				a.path = path.Join(a.path, segment)
			}
			if slices.Contains(endpoints, path.Base(a.path)) {
				a.path = path.Dir(a.path)
			}
			a.path = strings.TrimSuffix(a.path, "/") + "/"
		}
		list = append(list, a)
	}
	return list
}

// overlap reports whether an address of each list can reach the same server.
func overlap(some, others []address) bool {
	nested := func(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
	for _, a := range some {
		for _, b := range others {
			// A resolver completes a short name, such as hr, with its search domains.
			if a.port == b.port && nested(a.host+".", b.host+".") && nested(a.path, b.path) {
				return true
			}
		}
	}
	return false
}

func canonicalHost(host string) string {
	if ascii, err := idna.Lookup.ToASCII(host); err == nil {
		host = ascii
	}
	host = strings.TrimRight(strings.ToLower(host), ".")
	ip, err := netip.ParseAddr(host)
	if err != nil {
		ip = legacyIPv4(host)
	}
	ip = ip.WithZone("").Unmap()
	switch {
	case host == "", strings.HasSuffix(host, ".localhost"), ip.IsLoopback(), ip.IsUnspecified():
		return "localhost"
	case ip.IsValid():
		return ip.String()
	}
	return host
}

// legacyIPv4 parses the forms that the C library also accepts, such as 10.1 and 0x0a000001. It
// returns the zero Addr for other hosts.
func legacyIPv4(host string) netip.Addr {
	parts := strings.Split(host, ".")
	if len(parts) > 4 {
		return netip.Addr{}
	}
	var value uint64
	for i, part := range parts {
		bits := 8
		if i == len(parts)-1 {
			bits = 32 - 8*i
		}
		n, err := strconv.ParseUint(part, 0, bits)
		if err != nil {
			return netip.Addr{}
		}
		value = value<<bits | n
	}
	return netip.AddrFrom4([4]byte{byte(value >> 24), byte(value >> 16), byte(value >> 8), byte(value)})
}

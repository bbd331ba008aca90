package egress

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// maxHostName is the maximum length of a DNS name in bytes.
const maxHostName = 253

// Hosts is a list of allowed destinations. The zero value allows nothing.
type Hosts struct {
	patterns []string // in the form that normalize returns
	all      bool     // port 443 of every host
}

// ParseHosts parses patterns of the form HOST or HOST:PORT. The default port is 443. HOST is a name,
// an IP address, or *.DOMAIN, which matches all names below DOMAIN. The pattern * matches port 443 of
// every host.
func ParseHosts(patterns []string) (Hosts, error) {
	var h Hosts
	for _, pattern := range patterns {
		if pattern == "*" {
			h.all = true
			continue
		}
		rest, wildcard := strings.CutPrefix(pattern, "*.")
		destination, ok := normalize(rest, "443")
		if !ok {
			return Hosts{}, fmt.Errorf("invalid network host %q: must be *, HOST or HOST:PORT, such as api.example.org or *.example.org:8443", pattern)
		}
		if wildcard {
			destination = "*." + destination
		}
		h.patterns = append(h.patterns, destination)
	}
	return h, nil
}

// allows reports whether a normalized destination matches any pattern.
func (h Hosts) allows(destination string) bool {
	return h.all && strings.HasSuffix(destination, ":443") || h.Names(destination)
}

// allowsAnyPort reports whether a normalized host matches a pattern for some port.
func (h Hosts) allowsAnyPort(host string) bool {
	return h.all || slices.ContainsFunc(h.patterns, func(pattern string) bool {
		port := pattern[strings.LastIndex(pattern, ":")+1:]
		return h.Names(net.JoinHostPort(host, port))
	})
}

// HasLoopback reports whether a pattern names the loopback interface of the node.
func (h Hosts) HasLoopback() bool {
	return slices.ContainsFunc(h.patterns, func(pattern string) bool {
		host, _, _ := net.SplitHostPort(pattern) // it is normalized
		return isLoopback(host)
	})
}

// Names reports whether a normalized destination matches a pattern other than *.
func (h Hosts) Names(destination string) bool {
	return slices.ContainsFunc(h.patterns, func(pattern string) bool {
		if suffix, wildcard := strings.CutPrefix(pattern, "*"); wildcard {
			_, err := netip.ParseAddrPort(destination)
			return err != nil && strings.HasSuffix(destination, suffix)
		}
		return pattern == destination
	})
}

// normalize returns the canonical HOST:PORT form of a destination. The result is safe to log.
func normalize(destination, defaultPort string) (_ string, ok bool) {
	host, port, err := net.SplitHostPort(destination)
	if err != nil {
		host, port, err = net.SplitHostPort(destination + ":" + defaultPort)
	}
	number, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil || number == 0 {
		return "", false
	}
	if addr, err := netip.ParseAddr(host); err == nil && addr.Zone() == "" {
		return netip.AddrPortFrom(addr, uint16(number)).String(), true
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	for label := range strings.SplitSeq(host, ".") {
		if label == "" || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
			return "", false
		}
	}
	return host + ":" + strconv.FormatUint(number, 10), len(host) <= maxHostName
}

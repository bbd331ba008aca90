// Package weburl parses the URLs by which browsers and MCP clients identify a site: web origins
// and the gateway's public URL. It returns them in the form that a browser sends (WHATWG URL
// Standard), so that callers can compare strings. It does not depend on the gateway's routes.
package weburl

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/net/idna"
)

// An Origin is a normalized web origin, or a pattern for the subdomains of a domain.
type Origin struct {
	Scheme string
	Host   string // lowercase ASCII, or IPv6 in brackets; starts with "*." in a pattern
	Port   string // empty for the scheme's default port
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// ParseOrigin parses scheme://host[:port], with an optional trailing slash. The host can start
// with "*.". ParseOrigin rejects an origin that no browser sends. The error does not quote s.
func ParseOrigin(s string) (Origin, error) {
	u, err := url.Parse(strings.TrimSuffix(s, "/"))
	switch {
	case s == "*" || s == "null":
		return Origin{}, errors.New("must not match the pages of every site")
	case err != nil || u.Scheme == "" || u.Hostname() == "":
		return Origin{}, errors.New("must be scheme://host[:port]")
	case u.User != nil || u.Path != "" || strings.ContainsAny(s, "?#"):
		return Origin{}, errors.New("must not have a user, path, query or fragment")
	case u.Scheme == "ws" || u.Scheme == "wss" || u.Scheme == "file":
		return Origin{}, fmt.Errorf("must have the scheme of the page, such as https, not %s", u.Scheme)
	}
	o := Origin{Scheme: u.Scheme}
	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil || port == 0 {
			return Origin{}, errors.New("must have a port from 1 to 65535")
		}
		if text := strconv.FormatUint(port, 10); text != defaultPorts[o.Scheme] {
			o.Port = text
		}
	}
	if strings.HasPrefix(u.Host, "[") {
		o.Host, err = ipv6Host(u.Hostname())
	} else {
		o.Host, err = domainHost(u.Hostname(), defaultPorts[o.Scheme] != "")
	}
	return o, err
}

func ipv6Host(host string) (string, error) {
	ip, err := netip.ParseAddr(host)
	if err != nil || !ip.Is6() || ip.Zone() != "" {
		return "", errors.New("must have an IPv6 address without a zone in the brackets")
	}
	if b := ip.As16(); ip.Is4In6() { // Go writes the last 32 bits in decimal; browsers do not
		return fmt.Sprintf("[::ffff:%x:%x]", int(b[12])<<8|int(b[13]), int(b[14])<<8|int(b[15])), nil
	}
	return "[" + ip.String() + "]", nil
}

// browserIDNA has the options of the URL Standard's "domain to ASCII" algorithm.
var browserIDNA = idna.New(idna.MapForLookup(), idna.BidiRule(), idna.StrictDomainName(false), idna.CheckHyphens(false))

// domainHost normalizes a host name, an IPv4 address or a pattern. Browsers interpret numbers as
// IPv4 addresses only in web (HTTP and HTTPS) URLs.
func domainHost(host string, web bool) (string, error) {
	name, wildcard := strings.CutPrefix(host, "*.")
	if strings.ContainsFunc(name, func(r rune) bool { return r > unicode.MaxASCII }) {
		var err error
		if name, err = browserIDNA.ToASCII(name); err != nil {
			return "", errors.New("must have a valid international domain name")
		}
	}
	name = strings.ToLower(name)
	labels := strings.Split(strings.TrimSuffix(name, "."), ".")
	if strings.Contains(name, "*") {
		return "", errors.New("must use * only as the first label of a domain, as in https://*.preview.example")
	}
	for _, label := range labels {
		if !consistsOf(label, lowercase+digits+"-_") {
			return "", errors.New("must have a host of letters, digits, - and _, separated by single dots")
		}
	}
	last := labels[len(labels)-1]
	hex, isHex := strings.CutPrefix(last, "0x")
	numeric := web && (consistsOf(last, digits) || isHex && strings.Trim(hex, digits+"abcdef") == "")
	if wildcard {
		if numeric || len(labels) < 2 && name != "localhost" {
			return "", errors.New("must have a domain of at least two labels after *")
		}
		return "*." + name, nil
	}
	if _, err := netip.ParseAddr(name); numeric && err != nil {
		return "", errors.New("must write an IPv4 address as four decimal numbers without leading zeros")
	}
	return name, nil
}

const (
	lowercase = "abcdefghijklmnopqrstuvwxyz"
	digits    = "0123456789"
)

// consistsOf reports whether s is nonempty and contains only the given characters.
func consistsOf(s, chars string) bool { return s != "" && strings.Trim(s, chars) == "" }

// IsPattern reports whether o is a pattern that matches the subdomains of a domain.
func (o Origin) IsPattern() bool { return strings.HasPrefix(o.Host, "*.") }

// Matches reports whether page, which is not a pattern, is o or matches the pattern o.
func (o Origin) Matches(page Origin) bool {
	return o.Scheme == page.Scheme && o.Port == page.Port && !page.IsPattern() && o.MatchesHost(page.Host)
}

// MatchesHost reports whether a lowercase host name or IP address is the host of o. A pattern
// matches subdomains at any depth, but not the domain itself.
func (o Origin) MatchesHost(host string) bool {
	if o.IsPattern() {
		return len(host) >= len(o.Host) && strings.HasSuffix(host, o.Host[1:])
	}
	return strings.Trim(host, "[]") == strings.Trim(o.Host, "[]")
}

// String returns o as a browser writes it in the Origin header.
func (o Origin) String() string {
	if o.Port == "" {
		return o.Scheme + "://" + o.Host
	}
	return o.Scheme + "://" + o.Host + ":" + o.Port
}

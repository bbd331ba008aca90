package auth

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"unicode/utf8"
)

func proxies(t testing.TB, list ...string) (p Proxies) {
	t.Helper()
	for _, s := range list {
		one, err := ParseProxy(s)
		if err != nil {
			t.Fatal(err)
		}
		p = append(p, one)
	}
	return p
}

func TestOnlyATrustedProxySaysWhoTheClientIs(t *testing.T) {
	trusted := proxies(t, "10.0.0.0/8", "192.0.2.1", "2001:db8::/32", "::ffff:192.0.2.2")
	for _, c := range []struct {
		name, connection, want string
		forwarded              []string
		proxies                Proxies
	}{
		{"no proxy is trusted", "10.0.0.1:1234", "10.0.0.1", []string{"198.51.100.7"}, nil},
		{"no proxy is trusted, IPv6", "[2001:db8::1]:1234", "2001:db8::1", []string{"198.51.100.7"}, nil},
		{"the client itself", "198.51.100.7:1234", "198.51.100.7", []string{"203.0.113.9"}, trusted},
		{"one proxy", "10.0.0.1:1234", "198.51.100.7", []string{"198.51.100.7"}, trusted},
		{"the client wrote something, too", "10.0.0.1:1234", "198.51.100.7", []string{"10.9.9.9, 203.0.113.9, 198.51.100.7"}, trusted},
		{"two proxies", "10.0.0.1:1234", "198.51.100.7", []string{"203.0.113.9,198.51.100.7 , 192.0.2.1"}, trusted},
		{"in several lines", "10.0.0.1:1234", "198.51.100.7", []string{"203.0.113.9", "198.51.100.7", "2001:db8::2"}, trusted},
		{"with ports", "10.0.0.1:1234", "198.51.100.7", []string{"198.51.100.7:80, [2001:db8::2]:443, [2001:db8::3]"}, trusted},
		{"IPv4 written as IPv6", "[::ffff:10.0.0.1]:1234", "198.51.100.7", []string{"::ffff:198.51.100.7, 192.0.2.2"}, trusted},
		{"a proxy that names nobody", "10.0.0.1:1234", "10.0.0.1", nil, trusted},
		{"a proxy that does not know", "10.0.0.1:1234", "192.0.2.1", []string{"198.51.100.7, unknown, 192.0.2.1"}, trusted},
		{"nothing between commas", "10.0.0.1:1234", "10.0.0.1", []string{"198.51.100.7,"}, trusted},
		{"an empty line", "10.0.0.1:1234", "10.0.0.1", []string{"198.51.100.7", ""}, trusted},
		{"proxies only", "10.0.0.1:1234", "10.0.0.3", []string{"10.0.0.3, 10.0.0.2"}, trusted},
		{"no address", "pipe", "pipe", []string{"198.51.100.7"}, trusted},
	} {
		r := &http.Request{RemoteAddr: c.connection, Header: http.Header{"X-Forwarded-For": c.forwarded}}
		if got := c.proxies.Client(r); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAProxyIsAnAddressOrARange(t *testing.T) {
	for _, s := range []string{"", "proxy.example", "10.0.0.0/33", "10.0.0.1:80", "10.0.0", "0.0.0.0/0", "::/0", "fe80::1%eth0", "::ffff:10.0.0.0/104"} {
		if p, err := ParseProxy(s); err == nil {
			t.Errorf("%q is taken as %v", s, p)
		}
	}
}

func TestAUserAgentIsShortAndPrintable(t *testing.T) {
	for in, want := range map[string]string{
		"":                                    "",
		"claude-code/2.1 (external, cli)":     "claude-code/2.1 (external, cli)",
		"Größe 大":                             "Größe 大",
		"a\x00b\x1b[31mc\td\u202ee\xff\u2028": "ab[31mcde",
		strings.Repeat("x", 1000):             strings.Repeat("x", 256),
		strings.Repeat("x", 255) + "ß":        strings.Repeat("x", 255),
	} {
		if got := Agent(http.Header{"User-Agent": {in}}); got != want {
			t.Errorf("%q becomes %q, want %q", in, got, want)
		}
	}
}

// FuzzClient looks for a header by which a client that is no proxy passes for another.
func FuzzClient(f *testing.F) {
	trusted := proxies(f, "10.0.0.0/8", "2001:db8::/32")
	f.Add("203.0.113.9, 10.0.0.2", "curl/8")
	f.Add("[2001:db8::1]:80,,unknown", "\xff\x00")
	f.Fuzz(func(t *testing.T, forwarded, agent string) {
		r := &http.Request{RemoteAddr: "10.0.0.1:1", Header: http.Header{"X-Forwarded-For": {forwarded, "198.51.100.7, 10.0.0.2"}, "User-Agent": {agent}}}
		if got := trusted.Client(r); got != "198.51.100.7" {
			t.Errorf("%q: the client is %s", forwarded, got)
		}
		r.Header["X-Forwarded-For"] = []string{forwarded}
		if got, err := netip.ParseAddr(trusted.Client(r)); err != nil || got.Is4In6() {
			t.Errorf("%q: the client is %v, %v", forwarded, got, err)
		}
		if got := Agent(r.Header); len(got) > maxAgent || !utf8.ValidString(got) {
			t.Errorf("%q becomes %q", agent, got)
		}
	})
}

package frontend

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// origins decides which pages and which Host headers are allowed.
type origins struct {
	loopback bool
	exact    map[string]bool // allowed origins as browsers send them, which need no parsing
	allowed  []weburl.Origin
	public   weburl.Origin // the public URL; only its host is allowed, because other sites may share the origin
}

// ParseOrigin parses an entry of Config.Origins and returns it as browsers send it: in lowercase
// ASCII, without a default port or a trailing slash. A host that starts with "*." stands for all
// subdomains. ParseOrigin rejects an entry that cannot match any page.
func ParseOrigin(s string) (*url.URL, error) {
	o, err := weburl.ParseOrigin(s)
	if err != nil {
		return nil, fmt.Errorf("invalid origin %q: %w", s, err)
	}
	return url.Parse(o.String())
}

func newOrigins(c *Config) *origins {
	o := &origins{loopback: c.Loopback, exact: make(map[string]bool)}
	for _, s := range c.Origins {
		if origin, err := weburl.ParseOrigin(s); err == nil {
			o.allowed = append(o.allowed, origin)
			o.exact[origin.String()] = !origin.IsPattern()
		}
	}
	if public, err := weburl.ParsePublic(c.PublicURL); err == nil {
		o.public = public.Origin
	}
	return o
}

// checkHost denies a request to a loopback listener under a foreign name (DNS rebinding).
func (o *origins) checkHost(r *http.Request) error {
	host := strings.ToLower(hostname(r.Host))
	if !o.loopback || isLoopback(host) || host != "" && o.public.MatchesHost(host) ||
		slices.ContainsFunc(o.allowed, func(a weburl.Origin) bool { return a.MatchesHost(host) }) {
		return nil
	}
	return callcause.With(callcause.ForeignHost, fault.New(fault.Forbidden, "the Host header %q does not refer to this machine, and this port serves only local clients", r.Host).
		WithStep(fault.StepConfigure).
		WithHint("use http://127.0.0.1 or http://localhost; behind a proxy, set auth.public_url or list its origin in mcp.allowed_origins"))
}

// checkPage denies a request from a page whose origin is not allowed.
func (o *origins) checkPage(r *http.Request) error {
	values := r.Header["Origin"]
	if len(values) == 0 || len(values) == 1 && o.permits(values[0]) {
		return nil
	}
	return callcause.With(callcause.ForeignOrigin, fault.New(fault.Forbidden, "browser requests from origin %q are not allowed", strings.Join(values, ", ")).
		WithStep(fault.StepConfigure).
		WithHint("to allow its pages to call MCP, add the origin to mcp.allowed_origins in this node's configuration"))
}

func (o *origins) permits(origin string) bool {
	if o.exact[origin] {
		return true
	}
	page, err := weburl.ParseOrigin(origin)
	if err != nil || strings.HasSuffix(origin, "/") {
		return false
	}
	return o.loopback && (page.Scheme == "http" || page.Scheme == "https") && isLoopback(hostname(page.Host)) ||
		slices.ContainsFunc(o.allowed, func(a weburl.Origin) bool { return a.Matches(page) })
}

// hostname returns a Host header without its port and IPv6 brackets.
func hostname(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
}

func isLoopback(host string) bool {
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

package mcp

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
)

// isLaptop reports whether g is the node of mcpraft setup.
func isLaptop(g *mcpconn.Gateway) bool {
	return g.Target.Context == cli.LaptopContext && g.Target.Data != ""
}

// prefersCommand reports whether a client that supports URLs should run mcpraft stdio to reach base. If the
// client must get a URL whose requests it would send to a proxy, prefersCommand prints a warning.
func (c *connection) prefersCommand(g *mcpconn.Gateway, base string) bool {
	possible := c.flags.url == "" && g.Target.Context != "" && g.Target.SignInURL() == ""
	host, variable := proxiedLoopback(base, c.app.Getenv)
	switch {
	case possible && isLaptop(g):
		return true
	case variable == "":
		return false
	case possible:
		c.app.Note("%s is set and NO_PROXY lacks %s, so the client will run mcpraft stdio, which does not send loopback requests to the proxy", variable, host)
	default:
		c.app.Note("warning: %s is set, so %s can send its token to the proxy; add %s to NO_PROXY in the client's environment", variable, c.client.Title, host)
	}
	return possible
}

// proxiedLoopback returns the host of base and the variable that names a proxy for it, if the host is a
// loopback address. Unlike Go, several clients exempt such an address only if NO_PROXY lists it.
func proxiedLoopback(base string, getenv func(string) string) (host, variable string) {
	u, err := url.Parse(base)
	if err != nil {
		return "", ""
	}
	host = u.Hostname()
	if addr, _ := netip.ParseAddr(host); !addr.IsLoopback() && host != "localhost" {
		return "", ""
	}
	lists := slices.DeleteFunc([]string{getenv("NO_PROXY"), getenv("no_proxy")}, func(list string) bool { return list == "" })
	lacks := func(list string) bool {
		return list != "*" && !slices.Contains(strings.Split(strings.ReplaceAll(list, " ", ""), ","), host)
	}
	if len(lists) > 0 && !slices.ContainsFunc(lists, lacks) { // clients differ in which variable they prefer
		return "", ""
	}
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "http_proxy", "https_proxy", "all_proxy"} {
		if getenv(name) != "" {
			return host, name
		}
	}
	return "", ""
}

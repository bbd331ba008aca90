package authserver

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

// CheckAdminURLs reports the first of urls that is not an address of this cluster's admin API. Any
// server can direct the CLI to sign in here, and would then receive the user's token.
func (s *Server) CheckAdminURLs(ctx context.Context, urls ...string) (check oauth.AdminCheck, ok bool, err error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return check, false, err
	}
	defer view.Close()
	var nodes []string
	for m, err := range view.Members() {
		if err != nil {
			return check, false, err
		}
		if m.AdminAddr != "" {
			nodes = append(nodes, m.AdminAddr)
		}
	}
	i := slices.IndexFunc(urls, func(address string) bool { return !s.isAdminURL(address, nodes) })
	switch {
	case i < 0:
		return check, true, nil
	case len(s.c.AdminURLs) > 0:
		check.Use = s.c.AdminURLs[0]
	case len(nodes) > 0 && s.c.AdminTLS:
		check.Use = "https://" + nodes[0]
	case len(nodes) > 0:
		check.Use = "http://" + nodes[0]
	}
	check.Unknown = urls[i]
	return check, false, nil
}

// isAdminURL reports whether address is configured, or has the admin port of a node. Its host must then
// be that node's, the public host for a load balancer, or loopback for a tunnel.
func (s *Server) isAdminURL(address string, nodes []string) bool {
	if slices.ContainsFunc(s.c.AdminURLs, func(own string) bool { return oauth.Covers(own, address) && oauth.Covers(address, own) }) {
		return true
	}
	if !strings.Contains(address, "://") {
		address = "https://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return false
	}
	loopback := oauth.IsLoopbackRedirect("http://" + u.Host)
	public, _ := url.Parse(s.c.PublicURL) // the configuration has checked it
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	if u.Scheme != "https" && (u.Scheme != "http" || s.c.AdminTLS && !loopback) {
		return false
	}
	return slices.ContainsFunc(nodes, func(node string) bool {
		host, nodePort, _ := net.SplitHostPort(node) // an invalid address has no port
		balancer := u.Scheme == public.Scheme && strings.EqualFold(u.Hostname(), public.Hostname()) && !oauth.SameOrigin(address, s.c.PublicURL)
		return port == nodePort && (strings.EqualFold(u.Hostname(), host) || loopback || balancer)
	})
}

// CheckMCPURLs reports the first of urls that is not an MCP address of this cluster. The CLI's token is
// valid for the admin API wherever the CLI sends it.
func (s *Server) CheckMCPURLs(ctx context.Context, urls ...string) (check oauth.AdminCheck, err error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return check, err
	}
	defer view.Close()
	var nodes []string
	for m, err := range view.Members() {
		if err != nil {
			return check, err
		}
		nodes = append(nodes, m.MCPAddr)
	}
	if i := slices.IndexFunc(urls, func(address string) bool { return !s.isMCPURL(address, nodes) }); i >= 0 {
		check = oauth.AdminCheck{Unknown: urls[i], Use: s.c.PublicURL}
	}
	return check, nil
}

// isMCPURL reports whether address is configured, or has the MCP port of a node and a host as in
// isAdminURL. Nodes do not advertise their TCP ports, so only the host of such an address is compared.
func (s *Server) isMCPURL(address string, nodes []string) bool {
	if oauth.Covers(s.c.PublicURL, address) || slices.ContainsFunc(s.c.AdminURLs, func(own string) bool { return oauth.Covers(own, address) }) {
		return true
	}
	u, err := url.Parse(address)
	if err != nil || u.User != nil || u.Host == "" {
		return false
	}
	public, _ := url.Parse(s.c.PublicURL) // the configuration has checked it
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "ws": "80", "https": "443", "wss": "443"}[u.Scheme])
	secure := slices.Contains([]string{"https", "wss", "tls"}, u.Scheme) || oauth.IsLoopbackRedirect("http://"+u.Host)
	if !secure && s.c.MCPTLS {
		return false
	}
	return slices.ContainsFunc(nodes, func(node string) bool {
		host, nodePort, _ := net.SplitHostPort(node) // an invalid address has no port
		own := strings.EqualFold(u.Hostname(), host) || strings.EqualFold(u.Hostname(), public.Hostname()) && (secure || public.Scheme == "http")
		if u.Scheme == "tcp" || u.Scheme == "tls" {
			return own || oauth.IsLoopbackRedirect("http://"+u.Host) && oauth.IsLoopbackRedirect("http://"+node)
		}
		return port == nodePort && (own || oauth.IsLoopbackRedirect("http://"+u.Host))
	})
}

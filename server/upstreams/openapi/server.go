package openapi

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

func (d *Document) findServer() {
	if d.swagger {
		d.server = swaggerServer(d.root)
		return
	}
	d.server = d.preferred(serversOf(d.root))
	if !slices.ContainsFunc(d.endpoints, func(e *endpoint) bool { return d.checkServer(e, "") == nil }) {
		d.server = d.preferred(d.endpoints[0].servers()) // every operation replaces the default
	}
}

// serversOf returns the URLs of an object's servers, with the defaults of their variables.
func serversOf(owner node) (addresses []string) {
	for server := range owner.get("servers").elements() {
		var defaults []string
		for name, variable := range server.get("variables").members() {
			if variable.has("default") {
				defaults = append(defaults, "{"+name+"}", label(variable.get("default").text()))
			}
		}
		address := strings.NewReplacer(defaults...).Replace(prose(server.get("url").text(), maxDescription))
		addresses = append(addresses, cmp.Or(strings.TrimSuffix(address, "/"), "/"))
	}
	return addresses
}

func (e *endpoint) servers() []string {
	if own := serversOf(e.node); own != nil {
		return own
	}
	return serversOf(e.item)
}

// checkServer rejects an endpoint that the upstream's base URL does not serve.
func (d *Document) checkServer(e *endpoint, baseURL string) error {
	isBase := func(address string) bool {
		return address == strings.TrimSuffix(baseURL, "/") || address == d.server
	}
	if own := e.servers(); own != nil && !slices.ContainsFunc(own, isBase) {
		return fmt.Errorf("it uses another server, %s", label(own[0]))
	}
	return nil
}

// preferred returns the first server with HTTPS, or else the first usable server.
func (d *Document) preferred(servers []string) string {
	for _, prefix := range []string{"https:", "http:"} {
		for _, address := range servers {
			if strings.HasPrefix(absolute(d.root.file.location, address), prefix) {
				return address
			}
		}
	}
	return cmp.Or(cmp.Or(servers...), "/")
}

// absolute resolves an address against base. It returns "" unless the result is an HTTP URL.
func absolute(base *url.URL, address string) string {
	if base.Host == "" {
		base = &url.URL{Scheme: "https"}
	}
	u, err := base.Parse(address)
	if err != nil || address == "" || strings.ContainsAny(address, "{}") || u.Hostname() == "" || u.Scheme != "https" && u.Scheme != "http" {
		return ""
	}
	u.User, u.Fragment = nil, ""
	if !strings.Contains(address, "?") { // the description's URL can contain a key
		u.RawQuery = ""
	}
	return u.String()
}

// basePathWarning reports a base URL that lacks the path of the description's server.
func (d *Document) basePathWarning(baseURL string) []string {
	given, givenErr := url.Parse(baseURL)
	declared, err := url.Parse(d.server)
	if cmp.Or(givenErr, err) != nil || baseURL == "" || strings.Trim(given.Path, "/") != "" || strings.Trim(declared.Path, "/.") == "" {
		return nil
	}
	return []string{fmt.Sprintf("the base URL has no path, but the description's server has the path %s", label(declared.Path))}
}

// checkLocalServer warns if a downloaded description names its server as that server sees itself, such as
// http://0.0.0.0:3000. A node would connect to its own machine instead.
func (d *Document) checkLocalServer(r *Result) {
	origin := d.root.file.location
	server, err := url.Parse(r.BaseURL)
	if err != nil || origin.Host == "" || server.Host == origin.Host || !isLocalHost(server.Hostname()) {
		return
	}
	suggested := url.URL{Scheme: origin.Scheme, Host: origin.Host, Path: server.Path}
	r.Warnings = append(r.Warnings, fmt.Sprintf("the description's server, %s, is a local address for each node; if the API is where its description is, add the URL %s", label(server.Host), &suggested))
	r.LocalServer = !isLocalHost(origin.Hostname())
}

func isLocalHost(host string) bool {
	if address, err := netip.ParseAddr(host); err == nil {
		address = address.Unmap()
		return address.IsLoopback() || address.IsUnspecified() || address.IsLinkLocalUnicast()
	}
	return strings.HasSuffix("."+strings.TrimSuffix(strings.ToLower(host), "."), ".localhost")
}

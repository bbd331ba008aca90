package record

import (
	"net/url"
	"slices"
	"strings"
)

// MaxServerCA is the size limit of Upstream.ServerCA in bytes.
const MaxServerCA = 32 << 10

const maxHost = 253 + len(":65535")

// validateConnection checks the Host override and the TLS settings.
func (u *Upstream) validateConnection(p *problems) {
	switch {
	case u.HostHeader == "":
	case u.Transport == TransportStdio || u.Transport == TransportTCP:
		p.add("host_header", "cannot be used with transport %s; remove it first", u.Transport)
	case !isHost(u.HostHeader):
		p.add("host_header", "must be an ASCII host with an optional port, such as localhost:8000")
	}
	if u.ServerName != "" && (!isHost(u.ServerName) || strings.Contains(u.ServerName, ":")) {
		p.add("server_name", "must be an ASCII host name without a port")
	}
	if len(u.ServerCA) > MaxServerCA {
		p.tooLong("server_ca", len(u.ServerCA), MaxServerCA)
	}
	if u.ClientCredential != "" {
		p.name("client_credential", u.ClientCredential, MaxName)
	}
	if u.ServerName+u.ServerCA+u.ClientCredential == "" {
		return
	}
	const needsTLS = "must start with https://, wss:// or tls:// if a server name, CA or client certificate is set"
	if lacksTLS(u.URL) {
		p.add("url", needsTLS)
	}
	if slices.ContainsFunc(u.FallbackURLs, lacksTLS) {
		p.add("fallback_urls", needsTLS)
	}
}

func isHost(s string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._:[]"
	u, err := url.Parse("//" + s)
	return err == nil && u.Hostname() != "" && len(s) <= maxHost && strings.Trim(s, allowed) == ""
}

func lacksTLS(address string) bool {
	scheme, _, _ := strings.Cut(Lower(address), "://")
	return scheme != "https" && scheme != "wss" && scheme != "tls"
}

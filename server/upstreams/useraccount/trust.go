package useraccount

import (
	"context"
	"crypto/x509"
	"net/http"
	"net/url"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A trustingTransport also trusts an upstream's CA, but only for the upstream's host. The CA of one
// server must not be able to impersonate a provider elsewhere.
type trustingTransport struct {
	m        *Manager
	host, ca string
}

func (t trustingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.EqualFold(r.URL.Hostname(), t.host) {
		return t.m.transport.RoundTrip(r)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM([]byte(t.ca))
	return t.m.transportWith(roots).RoundTrip(r)
}

// httpTrusting returns a client that also trusts the PEM certificates in ca for the host of server.
func (m *Manager) httpTrusting(server, ca string) *http.Client {
	u, err := url.Parse(server)
	if err != nil || ca == "" {
		return m.http
	}
	return oauth.NewHTTPClient(trustingTransport{m, u.Hostname(), ca})
}

// httpFor returns the client for requests to the provider of c. It trusts the CA of the upstream with
// the given alias, or else of another upstream that uses c.
func (m *Manager) httpFor(c *record.Credential, alias string) *http.Client {
	var u record.Upstream
	_ = m.read(context.Background(), raftnode.Any, func(view *fsm.View) (err error) { // on error, the system's CAs apply
		if u, err = view.Upstream(0, alias); err == nil && u.Credential == c.Name {
			return nil
		}
		for u, err = range view.Upstreams(0, "") {
			if err != nil || u.Credential == c.Name {
				return err
			}
		}
		return nil
	})
	if u.Credential != c.Name {
		return m.http
	}
	return m.httpTrusting(u.URL, u.ServerCA)
}

// endpointOf returns the token endpoint of c with its client. alias is as for httpFor.
func (m *Manager) endpointOf(c *record.Credential, alias string) (at oauth.Endpoint, err error) {
	if c == issuerCredential {
		return at, nil
	}
	client, err := m.client(c)
	return oauth.Endpoint{HTTP: m.httpFor(c, alias), URL: c.TokenURL, Client: client, Redirect: c.Login.RedirectURL}, err
}

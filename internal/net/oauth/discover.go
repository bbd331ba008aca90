package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/oauthex"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// A Challenge is the Bearer challenge in an MCP server's WWW-Authenticate header (RFC 6750).
type Challenge struct {
	Error    string // such as invalid_token or insufficient_scope
	Scopes   []string
	Metadata string // URL of the resource metadata (RFC 9728)
}

// ChallengeOf returns the Bearer challenge in h, or the zero value if there is none.
func ChallengeOf(h http.Header) Challenge {
	list, _ := oauthex.ParseWWWAuthenticate(h.Values("WWW-Authenticate")) // a malformed header has no challenge
	for _, c := range list {
		if strings.EqualFold(c.Scheme, "bearer") {
			return Challenge{Error: c.Params["error"], Scopes: strings.Fields(c.Params["scope"]), Metadata: c.Params["resource_metadata"]}
		}
	}
	return Challenge{}
}

// A Query names an MCP server. Its other fields, if set, replace what the server publishes.
type Query struct {
	URL      string
	Issuer   string
	Resource string
	Scopes   []string
	Params   []string // more parameters of the authorization request, as NAME=VALUE

	HasClient  bool // the gateway needs no dynamic registration
	TokensOnly bool // the gateway uses only the token endpoint, and gets no refresh token
}

// A Provider describes how to get tokens for one MCP server.
type Provider struct {
	Server   *Server
	Resource string // the resource indicator (RFC 8707); "" if the provider rejects it
	Scopes   []string
	Params   []string
}

// resourceMetadata is the metadata of a protected resource (RFC 9728).
type resourceMetadata struct {
	Resource string   `json:"resource"`
	Issuers  []string `json:"authorization_servers"`
	Scopes   []string `json:"scopes_supported"`
	Name     any      `json:"resource_name"` // an invalid name must not fail a discovery
}

// DetailUntrusted is a detail of the errors of Discover that are caused by an unknown CA.
const DetailUntrusted = "untrusted_certificate"

// Discover finds the authorization server of an MCP server, and checks that the metadata of both is
// consistent and safe to use. Errors are *fault.Error.
func Discover(ctx context.Context, client *http.Client, q Query) (*Provider, error) {
	server, err := url.Parse(q.URL)
	if err != nil {
		return nil, fault.New(fault.Invalid, "invalid server URL")
	}
	server.Scheme = cmp.Or(map[string]string{"ws": "http", "wss": "https"}[server.Scheme], server.Scheme)
	challenge := challengeAt(ctx, client, server.String())
	server.RawQuery = "" // it can hold a key
	if err := CheckURL(server.String()); err != nil {
		return nil, fault.New(fault.Invalid, "cannot send users' tokens to this server: %v", err).WithHint("use the server's https:// or wss:// URL")
	}
	resource, err := findResource(ctx, client, server, challenge.Metadata, q)
	if err != nil {
		return nil, err
	}
	p := &Provider{Resource: cmp.Or(q.Resource, resource.Resource), Scopes: resource.Scopes, Params: slices.Clone(q.Params)}
	for _, scopes := range [][]string{challenge.Scopes, q.Scopes} {
		if len(scopes) > 0 {
			p.Scopes = slices.Clone(scopes)
		}
	}
	if p.Server, err = chooseServer(ctx, client, resource.Issuers[0], q); err != nil {
		return nil, err
	}
	if !q.TokensOnly {
		p.adapt(q)
	}
	return p, p.Server.checkFor(q)
}

// challengeAt returns the server's challenge to a request without a token. Errors are left to the
// requests for metadata, because some servers challenge only tool calls.
func challengeAt(ctx context.Context, client *http.Client, address string) Challenge {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(`{"jsonrpc":"2.0","id":1,"method":"tools/list"}`))
	if err != nil {
		return Challenge{}
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "User-Agent": {"mcpraft"}}
	res, err := client.Do(req)
	if err != nil {
		return Challenge{}
	}
	defer res.Body.Close()
	return ChallengeOf(res.Header)
}

// findResource returns the server's resource metadata, with at least one issuer. named is the URL
// from the server's challenge, if any. A server without metadata is its own issuer, as in protocol
// version 2025-03-26.
func findResource(ctx context.Context, client *http.Client, server *url.URL, named string, q Query) (*resourceMetadata, error) {
	origin := server.Scheme + "://" + server.Host
	root := origin + "/.well-known/oauth-protected-resource"
	addresses := slices.Compact([]string{root + strings.TrimSuffix(server.EscapedPath(), "/"), root})
	if named != "" {
		addresses = []string{named}
	}
	for _, address := range addresses {
		m := new(resourceMetadata)
		err := fetchJSON(ctx, client, address, m)
		if err == nil && m.Resource == "" {
			err = fmt.Errorf("%w: %s names no resource", errNoDocument, redact.URL(address))
		}
		switch {
		case errors.Is(err, errNoDocument) && (named == "" || q.Issuer != ""), errors.Is(err, errFailing) && q.Issuer != "":
			continue
		case errors.Is(err, errNoDocument), errors.Is(err, errFailing):
			return nil, fault.New(fault.Unreachable, "cannot read the server's OAuth metadata: %v", err).WithHint("pass the provider's URL with --issuer")
		case IsUntrusted(err):
			return nil, fault.New(fault.Unreachable, "cannot read the server's OAuth metadata: %v", err).
				WithHint("pass the server's CA with --server-ca FILE").WithDetail(DetailUntrusted, "true")
		case err != nil:
			return nil, fault.New(fault.Unreachable, "cannot read the server's OAuth metadata: %v", err).
				WithStep(fault.StepConfigure).
				WithHint("check the server's URL; a private address also needs upstreams.allow_private")
		case !Covers(m.Resource, server.String()) && m.Resource != q.Resource:
			return nil, fault.New(fault.Invalid, "the server's OAuth metadata is for the resource %.200q, not for %s", m.Resource, server).
				WithHint("the server would receive tokens for that resource; if both belong to the same service, pass it with --resource")
		case len(m.Issuers) == 0:
			m.Issuers = []string{origin}
		}
		return m, nil
	}
	return &resourceMetadata{Resource: server.String(), Issuers: []string{origin}}, nil
}

// IssuerAt returns the first authorization server and the name in the resource metadata at address.
// Both are "" if there is no such document.
func IssuerAt(ctx context.Context, client *http.Client, address string) (issuer, name string, err error) {
	var m resourceMetadata
	switch err := fetchJSON(ctx, client, address, &m); {
	case errors.Is(err, errNoDocument), err == nil && len(m.Issuers) == 0:
		return "", "", nil
	case err != nil:
		return "", "", err
	}
	name, _ = m.Name.(string)
	return m.Issuers[0], name, CheckURL(m.Issuers[0])
}

// chooseServer returns the metadata of the issuer of q, or else of the issuer that the MCP server
// advertises. Atlassian advertises a tenant's document, which names another issuer. Only that
// document offers registration, so it replaces the issuer's document if that is insufficient.
func chooseServer(ctx context.Context, client *http.Client, advertised string, q Query) (*Server, error) {
	issuer := cmp.Or(q.Issuer, advertised)
	own, err := findServer(ctx, client, issuer, issuer)
	sufficient := err == nil && own.checkFor(q) == nil && (q.HasClient || own.RegisterURL != "")
	if sufficient || sameIssuer(advertised, issuer) || fault.Of(err) == fault.Unreachable {
		return own, err
	}
	// The MCP server chose the document, so the issuer must control either it or all of its endpoints.
	s, failed := findServer(ctx, client, advertised, issuer)
	foreign := func(address string) bool { return address != "" && !SameOrigin(issuer, address) }
	if failed != nil || foreign(advertised) && slices.ContainsFunc([]string{s.AuthorizeURL, s.TokenURL, s.RegisterURL, s.RevokeURL}, foreign) {
		return own, err
	}
	return s, nil
}

// findServer returns the metadata at the URL of an issuer. The document must name expected.
func findServer(ctx context.Context, client *http.Client, issuer, expected string) (*Server, error) {
	if err := CheckURL(issuer); err != nil {
		return nil, fault.New(fault.Invalid, "invalid issuer: %.300s", err.Error()).WithHint("pass the provider's HTTPS URL with --issuer")
	}
	var first error
	for _, address := range ServerMetadataURLs(issuer) {
		s, err := FetchServer(ctx, client, address)
		switch {
		case errors.Is(err, errNoDocument):
			first = cmp.Or(first, err)
		case IsUntrusted(err):
			return nil, fault.New(fault.Unreachable, "cannot read the metadata of issuer %s: %v", issuer, err).
				WithStep(fault.StepConfigure).
				WithHint("set SSL_CERT_FILE on every node, and restart the nodes; --server-ca applies only to the server's host").WithDetail(DetailUntrusted, "true")
		case err != nil:
			return nil, fault.New(fault.Unreachable, "cannot read the metadata of issuer %s: %v", issuer, err).WithHint("try again, or pass another issuer with --issuer")
		case !sameIssuer(s.Issuer, expected):
			return nil, fault.New(fault.Invalid, "the metadata of issuer %s names another issuer, %.200q", issuer, s.Issuer).
				WithHint("if that is the server's provider, pass it with --issuer")
		default:
			return s, nil
		}
	}
	return nil, fault.New(fault.NotFound, "cannot find an OAuth provider at %s: %v", issuer, first).
		WithHint("pass the provider's URL with --issuer; if the server takes API keys instead, use --personal-key or --header")
}

// checkFor returns an error unless the endpoints that q needs are safe.
func (s *Server) checkFor(q Query) error {
	if !q.TokensOnly {
		return s.check()
	}
	if err := CheckURL(s.TokenURL); err != nil {
		return fault.New(fault.Invalid, "the token endpoint of issuer %s is invalid: %.300s", s.Issuer, err.Error()).WithHint("ask the provider to correct its metadata")
	}
	return nil
}

// check returns an error unless a login at s is safe.
func (s *Server) check() error {
	for i, address := range []string{s.AuthorizeURL, s.TokenURL, s.RegisterURL, s.RevokeURL} {
		if err := CheckURL(address); err != nil && (address != "" || i < 2) {
			name := [...]string{"authorization", "token", "registration", "revocation"}[i]
			if address == "" {
				err = errors.New("it is missing")
			}
			return fault.New(fault.Invalid, "the %s endpoint of issuer %s is invalid: %.300s", name, s.Issuer, err.Error()).
				WithHint("ask the provider to correct its metadata, or use an API key with --personal-key")
		}
	}
	if !slices.Contains(s.ChallengeMethods, "S256") {
		return fault.New(fault.Unsupported, "issuer %s does not declare support for PKCE with S256, which MCP requires", s.Issuer).
			WithHint("ask the provider to publish code_challenge_methods_supported, or use an API key with --personal-key")
	}
	return nil
}

package auth

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	resourcePath = "/.well-known/oauth-protected-resource"   // RFC 9728
	serverPath   = "/.well-known/oauth-authorization-server" // RFC 8414
	openIDPath   = "/.well-known/openid-configuration"

	mirrorFor   = 15 * time.Minute // how long authorization server metadata is cached
	mirrorRetry = 10 * time.Second // how long a failed fetch is cached
)

// PlainChallenge is the challenge of a gateway at which clients cannot discover an authorization server.
const PlainChallenge = "Bearer"

// Challenge returns the WWW-Authenticate value for r, which was rejected with err. If no issuer is
// an authorization server, the value is just "Bearer", because any parameters would make clients
// look for a server to register with.
func (a *Auth) Challenge(r *http.Request, err error) string {
	if len(a.servers.list) == 0 {
		return PlainChallenge
	}
	e := fault.As(err)
	challenge := "Bearer "
	scopes := a.scopes(r.Context(), a.c.SignIn.Enabled() && len(a.servers.first.Scopes) > 0)
	if len(scopes) > 0 && len(a.servers.first.Scopes) == 0 { // clients would request these instead of the metadata's
		scopes = a.scopes(r.Context(), true)
	}
	scope := strings.Join(scopes, " ")
	switch {
	case e != nil && e.Kind == fault.Forbidden:
		challenge += `error="insufficient_scope", `
		if lacking := e.Details["scope"]; lacking != "" {
			scope = lacking
		}
	case r.Header.Get("Authorization") != "" || r.Header.Get(HeaderAPIKey) != "":
		challenge += `error="invalid_token", `
	}
	resource := ""
	if path := a.unprefixed(r.URL.EscapedPath()); endpoint(path) != "" {
		resource = path // not normalized: clients compare it with the metadata
	}
	// The URL is below the prefix, because an ingress may route no other path to the gateway.
	challenge += `resource_metadata="` + a.c.PublicURL + resourcePath + resource + `"`
	if scope != "" {
		challenge += `, scope="` + scope + `"`
	}
	return challenge
}

// unprefixed returns the path of a resource without the prefix of the public URL.
func (a *Auth) unprefixed(path string) string {
	return weburl.Strip(path, weburl.Prefix(a.c.PublicURL), isResource)
}

// metadataPath returns the path of the gateway's resource metadata, as clients request it.
func (a *Auth) metadataPath() string { return weburl.Prefix(a.c.PublicURL) + resourcePath }

// endpoint returns path without a trailing slash if it is the path of an MCP endpoint, or ""
// otherwise.
func endpoint(path string) string {
	path = strings.TrimSuffix(path, "/")
	listed, only := listedAt(path)
	alias, ok := strings.CutPrefix(listed, "/servers/")
	if ok {
		alias, ok = strings.CutSuffix(alias, "/mcp")
	}
	if listed == "/mcp" && only.Check() == nil || ok && record.ValidAlias(alias) == nil {
		return path
	}
	return ""
}

// listedAt maps the path of a tool search endpoint or a stateless endpoint to the plain endpoint with the
// same tools. They have the same permissions, so a token for any of them is valid for all. It is also valid
// for every selection of those tools, which listedAt returns separately and decoded.
func listedAt(path string) (listed string, only exchange.Selection) {
	path, only = exchange.CutSelection(path)
	if decoded, err := url.PathUnescape(string(only)); err == nil {
		only = exchange.Selection(decoded)
	}
	return strings.TrimSuffix(strings.TrimSuffix(path, exchange.StatelessSuffix), "/find"), only
}

// Metadata returns the handler for requests that clients send before they have a token: everything
// under /.well-known/, and /register, /authorize and /token, where older clients look for an
// authorization server. It requires no authentication and allows every origin (CORS).
//
// If issuers are configured, the handler serves each endpoint's resource metadata. It also serves a
// copy of the first issuer's metadata, because clients of protocol version 2025-03-26 look for it
// here. With SignIn, it serves the gateway's own metadata instead. It responds to other paths, and to all paths if there are no issuers, with a JSON 404.
func (a *Auth) Metadata() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Access-Control-Allow-Origin", "*")
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		if r.Method == http.MethodOptions {
			h.Set("Access-Control-Allow-Methods", "GET, OPTIONS")
			h.Set("Access-Control-Allow-Headers", "MCP-Protocol-Version")
			w.WriteHeader(http.StatusNoContent)
			return
		}
		document, err := a.document(r)
		if err != nil {
			writeResponse(w, fault.Of(err).Status(), errorBody(err))
			return
		}
		writeResponse(w, http.StatusOK, document)
	})
}

func writeResponse(w http.ResponseWriter, status int, body []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client is gone
}

func errorBody(err error) []byte {
	e := fault.As(err)
	type body struct {
		Code      string `json:"code"`
		Message   string `json:"message"`
		Hint      string `json:"hint,omitempty"`
		Retryable bool   `json:"retryable"`
	}
	text, err := json.Marshal(map[string]body{"error": {e.Kind.String(), e.Message, e.Hint, e.Kind.Retryable()}})
	if err != nil {
		return []byte("{}") // strings and a bool always encode
	}
	return text
}

// document returns the metadata that r requests. The prefix of the public URL can come before the
// well-known path, as in a challenge, or after it, where RFC 9728 section 3.1 puts it.
func (a *Auth) document(r *http.Request) ([]byte, error) {
	path := r.URL.EscapedPath() // the resource must be the URL as the client wrote it
	if a.unprefixed(path) == assertionKeysPath {
		return a.keys.AssertionKeySet()
	}
	if len(a.servers.list) == 0 {
		return nil, fault.New(fault.NotFound, "%s not found: this gateway does not use an OAuth server", path).
			WithHint("send Authorization: Bearer TOKEN with an API token")
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return nil, fault.New(fault.NotFound, "%s not found for method %s", path, r.Method).
			WithHint("see %s for the authorization server", a.metadataPath())
	}
	route := weburl.Strip(path, weburl.Prefix(a.c.PublicURL), func(string) bool { return false })
	if of, ok := strings.CutPrefix(route, resourcePath); ok && isResource(a.unprefixed(of)) {
		return a.resource(r.Context(), a.unprefixed(of))
	}
	if of, ok := strings.CutPrefix(route, serverPath); ok && isResource(a.unprefixed(of)) {
		if a.c.SignIn.Enabled() {
			return a.serverMetadata()
		}
		return a.servers.metadata(r.Context())
	}
	return nil, fault.New(fault.NotFound, "%s not found", path).
		WithHint("see %s for the authorization server", a.metadataPath())
}

// IsForMCP reports whether MCP clients request tokens with this audience, that is, whether audience
// is the gateway's public URL or one of its endpoints.
func IsForMCP(public, audience string) bool {
	path, ours := weburl.Below(public, audience)
	return ours && (path == "/" || isResource(path))
}

// isResource reports whether path, relative to the public URL, identifies the gateway or one of its
// endpoints.
func isResource(path string) bool { return path == "" || endpoint(path) != "" }

// scopes returns the scopes that a client should request. With ofGrants, it adds the scopes that grants require.
// The scopes of the first issuer remain with SignIn, which ignores them, because agents request them there.
func (a *Auth) scopes(ctx context.Context, ofGrants bool) []string {
	first, signIn := &a.servers.first, a.c.SignIn.Enabled()
	var more []string
	if ofGrants {
		more = a.rules.Scopes()
	}
	if signIn {
		more = a.Approvable(more)
	} else if oauth.HasEmailScope(first.Issuer) && a.users.NamesAddress(ctx, first.PrincipalIssuer()) {
		more = append([]string{emailClaim}, more...)
	}
	scopes := slices.Clone(first.Scopes)
	for _, scope := range more {
		if !slices.Contains(scopes, scope) {
			scopes = append(scopes, scope)
		}
	}
	return scopes
}

// resource returns the resource metadata for the endpoint at path, or for the gateway if path is
// "".
func (a *Auth) resource(ctx context.Context, path string) ([]byte, error) {
	return strictjson.Marshal(struct {
		Resource string   `json:"resource"`
		Servers  []string `json:"authorization_servers"`
		Scopes   []string `json:"scopes_supported,omitempty"`
		Methods  []string `json:"bearer_methods_supported"`
		Name     string   `json:"resource_name"`
	}{a.c.PublicURL + path, a.servers.list, a.scopes(ctx, true), []string{"header"}, "mcpraft"})
}

// servers holds the issuers that are advertised to clients as authorization servers.
type servers struct {
	list   []string // issuer URLs
	first  Issuer   // zero if only the gateway is a server
	client *http.Client

	mu    sync.Mutex // held during a fetch, so that other requests wait for it
	copy  []byte     // cached metadata of the first issuer
	err   error      // error from the last fetch
	until time.Time  // when copy and err expire
}

func newServers(issuers []Issuer, client *http.Client) *servers {
	s := &servers{client: client}
	for _, i := range issuers {
		if !i.isServer() {
			continue
		}
		if len(s.list) == 0 {
			s.first = i
		}
		s.list = append(s.list, i.Issuer)
	}
	return s
}

// metadata returns the first server's metadata, fetching it if the cached copy has expired.
func (s *servers) metadata(ctx context.Context) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Now().Before(s.until) {
		return s.copy, s.err
	}
	s.copy, s.err = s.fetch(context.WithoutCancel(ctx))
	s.until = time.Now().Add(mirrorFor)
	if s.err != nil {
		s.err = fault.New(fault.Unavailable, "cannot fetch the authorization server's metadata: %w", s.err).
			WithHint("request it from %s directly", s.list[0]).After(mirrorRetry)
		s.until = time.Now().Add(mirrorRetry)
	}
	return s.copy, s.err
}

// fetch fetches the metadata from the RFC 8414 location, or else from the OpenID Connect location.
func (s *servers) fetch(ctx context.Context) (text []byte, err error) {
	for _, at := range oauth.ServerMetadataURLs(s.list[0]) {
		if text, err = s.get(ctx, s.list[0], at); err == nil {
			break
		}
	}
	return text, err
}

func (s *servers) get(ctx context.Context, issuer, at string) ([]byte, error) {
	text, err := get(ctx, s.client, at, "")
	if err != nil {
		return nil, err
	}
	var document struct {
		Issuer string `json:"issuer"`
	}
	rules := strictjson.Rules{Depth: maxKeySetDepth, AllowUnknown: true}
	if err := rules.DecodeBytes(text, &document); err != nil {
		return nil, err
	}
	if document.Issuer != issuer {
		return nil, fault.New(fault.Integrity, "%s is the metadata of %q, not of %q", at, document.Issuer, issuer)
	}
	return text, nil
}

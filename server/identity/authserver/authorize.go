package authserver

import (
	"context"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	codePurpose = "authorization code" // sealing purpose
	codeAge     = time.Minute
	maxState    = 1024 // bytes, so that a Request fits in a cookie
)

// A Request is a valid authorization request. It must be sealed before it leaves the node.
type Request struct {
	Client      string   `cbor:"1,keyasint" json:"c"` // see publicID
	ClientName  string   `cbor:"2,keyasint,omitempty" json:"n,omitempty"`
	RedirectURI string   `cbor:"3,keyasint" json:"r"`
	Challenge   string   `cbor:"4,keyasint" json:"p"`
	Endpoint    string   `cbor:"5,keyasint,omitempty" json:"e,omitempty"` // see record.SignIn
	Scopes      []string `cbor:"6,keyasint,omitempty" json:"o,omitempty"`
	State       string   `cbor:"-" json:"s,omitempty"`
	Former      string   `cbor:"-" json:"d,omitempty"` // see formerID; a block of it also applies

	// Family is random. All codes for one Request share it, so one consent creates at most one sign-in.
	Family family `cbor:"-" json:"f"`
}

// IsCLI reports whether the client is the CLI, whose tokens are also valid for the admin API.
func (r *Request) IsCLI() bool { return r.Client == oauth.CLIClientID }

// IsLoopback reports whether the code goes to a program on the user's machine.
func (r *Request) IsLoopback() bool { return oauth.IsLoopbackRedirect(r.RedirectURI) }

// ParseRequest validates the query of an authorization request. If it returns both a Request and an
// error, the error is an *Error that belongs at ErrorURL. An error without a Request must be shown to
// the user, because the redirect URI is not trustworthy.
func (s *Server) ParseRequest(ctx context.Context, rawQuery string) (*Request, error) {
	q, err := url.ParseQuery(rawQuery)
	if err != nil || len(q["client_id"]) != 1 || len(q["redirect_uri"]) > 1 || len(q.Get("state")) > maxState {
		return nil, oauthError(invalidRequest, "the request must have one client_id, at most one redirect_uri, and a state of at most %d bytes", maxState)
	}
	c, err := s.client(ctx, q.Get("client_id"))
	if err != nil {
		return nil, err
	}
	r := &Request{Client: publicID(q.Get("client_id")), ClientName: c.Name, RedirectURI: q.Get("redirect_uri"), State: q.Get("state"), Challenge: q.Get("code_challenge")}
	r.Family, r.Former = family(randomID()), formerID(q.Get("client_id"))
	if r.RedirectURI == "" && len(c.RedirectURIs) == 1 {
		r.RedirectURI = c.RedirectURIs[0]
	}
	if !slices.ContainsFunc(c.RedirectURIs, func(uri string) bool { return oauth.SameRedirect(uri, r.RedirectURI) }) {
		return nil, oauthError(invalidRedirect, "the redirect URI is not one that the client has registered and that this gateway allows; an administrator can add URIs to auth.sign_in.redirect_uris")
	}
	if !c.declared && !s.allows(r.RedirectURI) {
		return nil, redirectError(r.RedirectURI)
	}
	r.Scopes = s.auth.Approvable(strings.Fields(q.Get("scope"))) // clients also request scopes that were not offered
	if r.Endpoint, err = s.endpointOf(q["resource"]); err != nil {
		return r, err
	}
	challenge, _ := base64.RawURLEncoding.Strict().DecodeString(r.Challenge) // its length is checked below
	switch {
	case repeatedParameter(q) != "":
		return r, oauthError(invalidRequest, "the parameter %.40s is repeated", repeatedParameter(q))
	case q.Get("response_type") != "code":
		return r, oauthError("unsupported_response_type", "response_type must be code")
	case q.Has("response_mode") && q.Get("response_mode") != "query":
		return r, oauthError(invalidRequest, "response_mode must be query")
	case q.Get("code_challenge_method") != "S256" || len(challenge) != 32 || len(r.Challenge) != 43:
		return r, oauthError(invalidRequest, "PKCE is required: send a code_challenge with the code_challenge_method S256")
	case q.Get("prompt") == "none":
		return r, oauthError("consent_required", "the user must approve every request")
	}
	return r, nil
}

// repeatedParameter returns the name of a parameter that RFC 6749 does not allow twice, or "".
func repeatedParameter(q url.Values) string {
	for name, values := range q {
		if len(values) > 1 && name != "resource" {
			return name
		}
	}
	return ""
}

// endpointOf returns the endpoint that the resource indicators of a request name.
func (s *Server) endpointOf(resources []string) (endpoint string, err error) {
	for i, resource := range resources {
		named, ok := s.auth.EndpointOf(resource)
		if !ok || i > 0 && named != endpoint {
			return "", oauthError(invalidTarget, "resource must be %s or one of its MCP endpoints, such as %[1]s/mcp", s.c.PublicURL)
		}
		endpoint = named
	}
	return endpoint, nil
}

// ErrorURL returns the URL that reports e to the client of r.
func (s *Server) ErrorURL(r *Request, e *Error) string {
	return s.responseURL(r, url.Values{"error": {e.Code}, "error_description": {e.Description}})
}

// DenialURL returns the URL that reports access_denied to the client of r.
func (s *Server) DenialURL(r *Request) string {
	return s.ErrorURL(r, oauthError("access_denied", "the user did not finish the sign-in"))
}

func (s *Server) responseURL(r *Request, response url.Values) string {
	if response.Set("iss", s.c.PublicURL); r.State != "" { // RFC 9207
		response.Set("state", r.State)
	}
	separator := "?"
	if strings.Contains(r.RedirectURI, "?") {
		separator = "&"
	}
	return r.RedirectURI + separator + response.Encode()
}

// A code is the content of an authorization code.
type code struct {
	Request  Request          `cbor:"1,keyasint"`
	User     record.Principal `cbor:"2,keyasint"`
	Family   family           `cbor:"3,keyasint"` // of the sign-in that it creates
	Timeline record.Timeline  `cbor:"4,keyasint"`
	Expires  int64            `cbor:"5,keyasint"` // Unix milliseconds
	Issued   record.LogTime   `cbor:"10,keyasint,omitempty"`
}

// timeline returns the cluster's timeline.
func (s *Server) timeline(ctx context.Context) (record.Timeline, error) {
	view, _, err := s.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return record.Timeline{}, err
	}
	defer view.Close()
	return view.Meta().Timeline, nil
}

// Approve returns the URL that gives the client of r an authorization code. The caller must have
// obtained the consent and the identity of user in the browser that it sends there.
func (s *Server) Approve(ctx context.Context, r *Request, user record.Principal) (string, error) {
	timeline, err := s.timeline(ctx)
	if err != nil {
		return "", err
	}
	issued, err := s.auth.IssueTime(ctx)
	if err != nil {
		return "", err
	}
	plain, err := record.Encode(code{Issued: issued, Request: *r, User: user, Family: r.Family, Timeline: timeline, Expires: s.node.Now().Add(codeAge).UnixMilli()})
	if err != nil {
		return "", err
	}
	sealed, err := s.auth.Keys().Seal(codePurpose, nil, plain)
	return s.responseURL(r, url.Values{"code": {base64.RawURLEncoding.EncodeToString(sealed)}}), err
}

func (s *Server) openCode(text string) (c code, err error) {
	sealed, _ := base64.RawURLEncoding.DecodeString(text) // damaged text does not open
	plain, err := s.auth.Keys().Open(codePurpose, nil, sealed)
	switch {
	case fault.Of(err) == fault.Unavailable:
		return c, err
	case err != nil || record.DecodeMessage(plain, &c) != nil:
		return c, oauthError(invalidGrant, "this gateway did not issue the code")
	case s.node.Now().UnixMilli() >= c.Expires:
		return c, oauthError(invalidGrant, "the code has expired; sign in again")
	}
	return c, nil
}

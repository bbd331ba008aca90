package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/oauthex"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// ClientMetadata returns the description of the gateway as a client (RFC 7591, section 2).
func ClientMetadata(redirect, authMethod string, scopes []string) *oauthex.ClientRegistrationMetadata {
	m := &oauthex.ClientRegistrationMetadata{
		ClientName: "mcpraft", RedirectURIs: []string{redirect}, TokenEndpointAuthMethod: authMethod, Scope: strings.Join(scopes, " "),
		GrantTypes: []string{"authorization_code", "refresh_token"}, ResponseTypes: []string{"code"}, ApplicationType: "web",
	}
	if strings.HasPrefix(redirect, "http:") && isLoopback(hostOf(redirect)) { // oidc-provider rejects HTTPS on loopback for a native client
		m.ApplicationType = "native"
	}
	return m
}

// SecretMethod returns how to send a client secret to s.
func (s *Server) SecretMethod() string {
	if !slices.Contains(s.AuthMethods, AuthBasic) && slices.Contains(s.AuthMethods, AuthPost) {
		return AuthPost
	}
	return AuthBasic
}

// RegistrationMethods returns the authentication methods to ask for when registering at s. It prefers
// a public client, because secrets from dynamic registration often expire, which ends every login.
func (s *Server) RegistrationMethods() []string {
	if slices.Contains(s.AuthMethods, AuthNone) {
		return []string{AuthNone, s.SecretMethod()}
	}
	return []string{s.SecretMethod(), AuthNone}
}

// Register creates a client by dynamic registration (RFC 7591) at endpoint, for the redirect URI of at. It
// asks for each of methods until the provider accepts one. Errors are *fault.Error.
func Register(ctx context.Context, at Endpoint, endpoint string, methods, scopes []string) (Client, error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	var first error
	for _, method := range methods {
		r, err := oauthex.RegisterClient(ctx, endpoint, ClientMetadata(at.Redirect, method, scopes), NewHTTPClient(successAsCreated{at.HTTP.Transport}))
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}
		c := Client{ID: r.ClientID, Secret: r.ClientSecret, AuthMethod: cmp.Or(r.TokenEndpointAuthMethod, method)}
		public := Client{ID: c.ID, AuthMethod: AuthNone}
		switch {
		case c.Secret != "" && r.TokenEndpointAuthMethod == "" && method == AuthNone: // the provider may have ignored the request
			if c.AuthMethod = methods[len(methods)-1]; c.AuthMethod != AuthNone && !ClientAccepted(at.probe(ctx, public)) {
				return c, nil
			}
			return public, nil
		case c.Secret == "" || c.AuthMethod == AuthNone:
			return public, nil
		case c.AuthMethod != AuthBasic && c.AuthMethod != AuthPost:
			first = cmp.Or(first, errors.New("it requires an unsupported client authentication method"))
		default:
			return c, nil
		}
	}
	return Client{}, registrationError(first, at.Redirect)
}

// successAsCreated makes package oauthex accept a registration with any status of success. It converts other
// responses to errors, because that package reads a reason only from HTTP 400, and Keycloak sends 403.
type successAsCreated struct{ http.RoundTripper }

func (t successAsCreated) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := t.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if res.StatusCode/100 == 2 {
		res.StatusCode = http.StatusCreated
		return res, nil
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes)) // the reason is optional
	e := failureOf(res.StatusCode, body, nil)
	return nil, fmt.Errorf("%s (HTTP %d)", withReason(cmp.Or(e.Code, "no client was created"), e.reason), e.Status)
}

func registrationError(err error, redirect string) error {
	reason, _, _ := strings.Cut(err.Error(), ":") // the rest can be a response with a secret
	if _, ok := errors.AsType[*url.Error](err); ok {
		reason = Reason(err).Error()
	}
	return fault.New(fault.Unreachable, "cannot register the gateway with the provider: %.400s", reason).
		WithHint("some providers accept only approved clients; create a client there with the redirect URI %s, and pass it with --client-id", redirect)
}

package oauth

import (
	"cmp"
	"context"
	"errors"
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

// RegistrationMethod returns the authentication method to ask for when registering at s. It prefers
// a public client, because secrets from dynamic registration often expire, which ends every login.
func (s *Server) RegistrationMethod() string {
	if slices.Contains(s.AuthMethods, AuthNone) {
		return AuthNone
	}
	return s.SecretMethod()
}

// Register creates a client by dynamic registration (RFC 7591). Errors are *fault.Error.
func Register(ctx context.Context, client *http.Client, endpoint, redirect, authMethod string, scopes []string) (Client, error) {
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	r, err := oauthex.RegisterClient(ctx, endpoint, ClientMetadata(redirect, authMethod, scopes), client)
	if err != nil {
		return Client{}, registrationError(err, redirect)
	}
	c := Client{ID: r.ClientID, Secret: r.ClientSecret, AuthMethod: cmp.Or(r.TokenEndpointAuthMethod, authMethod)}
	switch {
	case c.Secret == "" || c.AuthMethod == AuthNone:
		c.Secret, c.AuthMethod = "", AuthNone
	case c.AuthMethod != AuthBasic && c.AuthMethod != AuthPost:
		return Client{}, registrationError(errors.New("it requires an unsupported client authentication method"), redirect)
	}
	return c, nil
}

func registrationError(err error, redirect string) error {
	reason, _, _ := strings.Cut(err.Error(), ":") // the rest can be a response with a secret
	if rejected, ok := errors.AsType[*oauthex.ClientRegistrationError](err); ok {
		reason = strings.TrimSuffix(rejected.ErrorCode+": "+rejected.ErrorDescription, ": ")
	} else if _, ok := errors.AsType[*url.Error](err); ok {
		reason = Reason(err).Error()
	}
	return fault.New(fault.Unreachable, "cannot register the gateway with the provider: %.300s", reason).
		WithHint("some providers accept only approved clients; create a client there with the redirect URI %s, and pass it with --client-id", redirect)
}

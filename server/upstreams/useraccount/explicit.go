package useraccount

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// explicitLogin returns the credential for a provider without metadata, and contacts no server. Such a
// provider may ignore PKCE, so only a client with a secret is allowed to redeem its codes.
func (m *Manager) explicitLogin(ctx context.Context, s Setup, old *record.Credential) (c record.Credential, err error) {
	if err := checkEndpoints(s); err != nil {
		return c, err
	}
	c = record.Credential{Name: s.Name, Kind: record.CredentialLogin, TokenURL: s.TokenURL, Scopes: union(s.Scopes), Resource: s.Resource, Login: record.Login{
		Explicit: true, Issuer: s.Issuer, AuthorizeURL: s.AuthorizeURL, RedirectURL: m.CallbackURL(s.Alias),
		Registration: record.RegistrationManual, Params: s.Params,
	}}
	var client oauth.Client
	if s.Client.ID != "" && (s.Registration == "" || s.Registration == record.RegistrationManual) {
		if client, err = m.obtainClient(ctx, s, new(oauth.Server), &c, old); err != nil {
			return c, err
		}
	}
	if client.Secret == "" {
		return c, fault.New(fault.Invalid, "invalid client: a login with explicit endpoints needs a preregistered client with a secret").
			WithHint("create a client with the redirect URI %s, and pass it with --client-id and --client-secret-file", c.Login.RedirectURL)
	}
	return c, m.setClient(&c, client)
}

func checkEndpoints(s Setup) error {
	if s.AuthorizeURL == "" {
		return fault.InvalidField("token_url", "kind login takes one only with login.authorize_url").
			WithHint("set both for a REST API without OAuth metadata; otherwise, choose the provider with login.issuer")
	}
	for _, address := range []string{s.AuthorizeURL, s.TokenURL} {
		if err := oauth.CheckURL(address); err != nil {
			return fault.New(fault.Invalid, "invalid OAuth endpoint: %v", err)
		}
	}
	return CheckParams(s.Params)
}

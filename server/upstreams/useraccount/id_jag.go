package useraccount

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// With enterprise-managed authorization, the identity provider decides who can use an upstream that has
// its own authorization server. See record.Credential.UsesIDJAG.

// denialRetry is how long a denial is cached, so that a client's retries do not flood the provider.
const denialRetry = 5 * time.Second

// redeemIDJAG exchanges the user's ID token for an ID-JAG, and redeems it at the pinned token endpoint.
// Neither response can end the user's sign-in.
func (e *Exchanged) redeemIDJAG(ctx context.Context, alias string) *exchangeResult {
	c := e.credential
	var assertion oauth.Token
	var changes uint64
	for rejected := ""; ; {
		id, err := e.currentIDToken(ctx, alias, rejected)
		if errors.Is(err, context.DeadlineExceeded) { // otherwise the upstream would seem to have timed out
			err = refreshError(alias, "the refresh is still in progress")
		}
		if err != nil {
			return &exchangeResult{err: err}
		}
		changes = e.entry.userChanges.Load()
		if assertion, err = e.m.issuers.Exchange(ctx, e.entry.key.User, id, c); err == nil {
			err = assertion.CheckIDJAG()
		}
		if err == nil {
			break
		}
		switch denied, ambiguous := oauth.ExchangeDenied(err); {
		case ambiguous && rejected == "":
			rejected = id
		case denied:
			return e.failed(alias, err, true, denialRetry, fault.New(fault.Forbidden, "your organization's identity provider denied access to upstream %q: %s", alias, reasonOf(err)).
				WithDetail(callcause.Detail, callcause.ProviderDenied).WithHint("ask the administrator of the identity provider to allow you to use this server; you are still signed in"))
		default:
			return e.failed(alias, err, false, exchangeRetry, unusable("cannot get an ID-JAG for upstream %q from the identity provider: %s", alias, err).
				WithHint("try again; if this persists, an administrator must check that the provider issues ID-JAGs to the gateway's client"))
		}
	}
	var token oauth.Token
	asked := time.Now()
	at, err := e.m.endpointOf(c, alias)
	if err == nil {
		token, err = oauth.RequestToken(ctx, at.HTTP, at.URL, at.Client, oauth.AssertionGrant(assertion, c.Resource))
	}
	if err = cmp.Or(err, token.Check()); err == nil {
		return e.issued(alias, token, asked, changes)
	}
	hint, own := "try again", false
	if oauth.ClientRejected(err) {
		hint = "an administrator must check that the gateway's client is allowed to use ID-JAGs there, or replace its secret: " + clientHint(alias, c)
	} else if own = oauth.Decided(err); own {
		hint = "an administrator must check that you have an account there, and that the server trusts the identity provider"
	}
	return e.failed(alias, err, own, exchangeRetry, unusable("cannot get a token for upstream %q from its authorization server: %s", alias, err).WithHint("%s", hint))
}

func unusable(format, alias string, err error) *fault.Error {
	return fault.New(fault.Unavailable, format, alias, reasonOf(err)).WithDetail(callcause.Detail, callcause.CredentialUnusable)
}

// configureIDJAG is Configure for a Setup with IDJAG, or Predict if discover is false. It retains the pinned
// settings of old that s omits, unless the server moves to another origin. No user consents to a change of
// them, so the server's metadata must not make one.
func (m *Manager) configureIDJAG(ctx context.Context, s Setup, old *record.Credential, discover bool) (c record.Credential, err error) {
	if err := CheckParams(s.Params); err != nil {
		return c, err
	}
	if slices.ContainsFunc(s.Params, func(param string) bool { return strings.HasPrefix(param, "audience=") }) {
		return c, fault.InvalidField("audience", "the audience of an ID-JAG is the server's authorization server").WithHint("to choose that server, use --issuer")
	}
	p := &oauth.Provider{Server: &oauth.Server{Issuer: cmp.Or(s.Issuer, Undiscovered), TokenURL: Undiscovered}, Resource: s.Resource, Scopes: s.Scopes}
	pinned := old.UsesIDJAG() && strings.TrimSuffix(cmp.Or(s.Issuer, old.Login.Issuer), "/") == strings.TrimSuffix(old.Login.Issuer, "/")
	switch {
	case discover && s.URL != "":
		s.HasClient, s.TokensOnly = true, true
		if pinned && old.Login.Unpinned(&record.Upstream{URL: s.URL}) == "" {
			if s.Issuer = old.Login.Issuer; len(s.Scopes) == 0 {
				s.Scopes = old.Scopes
			}
			if s.Resource == "" && oauth.Covers(old.Resource, s.URL) {
				s.Resource = old.Resource
			}
		}
		if p, err = oauth.Discover(ctx, m.httpTrusting(s.URL, s.ServerCA), s.Query); err != nil {
			return c, err
		}
	case pinned:
		p.Server = &oauth.Server{Issuer: old.Login.Issuer, TokenURL: old.TokenURL, AuthMethods: []string{old.Login.AuthMethod}}
		if p.Resource = cmp.Or(s.Resource, old.Resource); len(s.Scopes) == 0 {
			p.Scopes = old.Scopes
		}
	case s.URL == "":
		return c, fault.InvalidField("login.server_url", "is required to find the authorization server").WithHint("upgrade the CLI, or send the URL of the upstream")
	}
	if err := checkScopeCount(p.Scopes); err != nil {
		return c, err
	}
	c = record.Credential{Name: s.Name, Kind: record.CredentialExchange, TokenURL: p.Server.TokenURL, Scopes: union(p.Scopes), Resource: p.Resource, Login: record.Login{
		Issuer: p.Server.Issuer, Registration: record.RegistrationManual, Params: s.Params, OmitResource: s.OmitResource,
	}}
	if s.Client.Secret == "" && (!old.UsesIDJAG() || old.ClientID != s.Client.ID || old.TokenURL != c.TokenURL) || s.Client.AuthMethod == oauth.AuthNone {
		return c, fault.New(fault.Invalid, "invalid client: a token exchange with a client ID needs that client's secret, also after a change of the client or the token endpoint").
			WithHint("pass the secret with --client-secret-file, or with value_file in a document")
	}
	client, err := m.obtainClient(ctx, s, p.Server, &c, old)
	if err != nil {
		return c, err
	}
	return c, m.setClient(&c, client)
}

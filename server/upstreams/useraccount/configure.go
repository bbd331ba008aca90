package useraccount

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
)

// A Setup holds an administrator's choices for a login credential. Empty fields are discovered.
type Setup struct {
	oauth.Query
	Name         string // of the credential
	Alias        string // of the upstream, which the redirect URI names
	Client       oauth.Client
	Registration string
	ServerCA     string // PEM certificates that are also trusted for the server's host
	OmitResource bool   // send no resource indicator
	IDJAG        bool   // the credential is a token exchange with a client; it needs no Alias

	AuthorizeURL, TokenURL string // if TokenURL is set, nothing is discovered
}

// reservedParams are the parameters of an authorization request that the gateway sets itself.
var reservedParams = []string{"client_id", "code_challenge", "code_challenge_method", "redirect_uri", "request", "request_uri", "resource", "response_mode", "response_type", "scope", "state"}

// CheckParams returns an error unless params can be added to a request.
func CheckParams(params []string) error {
	for _, param := range params {
		if name, _, ok := strings.Cut(param, "="); !ok || name == "" || slices.Contains(reservedParams, name) {
			return fault.New(fault.Invalid, "invalid authorization parameter %.80q: must have the form NAME=VALUE, with a name other than %s", name, strings.Join(reservedParams, ", "))
		}
	}
	return nil
}

// HasProvider reports whether the MCP server at address publishes the metadata that a login needs.
func (m *Manager) HasProvider(ctx context.Context, address string) bool {
	_, err := oauth.Discover(ctx, m.http, oauth.Query{URL: address})
	return err == nil
}

// Configure discovers the provider of an MCP server, obtains a client, and returns the credential to
// store, without Personal and Origins. It reuses the client and secret of old if it can, so that
// saving the same settings again disconnects no account.
func (m *Manager) Configure(ctx context.Context, s Setup, old *record.Credential) (c record.Credential, err error) {
	if s.IDJAG {
		return m.configureIDJAG(ctx, s, old, true)
	}
	if err := CheckParams(s.Params); err != nil {
		return c, err
	}
	redirect := m.CallbackURL(s.Alias)
	if oauth.CheckURL(redirect) != nil {
		return c, fault.New(fault.Unsupported, "cannot use %s as a redirect URI: providers require HTTPS", redirect).
			WithStep(fault.StepConfigure).
			WithHint("set auth.public_url on every node to the HTTPS URL at which users reach the MCP port")
	}
	if s.TokenURL != "" {
		return m.explicitLogin(ctx, s, old)
	}
	s.HasClient = s.Client.ID != "" || s.Registration == record.RegistrationDocument
	p, err := oauth.Discover(ctx, m.httpTrusting(s.URL, s.ServerCA), s.Query)
	if err != nil {
		return c, err
	}
	if err := checkScopeCount(p.Scopes); err != nil {
		return c, err
	}
	c = record.Credential{Name: s.Name, Kind: record.CredentialLogin, TokenURL: p.Server.TokenURL, Scopes: union(p.Scopes), Resource: p.Resource, Login: record.Login{
		Issuer: p.Server.Issuer, AuthorizeURL: p.Server.AuthorizeURL, RevokeURL: p.Server.RevokeURL, RedirectURL: redirect,
		Registration: cmp.Or(s.Registration, m.registrationFor(ctx, s, p.Server)), Params: p.Params, NamesIssuer: p.Server.NamesIssuer,
	}}
	if s.OmitResource {
		c.Resource, c.Login.OmitResource = "", true
	}
	client, err := m.obtainClient(ctx, s, p.Server, &c, old)
	if err != nil {
		return c, err
	}
	return c, m.setClient(&c, client)
}

func checkScopeCount(scopes []string) error {
	if len(scopes) > record.MaxCredentialScopes {
		return fault.New(fault.Invalid, "the server lists %d scopes, the limit is %d", len(scopes), record.MaxCredentialScopes).WithHint("select scopes with --scope")
	}
	return nil
}

// registrationFor returns the best way to obtain a client.
func (m *Manager) registrationFor(ctx context.Context, s Setup, server *oauth.Server) string {
	switch {
	case s.Client.ID != "":
		return record.RegistrationManual
	case server.MetadataDocument && isPublic(ctx, m.c.PublicURL):
		return record.RegistrationDocument
	}
	return record.RegistrationDynamic
}

// isPublic reports whether a provider on the internet could fetch address.
func isPublic(ctx context.Context, address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" {
		return false
	}
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", u.Hostname())
	return err == nil && len(addrs) > 0 && outbound.Guard{}.Permit(addrs[0]) == nil
}

func (m *Manager) obtainClient(ctx context.Context, s Setup, server *oauth.Server, c, old *record.Credential) (oauth.Client, error) {
	given, l := s.Client, &c.Login
	if (l.Registration == record.RegistrationManual) != (given.ID != "") || given.ID == "" && given.Secret+given.AuthMethod != "" {
		return given, fault.New(fault.Invalid, "invalid client: a preregistered client needs a client ID, and only that client takes an ID, a secret or an authentication method")
	}
	was := &old.Login
	sameEndpoints := old.TokenURL == c.TokenURL && was.RevokeURL == l.RevokeURL // both receive the client's secret
	switch l.Registration {
	case record.RegistrationManual:
		if given.Secret == "" && given.AuthMethod != oauth.AuthNone && given.ID == old.ClientID && sameEndpoints && old.UsesIDJAG() == s.IDJAG {
			stored, err := m.client(old)
			if err != nil {
				return given, err
			}
			given.Secret = stored.Secret
		}
		if given.Secret == "" && given.AuthMethod == "" {
			given.AuthMethod = oauth.AuthNone
		}
		given.AuthMethod = cmp.Or(given.AuthMethod, server.SecretMethod())
		if !slices.Contains([]string{oauth.AuthNone, oauth.AuthBasic, oauth.AuthPost}, given.AuthMethod) || (given.AuthMethod == oauth.AuthNone) != (given.Secret == "") {
			return given, fault.New(fault.Invalid, "invalid client authentication method %.40q: must be client_secret_basic or client_secret_post with a secret, or none without", given.AuthMethod)
		}
		return given, nil
	case record.RegistrationDocument:
		if !server.MetadataDocument {
			return given, fault.New(fault.Unsupported, "issuer %s does not accept client ID metadata documents", l.Issuer).WithHint("use --registration dynamic, or pass a client with --client-id")
		}
		return oauth.Client{ID: m.Link(s.Alias) + "/client.json", AuthMethod: oauth.AuthNone}, nil
	case record.RegistrationDynamic:
	default:
		return given, fault.New(fault.Invalid, "invalid registration %.40q: must be preregistered, cimd or dynamic", l.Registration).AtField("login.registration")
	}
	if l.RegisterURL = server.RegisterURL; l.RegisterURL == "" {
		return given, fault.New(fault.Unsupported, "issuer %s does not support dynamic client registration", l.Issuer).
			WithHint("create a client there with the redirect URI %s, and pass it with --client-id and --client-secret-file", l.RedirectURL)
	}
	at := oauth.Endpoint{HTTP: m.httpTrusting(s.URL, s.ServerCA), URL: c.TokenURL, Redirect: l.RedirectURL}
	reusable := was.RegisterURL == l.RegisterURL && was.RedirectURL == l.RedirectURL && was.ClientRejected == 0 && sameEndpoints &&
		len(union(old.Scopes, c.Scopes)) == len(old.Scopes) // a client is registered for its scopes
	if !reusable {
		return oauth.Register(ctx, at, l.RegisterURL, server.RegistrationMethods(), c.Scopes)
	}
	stored, err := m.client(old)
	if at.Client = stored; err != nil {
		return stored, err
	}
	response := m.prober.Check(ctx, at)
	if oauth.ClientAccepted(response) && !m.alarm.blamesClient(c.Name) {
		return stored, nil
	}
	fresh, err := oauth.Register(ctx, at, l.RegisterURL, server.RegistrationMethods(), c.Scopes)
	switch {
	case err != nil && oauth.ClientRejected(response):
		return stored, err
	case err == nil && m.compareClients(ctx, c, at, fresh) != noDifference:
		return fresh, nil
	}
	return stored, nil
}

func (m *Manager) setClient(c *record.Credential, client oauth.Client) (err error) {
	c.ClientID, c.Login.AuthMethod, c.Secret = client.ID, client.AuthMethod, nil
	if client.Secret != "" {
		c.Secret, err = m.keys.Seal(record.PurposeCredential, []byte(c.Name), []byte(client.Secret))
	}
	return err
}

// CallbackURL returns the redirect URI for an upstream. Each upstream has its own, so that one
// provider cannot pass off another provider's code as its own.
func (m *Manager) CallbackURL(alias string) string { return m.Link(alias) + "/callback" }

// ClientDocument returns the client ID metadata document for an upstream.
func (m *Manager) ClientDocument(alias string) ([]byte, error) {
	metadata := oauth.ClientMetadata(m.CallbackURL(alias), oauth.AuthNone, nil)
	return json.Marshal(map[string]any{
		"client_id": m.Link(alias) + "/client.json", "client_name": metadata.ClientName, "redirect_uris": metadata.RedirectURIs,
		"grant_types": metadata.GrantTypes, "response_types": metadata.ResponseTypes, "token_endpoint_auth_method": metadata.TokenEndpointAuthMethod,
	})
}

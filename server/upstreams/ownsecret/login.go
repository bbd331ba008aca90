package ownsecret

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// loginPath is the path of a LoginChange in a request.
const loginPath = "secrets.login"

// UsesIDJAG is like record.Credential.UsesIDJAG.
func UsesIDJAG(c *adminapi.CredentialSpec) bool {
	return c.Kind == record.CredentialExchange && c.ClientID != ""
}

// LoginCredential returns the credential for the accounts of an upstream. The settings that change omits stay
// as in old, which has only its origins if the login is new.
func LoginCredential(change *adminapi.LoginChange, alias string, spec *adminapi.UpstreamSpec, old adminapi.CredentialSpec) (adminapi.NewCredential, error) {
	if err := checkLogin(change, spec.Transport); err != nil {
		return adminapi.NewCredential{}, err
	}
	if change.Mode == adminapi.LoginKey {
		return keyCredential(change, old.Login.Origins), nil
	}
	exchanges := change.Mode == adminapi.LoginExchange || change.Mode == "" && old.Kind == record.CredentialExchange
	idJAG := exchanges && (change.ClientID != "" || UsesIDJAG(&old))
	if idJAG != UsesIDJAG(&old) || exchanges && !idJAG && old.Kind != record.CredentialExchange { // the other settings do not apply
		old = adminapi.CredentialSpec{Login: &adminapi.LoginSpec{Origins: old.Login.Origins}}
	}
	switch {
	case idJAG && change.AuthorizeURL+change.TokenURL != "":
		return adminapi.NewCredential{}, invalid("authorize_url", "--authorize-url and --token-url cannot be used with --login exchange").
			WithHint("choose the authorization server with --issuer")
	case exchanges && !idJAG:
		return exchangeCredential(change, &old), nil
	case !exchanges && change.Mode == "" && old.Kind != record.CredentialLogin:
		return adminapi.NewCredential{}, invalid("mode", "upstream %s has no OAuth login to change", alias).
			WithHint("add --login personal or --login shared")
	}
	c, err := oauthCredential(change, &old)
	if err != nil {
		return adminapi.NewCredential{}, err
	}
	c.Login.Upstream = alias
	c.Login.ServerURL = spec.URL
	if idJAG {
		c.Kind = record.CredentialExchange
		c.Login.Personal = true
	}
	return c, nil
}

func invalid(field, format string, args ...any) *fault.Error {
	return fault.New(fault.Invalid, format, args...).AtField(loginPath + "." + field)
}

// checkLogin rejects the settings that do not apply to the mode or to the transport.
func checkLogin(change *adminapi.LoginChange, transport string) error {
	modes := []string{"", adminapi.LoginPersonal, adminapi.LoginShared, adminapi.LoginExchange, adminapi.LoginKey}
	isKey := change.Mode == adminapi.LoginKey
	describesKey := change.Header+change.Query != "" || change.Basic
	provider := change.ClientID + change.ClientSecret + change.AuthMethod + change.Registration + change.Issuer +
		change.Resource + change.Audience + change.AuthorizeURL + change.TokenURL
	describesProvider := provider != "" || len(change.Scopes)+len(change.Params) > 0
	switch {
	case !slices.Contains(modes, change.Mode):
		return fault.InvalidField(loginPath+".mode", "must be personal, shared, exchange or key")
	case isKey && describesProvider:
		return fault.InvalidField(loginPath+".mode", "key cannot be used with OAuth settings").WithHint("omit those settings")
	case !isKey && describesKey:
		return fault.InvalidField(loginPath+".mode", "must be key for header, query and basic")
	case transport != record.TransportREST && change.Query+change.AuthorizeURL+change.TokenURL != "":
		return invalid("mode", "--personal-key query:NAME, --authorize-url and --token-url apply only to REST APIs").
			WithHint("give an MCP server a key in a header, or choose its provider with --issuer")
	case transport == record.TransportStdio && !isKey:
		return invalid("mode", "a stdio server cannot use --login").WithHint("to give each user's process an API key, use --personal-key")
	}
	return nil
}

func keyCredential(change *adminapi.LoginChange, origins []string) adminapi.NewCredential {
	c := adminapi.NewCredential{
		Kind:   record.CredentialKey,
		Header: change.Header,
		Basic:  change.Basic,
		Login:  &adminapi.LoginSpec{Personal: true, Origins: origins},
	}
	if change.Query != "" {
		c.Query = []string{change.Query}
	}
	return c
}

// exchangeCredential returns a token exchange that uses the client of the user's sign-in.
func exchangeCredential(change *adminapi.LoginChange, old *adminapi.CredentialSpec) adminapi.NewCredential {
	c := adminapi.NewCredential{
		Kind:     record.CredentialExchange,
		Secret:   change.ClientSecret,
		Scopes:   givenOr(change.Scopes, old.Scopes),
		Resource: cmp.Or(change.Resource, old.Resource),
		Login: &adminapi.LoginSpec{
			Origins:      old.Login.Origins,
			Params:       paramsOf(change, old.Login.Params),
			Issuer:       change.Issuer,
			Registration: change.Registration,
			AuthMethod:   change.AuthMethod,
		},
	}
	if change.OmitResource != nil && *change.OmitResource {
		c.Resource = ""
	}
	return c
}

// oauthCredential returns a login at the server's own authorization server.
func oauthCredential(change *adminapi.LoginChange, old *adminapi.CredentialSpec) (adminapi.NewCredential, error) {
	was := old.Login
	wasPreregistered := was.Registration == record.RegistrationManual
	if change.ClientSecret != "" && change.ClientID == "" && !wasPreregistered {
		return adminapi.NewCredential{}, invalid("client_secret", "--client-secret-file requires --client-id").
			WithHint("omit both flags to let the gateway register a client")
	}
	c := adminapi.NewCredential{
		Kind:     record.CredentialLogin,
		Secret:   change.ClientSecret,
		ClientID: change.ClientID,
		Scopes:   givenOr(change.Scopes, old.Scopes),
		Resource: cmp.Or(change.Resource, old.Resource),
		Login: &adminapi.LoginSpec{
			Personal:     change.Mode == adminapi.LoginPersonal || change.Mode == "" && was.Personal,
			OmitResource: was.OmitResource && change.Resource == "",
			Origins:      was.Origins,
			Issuer:       cmp.Or(change.Issuer, was.Issuer),
			Registration: change.Registration,
			AuthMethod:   change.AuthMethod,
			Params:       paramsOf(change, was.Params),
		},
	}
	if change.OmitResource != nil {
		c.Login.OmitResource = *change.OmitResource
	}
	if change.ClientID == "" && change.Registration == "" {
		c.Login.Registration = was.Registration
	}
	sameClient := cmp.Or(change.ClientID, old.ClientID) == old.ClientID && cmp.Or(change.Registration, was.Registration) == was.Registration
	if wasPreregistered && sameClient {
		c.ClientID = old.ClientID
		gainsSecret := change.ClientSecret != "" && was.AuthMethod == "none"
		if change.AuthMethod == "" && !gainsSecret {
			c.Login.AuthMethod = was.AuthMethod
		}
	}
	return c, setEndpoints(&c, change, old)
}

// setEndpoints gives c the explicit endpoints of change, or else those of old.
func setEndpoints(c *adminapi.NewCredential, change *adminapi.LoginChange, old *adminapi.CredentialSpec) error {
	c.TokenURL = change.TokenURL
	c.Login.AuthorizeURL = change.AuthorizeURL
	if old.Login.Explicit {
		c.TokenURL = cmp.Or(change.TokenURL, old.TokenURL)
		c.Login.AuthorizeURL = cmp.Or(change.AuthorizeURL, old.Login.AuthorizeURL)
	} else if change.TokenURL != "" { // the discovered settings describe another provider
		c.Resource = change.Resource
		c.Login.Issuer = change.Issuer
	}
	if (c.TokenURL == "") != (c.Login.AuthorizeURL == "") {
		return invalid("token_url", "--authorize-url and --token-url must be used together").
			WithHint("add the other flag; only the authorization code flow is supported")
	}
	return nil
}

// paramsOf returns the parameters of change, or else old, with the audience of change.
func paramsOf(change *adminapi.LoginChange, old []string) []string {
	params := slices.Clone(givenOr(change.Params, old))
	if change.Audience == "" {
		return params
	}
	params = slices.DeleteFunc(params, func(param string) bool { return strings.HasPrefix(param, "audience=") })
	return append(params, "audience="+change.Audience)
}

func givenOr(given, stored []string) []string {
	if given != nil {
		return given
	}
	return stored
}

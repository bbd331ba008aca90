package record

import (
	"net/url"
	"slices"
)

// Ways in which the gateway obtains the OAuth client of a login credential.
const (
	RegistrationManual   = "preregistered" // an administrator registered it with the provider
	RegistrationDocument = "cimd"          // its ID is the URL of a client ID metadata document
	RegistrationDynamic  = "dynamic"       // RFC 7591
)

// Limits on a Login.
const (
	MaxLoginOrigins = 2 * (1 + MaxFallbackURLs)
	MaxLoginParams  = 16
	MaxLoginClient  = 2 << 10 // bytes in a client ID
)

// A Login holds the settings of a credential whose tokens or API keys are in Connection records.
// They are pinned when an administrator saves the credential. Nothing that a server sends later
// changes them.
type Login struct {
	Personal bool     `cbor:"1,keyasint,omitempty" merge:"exclusive"` // each user has a connection; otherwise all users share one
	Origins  []string `cbor:"2,keyasint,omitempty" merge:"exclusive"` // the only destinations of tokens; see Upstream.Origins

	// These fields are set only for CredentialLogin. Credential.UsesIDJAG allows some of them.
	Issuer       string   `cbor:"3,keyasint,omitempty" merge:"exclusive"`
	AuthorizeURL string   `cbor:"4,keyasint,omitempty" merge:"exclusive"`
	RevokeURL    string   `cbor:"5,keyasint,omitempty" merge:"exclusive"`
	RegisterURL  string   `cbor:"6,keyasint,omitempty" merge:"rewound"` // set if Registration is dynamic
	RedirectURL  string   `cbor:"7,keyasint,omitempty" merge:"rewound"`
	Registration string   `cbor:"8,keyasint,omitempty" merge:"rewound"`
	AuthMethod   string   `cbor:"9,keyasint,omitempty" merge:"rewound"`    // token_endpoint_auth_method of RFC 7591
	Params       []string `cbor:"10,keyasint,omitempty" merge:"exclusive"` // more parameters of the authorization request, as NAME=VALUE
	NamesIssuer  bool     `cbor:"11,keyasint,omitempty" merge:"exclusive"` // authorization responses must have iss (RFC 9207)
	Explicit     bool     `cbor:"15,keyasint,omitempty" merge:"exclusive"` // an administrator gave the endpoints, so Issuer is optional
	OmitResource bool     `cbor:"16,keyasint,omitempty" merge:"exclusive"` // the provider rejects a resource indicator, so discovery must not set one

	// These fields are set when a command is applied.
	Generation     uint64    `cbor:"12,keyasint,omitempty" merge:"merged"`  // only connections of this generation are valid
	Catalog        Principal `cbor:"13,keyasint,omitzero" merge:"rewound"`  // the user whose connection lists a personal upstream
	ClientRejected LogTime   `cbor:"14,keyasint,omitempty" merge:"rewound"` // when the provider began to reject the client; 0 if it accepts it
}

// IsZero reports whether no field of l is set.
func (l Login) IsZero() bool {
	return !l.Personal && len(l.Origins)+len(l.Params) == 0 && !l.hasProvider() &&
		l.Generation == 0 && l.Catalog == (Principal{}) && l.ClientRejected == 0
}

func (l *Login) hasProvider() bool {
	return l.Issuer+l.AuthorizeURL+l.RevokeURL+l.RegisterURL+l.RedirectURL+l.Registration+l.AuthMethod != "" || l.NamesIssuer || l.Explicit || l.OmitResource
}

// HasConnections reports whether c needs a Connection for each call.
func (c *Credential) HasConnections() bool {
	return c.Kind == CredentialLogin || c.Kind == CredentialKey || c.Kind == CredentialExchange
}

// UsesIDJAG reports whether c uses enterprise-managed authorization. The identity provider then exchanges
// a user's ID token for an ID-JAG, which the client of c redeems at the upstream's authorization server.
func (c *Credential) UsesIDJAG() bool { return c.Kind == CredentialExchange && c.ClientID != "" }

// ConnectionOf returns the key of the connection that serves user. ok is false for the catalog of a
// personal credential until an administrator provides a connection.
func (c *Credential) ConnectionOf(user Principal) (key ConnectionKey, ok bool) {
	switch {
	case !c.Login.Personal:
		return ConnectionKey{Credential: c.Name}, true
	case user == Catalog:
		user = c.Login.Catalog
	}
	if c.Kind == CredentialExchange {
		return IssuerKey(user), user != Principal{}
	}
	return ConnectionKey{Credential: c.Name, User: user}, user != Principal{}
}

// ChangedDestination names a setting by which c sends tokens to another place than old, or uses
// another client's tokens. If it is not empty, the connections of old must not be used with c.
func (c *Credential) ChangedDestination(old *Credential) string {
	switch a, b := &c.Login, &old.Login; {
	case c.Kind != old.Kind || a.Personal != b.Personal:
		return "kind of account"
	case c.Header != old.Header:
		return "header"
	case !slices.Equal(c.Query, old.Query) || c.Basic != old.Basic:
		return "kind of key"
	case !slices.Equal(a.Origins, b.Origins):
		return "origin"
	case c.TokenURL != old.TokenURL || a.Issuer != b.Issuer || a.AuthorizeURL != b.AuthorizeURL || a.RevokeURL != b.RevokeURL:
		return "provider"
	case c.Resource != old.Resource:
		return "resource"
	case c.ClientID != old.ClientID:
		return "OAuth client"
	}
	return ""
}

// Origins returns the sorted destinations of the credential of u: the origin of each URL and of the
// Host header, or "command:NAME" for a stdio server. Credentials store these values, so they
// omit the TLS name.
func (u *Upstream) Origins() []string {
	if u.Transport == TransportStdio {
		return []string{"command:" + u.Program()}
	}
	var origins []string
	for _, address := range u.Addresses() {
		to, err := url.Parse(address.URL)
		if err != nil {
			to = new(url.URL)
		}
		origins = append(origins, Lower(to.Scheme+"://"+to.Host))
		if address.Host != "" {
			origins = append(origins, Lower(to.Scheme+"://"+address.Host))
		}
	}
	slices.Sort(origins)
	return slices.Compact(origins)
}

// NewOrigin returns an origin that the URLs of u have and those of old lack, or "". It returns "" if
// either has no URL.
func (u *Upstream) NewOrigin(old *Upstream) string {
	if u.URL == "" || old.URL == "" {
		return ""
	}
	next := *u
	next.HostHeader = "" // it does not change the receiver
	return (&Login{Origins: old.Origins()}).Unpinned(&next)
}

// Unpinned returns an origin of u to which l does not allow sending tokens, or "" if there is none.
func (l *Login) Unpinned(u *Upstream) string {
	for _, origin := range u.Origins() {
		if !slices.Contains(l.Origins, origin) {
			return origin
		}
	}
	return ""
}

func (c *Credential) validateIDJAG(p *problems) {
	l := &c.Login
	if !l.Personal || len(c.Secret) == 0 || l.Registration != RegistrationManual || l.AuthorizeURL+l.RevokeURL+l.RegisterURL+l.RedirectURL != "" || l.NamesIssuer || l.Explicit {
		p.add("kind", "exchange with a client ID must be personal, requires a preregistered client with a secret, and uses only the token endpoint")
	}
	if l.OmitResource && c.Resource != "" {
		p.add("resource", "cannot be used with login.omit_resource")
	}
	p.httpURL("token_url", c.TokenURL)
	p.httpURL("login.issuer", l.Issuer)
	p.text("login.auth_method", l.AuthMethod, MaxName, true)
	p.text("client_id", c.ClientID, MaxLoginClient, true)
}

func (c *Credential) validateLogin(p *problems) {
	l := &c.Login
	p.count("login.origins", len(l.Origins), MaxLoginOrigins)
	for _, origin := range l.Origins {
		p.text("login.origins", origin, MaxURL, true)
	}
	if len(HeaderNames(c.Header)) > 1 || len(c.Token) > 0 {
		p.add("kind", "%s cannot be used with several headers or with token", c.Kind)
	}
	if c.Kind == CredentialKey {
		if !l.Personal || l.hasProvider() || len(l.Params)+len(c.Scopes)+len(c.Secret) > 0 || c.TokenURL+c.ClientID+c.Resource != "" {
			p.add("kind", "key must be personal, and cannot be used with a secret or with OAuth settings")
		}
		return
	}
	p.text("resource", c.Resource, MaxURL, false)
	p.atMost("login.params", len(l.Params), MaxLoginParams)
	for _, param := range l.Params {
		p.text("login.params", param, MaxURL, true)
	}
	if c.Kind == CredentialExchange {
		if c.UsesIDJAG() {
			c.validateIDJAG(p)
		} else if !l.Personal || l.hasProvider() || len(c.Secret) > 0 || c.TokenURL != "" {
			p.add("kind", "exchange must be personal, and uses the provider and client of the user's sign-in")
		}
		if l.Catalog != (Principal{}) {
			p.principal("login.catalog_user", l.Catalog)
		}
		return
	}
	p.httpURL("token_url", c.TokenURL)
	if l.OmitResource && c.Resource != "" {
		p.add("resource", "cannot be used with login.omit_resource")
	}
	if !l.Explicit || l.Issuer != "" {
		p.httpURL("login.issuer", l.Issuer)
	}
	p.httpURL("login.authorize_url", l.AuthorizeURL)
	p.httpURL("login.redirect_url", l.RedirectURL)
	p.text("login.revoke_url", l.RevokeURL, MaxURL, false)
	p.text("login.register_url", l.RegisterURL, MaxURL, l.Registration == RegistrationDynamic)
	p.text("login.auth_method", l.AuthMethod, MaxName, true)
	p.text("client_id", c.ClientID, MaxLoginClient, true)
	if !slices.Contains([]string{RegistrationManual, RegistrationDocument, RegistrationDynamic}, l.Registration) {
		p.add("login.registration", "%q is not one of preregistered, cimd, dynamic", l.Registration)
	}
}

package record

import (
	"slices"
	"strings"
)

// Kinds of credentials.
const (
	CredentialHeader = "header" // one or more headers with static values
	CredentialOAuth  = "oauth"  // access tokens from the client credentials grant (RFC 6749, section 4.4)
	CredentialQuery  = "query"  // one or more query parameters with static values
	CredentialBasic  = "basic"  // HTTP basic authentication; see Credential.BasicValue

	CredentialCertificate = "certificate" // a TLS client certificate; the secret is its chain and private key in PEM
	CredentialVariables   = "variables"   // the environment variables of a package; see Credential.Environment

	CredentialLogin = "login" // access tokens from users' OAuth logins; the secret is the client secret, if any
	CredentialKey   = "key"   // an API key for each user; it has no secret

	CredentialExchange = "exchange" // access tokens that the identity provider issues in exchange for each user's own token
)

// AuthPrivateKey is the AuthMethod of a credential whose secret is a private key, which signs client
// assertions (RFC 7523).
const AuthPrivateKey = "private_key_jwt"

// Limits on a Credential.
const (
	MaxCredentialScopes = 32
	MaxHeaders          = 16       // per credential
	MaxSealedSecret     = 20 << 10 // bytes in a sealed secret or access token

	MaxCertificateSubject = 512 // bytes
)

// A Credential is used by the cluster to authenticate to upstreams in place of clients' tokens,
// which never leave the cluster. Its secrets are sealed under the cluster's keys.
type Credential struct {
	Name         string   `cbor:"1,keyasint" merge:"rewound"` // [a-z0-9][a-z0-9-]*
	Kind         string   `cbor:"2,keyasint" merge:"exclusive"`
	Header       string   `cbor:"3,keyasint,omitempty" merge:"exclusive"` // comma-separated header names; "" means Authorization
	TokenURL     string   `cbor:"4,keyasint,omitempty" merge:"exclusive"` // oauth, login and UsesIDJAG
	ClientID     string   `cbor:"5,keyasint,omitempty" merge:"exclusive"` // oauth, login and UsesIDJAG
	Scopes       []string `cbor:"6,keyasint,omitempty" merge:"exclusive"` // oauth and login
	Resource     string   `cbor:"7,keyasint,omitempty" merge:"exclusive"` // oauth and login: resource indicator (RFC 8707); "" omits it
	Secret       []byte   `cbor:"8,keyasint" merge:"merged"`              // sealed header values, one per line, the client secret or a private key
	Token        []byte   `cbor:"9,keyasint,omitempty" merge:"rewound"`   // latest access token, sealed
	TokenExpires LogTime  `cbor:"10,keyasint,omitempty" merge:"rewound"`
	Created      LogTime  `cbor:"11,keyasint,omitempty" merge:"rewound"` // set when applied
	Updated      LogTime  `cbor:"12,keyasint,omitempty" merge:"rewound"` // set by PutCredential; a token refresh does not change it
	Revision     uint64   `cbor:"13,keyasint,omitempty" merge:"rewound"` // set when applied

	CertificateSubject string  `cbor:"14,keyasint,omitempty" merge:"exclusive"` // certificate only; at most MaxCertificateSubject bytes
	CertificateExpires LogTime `cbor:"15,keyasint,omitempty" merge:"rewound"`   // certificate, or a private key that has a certificate

	Login Login `cbor:"16,keyasint,omitzero" merge:"merged"` // login, key and exchange only

	Query []string `cbor:"17,keyasint,omitempty" merge:"exclusive"` // query and key: the parameters that replace Header
	User  string   `cbor:"18,keyasint,omitempty" merge:"exclusive"` // basic only
	Basic bool     `cbor:"19,keyasint,omitempty" merge:"exclusive"` // key only: each key is sent with basic authentication

	AuthMethod      string `cbor:"20,keyasint,omitempty" merge:"exclusive"` // oauth only: AuthPrivateKey, or "" for a client secret
	Issuer          string `cbor:"21,keyasint,omitempty" merge:"exclusive"` // AuthPrivateKey only: the audience of assertions; "" means TokenURL
	ClientAssertion string `cbor:"22,keyasint,omitempty" merge:"exclusive"` // oauth only: names a token file in the nodes' configuration, which replaces Secret

	Variables []string `cbor:"23,keyasint,omitempty" merge:"exclusive"` // variables only: the names of the values in Secret
}

// HasAssertionSettings reports whether c has any setting for client assertions.
func (c *Credential) HasAssertionSettings() bool {
	return c.AuthMethod+c.Issuer+c.ClientAssertion != ""
}

func (c *Credential) validateAssertion(p *problems) {
	switch {
	case !c.HasAssertionSettings():
	case c.Kind != CredentialOAuth:
		p.add("kind", "must be oauth for auth_method, issuer and client_assertion")
	case c.ClientAssertion != "":
		if p.name("client_assertion", c.ClientAssertion, MaxName); c.AuthMethod+c.Issuer != "" || len(c.Secret) > 0 {
			p.add("client_assertion", "cannot be used with a secret, auth_method or issuer")
		}
	case c.AuthMethod == "":
		p.add("issuer", "requires auth_method %s", AuthPrivateKey)
	case c.AuthMethod != AuthPrivateKey:
		p.add("auth_method", "must be %s, or empty for a client secret", AuthPrivateKey)
	case c.Issuer != "":
		p.httpURL("issuer", c.Issuer)
	}
}

// Validate reports every error in c.
func (c *Credential) Validate() error {
	p := problems{noun: "credential"}
	p.name("name", c.Name, MaxName)
	names := HeaderNames(c.Header)
	for i, name := range names {
		p.text("header", name, MaxName, true)
		if strings.ContainsFunc(name, func(r rune) bool { return !isHeaderRune(r) }) {
			p.add("header", "%q is not a valid header name", name)
		}
		if slices.ContainsFunc(names[:i], func(other string) bool { return strings.EqualFold(name, other) }) {
			p.add("header", "lists %s twice", name)
		}
	}
	if len(names) > MaxHeaders {
		p.add("header", "%d headers exceed the limit of %d", len(names), MaxHeaders)
	}
	c.validateQueryAndBasic(&p)
	c.validateAssertion(&p)
	c.validateVariables(&p)
	switch c.Kind {
	case CredentialHeader, CredentialQuery, CredentialBasic, CredentialVariables:
		if c.TokenURL != "" || c.ClientID != "" || len(c.Scopes) > 0 || c.Resource != "" || len(c.Token) > 0 {
			p.add("kind", "%s cannot be used with token_url, client_id, scopes, resource or token", c.Kind)
		}
	case CredentialCertificate:
		if c.Header != "" || c.TokenURL != "" || c.ClientID != "" || len(c.Scopes) > 0 || c.Resource != "" || len(c.Token) > 0 {
			p.add("kind", "certificate cannot be used with header, token_url, client_id, scopes, resource or token")
		}
	case CredentialOAuth:
		if len(names) > 1 {
			p.add("header", "lists %d headers, but an access token is sent in a single header", len(names))
		}
		p.httpURL("token_url", c.TokenURL)
		p.text("client_id", c.ClientID, MaxClientID, true)
		p.text("resource", c.Resource, MaxURL, false)
	case CredentialLogin, CredentialKey, CredentialExchange:
		c.validateLogin(&p)
	default:
		p.add("kind", "%q is not one of header, oauth, certificate, login, key, exchange, query, basic, variables", c.Kind)
	}
	if !c.HasConnections() && !c.Login.IsZero() {
		p.add("kind", "%s cannot have login settings", c.Kind)
	}
	if c.Kind != CredentialCertificate && (c.CertificateSubject != "" || c.CertificateExpires != 0 && c.AuthMethod == "") {
		p.add("kind", "%s cannot have a certificate", c.Kind)
	}
	p.text("certificate_subject", c.CertificateSubject, MaxCertificateSubject, false)
	if len(c.Scopes) > MaxCredentialScopes {
		p.add("scopes", "%d scopes exceed the limit of %d", len(c.Scopes), MaxCredentialScopes)
	}
	for _, scope := range c.Scopes {
		p.text("scopes", scope, MaxKey, true)
	}
	p.sealed("secret", c.Secret, !c.HasConnections() && c.ClientAssertion == "")
	p.sealed("token", c.Token, false)
	return p.err()
}

// HeaderNames returns the names in a Credential's Header field, in the same order as their values.
func HeaderNames(header string) []string {
	if header == "" {
		return []string{"Authorization"}
	}
	return strings.Split(header, ",")
}

func (p *problems) sealed(field string, data []byte, required bool) {
	switch {
	case required && len(data) == 0:
		p.missing(field)
	case len(data) > MaxSealedSecret:
		p.tooLong(field, len(data), MaxSealedSecret)
	}
}

// ValidCredentialName returns an error if name is not a valid credential name.
func ValidCredentialName(name string) error { return validName("credential", name) }

// isHeaderRune reports whether r is allowed in a header name (tchar in RFC 9110, section 5.6.2).
func isHeaderRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("!#$%&'*+-.^_`|~", r)
}

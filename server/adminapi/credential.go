package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// A CredentialSpec holds the settings of a credential that is sent to upstreams.
type CredentialSpec struct {
	// A static header, OAuth client credentials, a TLS client certificate, an OAuth login, an API key for each
	// user, a token exchange, a query key, basic authentication, or the variables of a package.
	//
	// `login`, `key` and `exchange` are for users' own accounts.
	Kind string `cbor:"11,keyasint" json:"kind" title:"Type" enum:"header,oauth,certificate,login,key,exchange,query,basic,variables"`

	// The header name, or several names separated by commas; empty means Authorization.
	Header string `cbor:"12,keyasint,omitempty" json:"header,omitempty" title:"Header" default:"Authorization"`

	// The token endpoint of the OAuth provider.
	//
	// For `oauth`, or for `login` with `login.authorize_url`.
	TokenURL string `cbor:"13,keyasint,omitempty" json:"token_url,omitempty" title:"Token URL" schema:"format=uri"`

	// The OAuth client; for a login, empty means that the gateway registers a client. For a token exchange, a
	// client selects enterprise-managed authorization (ID-JAG).
	//
	// At most 256 bytes for `oauth`.
	ClientID string `cbor:"14,keyasint,omitempty" json:"client_id,omitempty" title:"Client ID" schema:"maxLength=2048"`

	// The OAuth scopes to request.
	//
	// For `oauth`, `login` and `exchange`.
	Scopes []string `cbor:"15,keyasint,omitempty" json:"scopes,omitempty" title:"Scopes" schema:"maxItems=32 maxLength=256"`

	// The audience of the OAuth tokens (RFC 8707).
	//
	// For `oauth`, `login` and `exchange`. It is sent as `resource`, and for `oauth` also as `audience`.
	Resource string `cbor:"16,keyasint,omitempty" json:"resource,omitempty" title:"Resource indicator"`

	// Applies to the types login, key and exchange.
	Login *LoginSpec `cbor:"18,keyasint,omitempty" json:"login,omitempty" title:"Login settings"`

	// For a REST API, the names of the query parameters that carry the key.
	Query []string `cbor:"30,keyasint,omitempty" json:"query,omitempty" since:"4" title:"Query parameters" schema:"maxItems=16"`

	// For basic authentication; empty means that the secret is USER:PASSWORD.
	User string `cbor:"31,keyasint,omitempty" json:"user,omitempty" since:"4" title:"User name"`

	// Each user enters USER:PASSWORD instead of an API key.
	Basic bool `cbor:"32,keyasint,omitempty" json:"basic,omitempty" since:"4" title:"Basic authentication"`

	// For OAuth client credentials, private_key_jwt means that the secret is a private key; empty means a client
	// secret.
	//
	// The key is in PEM or JWK format, and signs client assertions.
	AuthMethod string `cbor:"34,keyasint,omitempty" json:"auth_method,omitempty" since:"7" title:"Client authentication" enum:"private_key_jwt"`

	// For a private key, the issuer URL of the OAuth provider, which is the audience of assertions; empty means
	// the token URL.
	Issuer string `cbor:"35,keyasint,omitempty" json:"issuer,omitempty" since:"7" title:"Issuer" schema:"format=uri"`

	// The name of a token file in the node configuration, instead of a secret.
	//
	// For `oauth`, an entry of the nodes' `upstreams.client_assertions` that lists `token_url`. Only a full
	// administrator can set it.
	ClientAssertion string `cbor:"36,keyasint,omitempty" json:"client_assertion,omitempty" since:"7" title:"Client assertion"`

	// For a package, the names of the environment variables whose values are in the secret.
	//
	// The secret has one value per line, as it is or as a JSON string.
	Variables []string `cbor:"37,keyasint,omitempty" json:"variables,omitempty" since:"8" title:"Variables" schema:"maxItems=64"`
}

// A Credential is a stored credential without its secret, which cannot be read back.
type Credential struct {
	Name string `cbor:"10,keyasint" json:"name"`
	CredentialSpec
	TokenExpires Time   `cbor:"20,keyasint,omitempty" json:"token_expires,omitzero"` // oauth: when the current access token stops being used
	Created      Time   `cbor:"21,keyasint,omitempty" json:"created,omitzero" schema:"required" clock:"log"`
	Updated      Time   `cbor:"22,keyasint,omitempty" json:"updated,omitzero" schema:"required" clock:"log"`
	Revision     uint64 `cbor:"23,keyasint,omitempty" json:"revision"`

	// For `certificate`, the subject, or the first alternative name if the subject is empty.
	CertificateSubject string `cbor:"24,keyasint,omitempty" json:"certificate_subject,omitempty"`

	// For `certificate`, or a private key with a certificate, the expiration time.
	CertificateExpires Time `cbor:"25,keyasint,omitempty" json:"certificate_expires,omitzero"`
}

// PutCredentialRequest creates a credential, or replaces it if IfMatch is its current revision.
// Without IfMatch, an existing name is a conflict. It does not accept an IdempotencyKey, because an
// idempotency record must not be derived from a secret.
type PutCredentialRequest struct {
	WriteOptions
	Name          string `cbor:"10,keyasint" json:"-" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
	NewCredential `body:"json"`
}

// A NewCredential is the body of [PutCredentialRequest].
type NewCredential struct {
	CredentialSpec

	// The header value (one line per header), the client secret, the key for `auth_method`, or a certificate chain
	// and its private key in PEM. At most 16 KiB. Required, except with `client_assertion` and for `login`, `key`
	// and `exchange`. For `login`, the stored secret remains if the client ID and the endpoints do.
	Secret string `cbor:"17,keyasint" json:"secret" schema:"optional writeOnly"`

	// KeepFrom names up to two credentials of the same kind, header or variables. Each header or variable that has
	// no line in Secret takes its value from the first of them that has the name. It needs `credentials.put` on
	// each, and is not stored.
	KeepFrom []string `cbor:"33,keyasint,omitempty" json:"keep_from,omitempty" since:"6" schema:"writeOnly maxItems=2"`
}

// CredentialsRequest lists credentials, sorted by name.
type CredentialsRequest struct {
	ReadOptions
	After string `cbor:"10,keyasint,omitempty" query:"after"`                                             // start after this name
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// CredentialRequest reads one credential.
type CredentialRequest struct {
	ReadOptions
	Name string `cbor:"10,keyasint" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
}

// RemoveCredentialRequest removes one credential. IfMatch is optional. Removing a credential that
// an upstream uses is a conflict.
type RemoveCredentialRequest struct {
	WriteOptions
	Name string `cbor:"10,keyasint" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
}

func (r *PutCredentialRequest) About() Resource    { return one(record.PatternCredential, r.Name) }
func (*CredentialsRequest) About() Resource        { return some(record.PatternCredential) }
func (r *CredentialRequest) About() Resource       { return one(record.PatternCredential, r.Name) }
func (r *RemoveCredentialRequest) About() Resource { return one(record.PatternCredential, r.Name) }

package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A CredentialSpec holds the settings of a credential that is sent to upstreams.
type CredentialSpec struct {
	Kind     string   `cbor:"11,keyasint" json:"kind"`                          // header, query, basic, oauth, certificate, login, key, exchange or variables
	Header   string   `cbor:"12,keyasint,omitempty" json:"header,omitempty"`    // header name, or several separated by commas; "" means Authorization
	TokenURL string   `cbor:"13,keyasint,omitempty" json:"token_url,omitempty"` // oauth, or login with Login.AuthorizeURL: the token endpoint
	ClientID string   `cbor:"14,keyasint,omitempty" json:"client_id,omitempty"` // oauth and login
	Scopes   []string `cbor:"15,keyasint,omitempty" json:"scopes,omitempty"`    // oauth and login; at most 32
	Resource string   `cbor:"16,keyasint,omitempty" json:"resource,omitempty"`  // oauth and login: the resource indicator of the tokens (RFC 8707)

	Login *LoginSpec `cbor:"18,keyasint,omitempty" json:"login,omitempty"` // login, key and exchange only

	Query []string `cbor:"30,keyasint,omitempty" json:"query,omitempty" since:"4"` // query and key: names of query parameters
	User  string   `cbor:"31,keyasint,omitempty" json:"user,omitempty" since:"4"`  // basic; "" means that the secret is USER:PASSWORD
	Basic bool     `cbor:"32,keyasint,omitempty" json:"basic,omitempty" since:"4"` // key: each user enters USER:PASSWORD

	AuthMethod      string `cbor:"34,keyasint,omitempty" json:"auth_method,omitempty" since:"7"`      // oauth: private_key_jwt if the secret is a private key in PEM or JWK format
	Issuer          string `cbor:"35,keyasint,omitempty" json:"issuer,omitempty" since:"7"`           // private_key_jwt: the audience of assertions; "" means TokenURL
	ClientAssertion string `cbor:"36,keyasint,omitempty" json:"client_assertion,omitempty" since:"7"` // oauth: an entry of the nodes' upstreams.client_assertions, instead of a secret

	// Variables has the names for kind variables. The secret has one value per line, as it is or as a JSON string.
	Variables []string `cbor:"37,keyasint,omitempty" json:"variables,omitempty" since:"8"`
}

// A Credential is a stored credential without its secret, which cannot be read back.
type Credential struct {
	Name string `cbor:"10,keyasint" json:"name"`
	CredentialSpec
	TokenExpires Time   `cbor:"20,keyasint,omitempty" json:"token_expires,omitzero"` // oauth: when the current access token stops being used
	Created      Time   `cbor:"21,keyasint,omitempty" json:"created,omitzero"`
	Updated      Time   `cbor:"22,keyasint,omitempty" json:"updated,omitzero"`
	Revision     uint64 `cbor:"23,keyasint,omitempty" json:"revision"`

	CertificateSubject string `cbor:"24,keyasint,omitempty" json:"certificate_subject,omitempty"`
	CertificateExpires Time   `cbor:"25,keyasint,omitempty" json:"certificate_expires,omitzero"`
}

// PutCredentialRequest creates a credential, or replaces it if IfMatch is its current revision.
// Without IfMatch, an existing name is a conflict. It does not accept an IdempotencyKey, because an
// idempotency record must not be derived from a secret.
type PutCredentialRequest struct {
	WriteOptions
	Name          string `cbor:"10,keyasint" json:"-" path:"name"` // [a-z0-9][a-z0-9-]{0,62}
	NewCredential `body:"json"`
}

// A NewCredential is the body of [PutCredentialRequest].
type NewCredential struct {
	CredentialSpec
	Secret string `cbor:"17,keyasint" json:"secret"` // the header values (one per line), the OAuth client secret or private key, or a PEM certificate chain and key; at most 16 KiB

	// KeepFrom names up to two credentials of the same kind, header or variables. Each header or variable that
	// has no line in Secret takes its value from the first of them that has the name. It is not stored.
	KeepFrom []string `cbor:"33,keyasint,omitempty" json:"keep_from,omitempty" since:"6"`
}

// CredentialsRequest lists credentials, sorted by name.
type CredentialsRequest struct {
	ReadOptions
	After string `cbor:"10,keyasint,omitempty" query:"after"`
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100
}

// CredentialRequest reads one credential.
type CredentialRequest struct {
	ReadOptions
	Name string `cbor:"10,keyasint" path:"name"`
}

// RemoveCredentialRequest removes one credential. IfMatch is optional. Removing a credential that
// an upstream uses is a conflict.
type RemoveCredentialRequest struct {
	WriteOptions
	Name string `cbor:"10,keyasint" path:"name"`
}

func (*PutCredentialRequest) op() Op    { return OpPutCredential }
func (*CredentialsRequest) op() Op      { return OpCredentials }
func (*CredentialRequest) op() Op       { return OpCredential }
func (*RemoveCredentialRequest) op() Op { return OpRemoveCredential }

func (r *PutCredentialRequest) About() Resource    { return one(record.PatternCredential, r.Name) }
func (*CredentialsRequest) About() Resource        { return some(record.PatternCredential) }
func (r *CredentialRequest) About() Resource       { return one(record.PatternCredential, r.Name) }
func (r *RemoveCredentialRequest) About() Resource { return one(record.PatternCredential, r.Name) }

// PutCredential creates or replaces a credential.
func (c *Client) PutCredential(ctx context.Context, r *PutCredentialRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

// Credentials lists credentials.
func (c *Client) Credentials(ctx context.Context, r *CredentialsRequest) (Page[Credential], Info, error) {
	return call[Page[Credential]](ctx, c, r)
}

// Credential returns one credential.
func (c *Client) Credential(ctx context.Context, r *CredentialRequest) (Credential, Info, error) {
	return call[Credential](ctx, c, r)
}

// RemoveCredential removes one credential.
func (c *Client) RemoveCredential(ctx context.Context, r *RemoveCredentialRequest) (Receipt, Info, error) {
	return call[Receipt](ctx, c, r)
}

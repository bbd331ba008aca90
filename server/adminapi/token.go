package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// Default and maximum lifetime of an API token.
const (
	DefaultTokenTTL = Duration(90 * 24 * 3600 * 1000)
	MaxTokenTTL     = Duration(366 * 24 * 3600 * 1000)
)

// A TokenSpec describes an API token to create.
type TokenSpec struct {
	Name     string     `cbor:"10,keyasint" json:"name"`                                                 // 1 to 63 characters from a-z, 0-9 and -
	User     *Principal `cbor:"11,keyasint,omitempty" json:"user,omitempty"`                             // the holder's identity; nil means issuer mcpraft with Name as the subject
	ClientID string     `cbor:"12,keyasint,omitempty" json:"client_id,omitempty" schema:"maxLength=256"` // at most 256 bytes

	// Whether the token can also use this API. Otherwise it is valid only for MCP.
	Admin bool `cbor:"13,keyasint,omitempty" json:"admin,omitempty"`

	Scopes []string   `cbor:"14,keyasint,omitempty" json:"scopes,omitempty" schema:"maxItems=32 maxLength=63"` // at most 32
	TTL    Duration   `cbor:"15,keyasint,omitempty" json:"ttl,omitzero"`                                       // 1s to 8784h (366 days). Defaults to 2160h (90 days).
	Roles  []HeldRole `cbor:"16,keyasint,omitempty" json:"roles,omitempty" since:"2" schema:"maxItems=16"`     // the token's only permissions, as an alternative to Admin; at most 16

	// Backend for the sessions that the token opens. Defaults to the backend in the session settings.
	Sessions string `cbor:"17,keyasint,omitempty" json:"sessions,omitempty" since:"2" enum:"memory,node,replicated"`

	// Whether `user` is an ID even if its subject names a user of an identity provider. Otherwise, a known subject
	// under the issuer `mcpraft` means that user, and an address means the user who owns it. In a cluster with an
	// identity provider, any other name under `mcpraft` requires this field.
	LiteralUser bool `cbor:"18,keyasint,omitempty" json:"literal_user,omitempty" since:"5"`

	// Whether the token reaches the existing homes of its user, or of the last holder of its name. It needs the
	// permission upstreams.move_files on their servers.
	HandOver bool `cbor:"19,keyasint,omitempty" json:"hand_over,omitempty" since:"9"`

	// The `id` of the homes to hand over, as in `Files`. It is needed if several holders of the user's ID have homes.
	Home string `cbor:"20,keyasint,omitempty" json:"home,omitempty" since:"9"`
}

// A Token is a stored API token without its secret, which cannot be read back.
type Token struct {
	Name     string    `cbor:"1,keyasint" json:"name"`
	User     Principal `cbor:"2,keyasint" json:"user"`
	ClientID string    `cbor:"3,keyasint,omitempty" json:"client_id,omitempty"`
	Admin    bool      `cbor:"4,keyasint,omitempty" json:"admin,omitempty"`
	Scopes   []string  `cbor:"5,keyasint,omitempty" json:"scopes,omitempty"`
	Created  Time      `cbor:"6,keyasint,omitempty" json:"created,omitzero" schema:"required" clock:"log"`
	Expires  Time      `cbor:"7,keyasint,omitempty" json:"expires,omitzero"`
	Revision uint64    `cbor:"8,keyasint,omitempty" json:"revision"`

	Roles []HeldRole `cbor:"9,keyasint,omitempty" json:"roles,omitempty"` // the token's only permissions; if empty, Admin selects full access or MCP only

	// Backend for the sessions that the token opens. Defaults to the backend in the session settings.
	Sessions string `cbor:"10,keyasint,omitempty" json:"sessions,omitempty" enum:"memory,node,replicated"`

	// The user who created the token, followed by the creators of the token that this user presented. Blocking any
	// of them disables the token. Absent for tokens created below cluster version 3.
	Creators []Principal `cbor:"11,keyasint,omitempty" json:"creators,omitempty" schema:"maxItems=16"`

	// Disabled is "revoked" if all tokens of its user were revoked, or "blocked" while a block stops it. It is
	// "deactivated" or "unprovisioned" while the SCIM state of its user or of a creator stops it, and "rejected"
	// while the identity provider does not admit its user. It is "unconfirmed" until its user signs in again.
	Disabled string `cbor:"12,keyasint,omitempty" json:"disabled,omitempty" enum:"revoked,blocked,deactivated,unprovisioned,rejected,unconfirmed"`

	// Limited is set if the token allows only what its user, who is a user of an identity provider, is also allowed.
	Limited bool `cbor:"13,keyasint,omitempty" json:"limited,omitempty"`

	// Delegated is set if someone else created the token for its user. It cannot use the portal or the user's accounts.
	Delegated bool `cbor:"14,keyasint,omitempty" json:"delegated,omitempty"`
}

func creatorsOf(t *record.Token) (list []Principal) {
	for _, creator := range t.Creators {
		list = append(list, Principal(creator))
	}
	return list
}

// A CreatedToken is the response to [CreateTokenRequest]. It is the only response that contains the
// secret.
type CreatedToken struct {
	Name     string `cbor:"1,keyasint" json:"name"`
	Token    string `cbor:"2,keyasint" json:"token"` // The token, as mcpraft_NAME_SECRET. It is returned only once.
	Expires  Time   `cbor:"3,keyasint,omitempty" json:"expires,omitzero" schema:"required"`
	Revision uint64 `cbor:"4,keyasint,omitempty" json:"revision"`

	Warning string `cbor:"5,keyasint,omitempty" json:"warning,omitempty"` // set if the token may not act as the intended user
}

// CreateTokenRequest creates an API token. If IfMatch is the current revision of an existing token,
// it replaces that token's secret and settings. Without IfMatch, an existing name is a conflict. It
// does not accept an IdempotencyKey, because the secret cannot be returned twice.
type CreateTokenRequest struct {
	WriteOptions
	TokenSpec `body:"json"`
}

// TokensRequest lists API tokens, sorted by name.
type TokensRequest struct {
	ReadOptions
	After string `cbor:"10,keyasint,omitempty" query:"after"`                                             // start after this name
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// TokenRequest reads one API token.
type TokenRequest struct {
	ReadOptions
	Name string `cbor:"10,keyasint" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
}

// RevokeTokenRequest revokes one API token. IfMatch is optional. Each node rejects the token as
// soon as it has applied the change.
type RevokeTokenRequest struct {
	WriteOptions
	Name string `cbor:"10,keyasint" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
}

// RotateKeysRequest starts a rotation of the cluster's key ring. New IDs and sealed records use the
// new key after one minute. The old key remains valid for verification for a week.
type RotateKeysRequest struct {
	WriteOptions

	// Make the new key current immediately, and expire all earlier keys. This ends every MCP session, browser
	// session and access token.
	Revoke bool `cbor:"10,keyasint,omitempty" query:"revoke"`
}

func (r *CreateTokenRequest) About() Resource { return one(record.PatternToken, r.Name) }
func (*TokensRequest) About() Resource        { return some(record.PatternToken) }
func (r *TokenRequest) About() Resource       { return one(record.PatternToken, r.Name) }
func (r *RevokeTokenRequest) About() Resource { return one(record.PatternToken, r.Name) }
func (*RotateKeysRequest) About() Resource    { return cluster }

package record

import "fmt"

// Limits on a Token.
const (
	TokenHashBytes = 32
	MaxTokenScopes = 32
	MaxTokenRoles  = 16

	MaxTokenCreators = 16
)

// A Token is a named API token. Only its holder knows the secret; the state stores a keyed hash of
// it.
type Token struct {
	Name      string    `cbor:"1,keyasint" merge:"rewound"`   // [a-z0-9][a-z0-9-]*, part of the token's text
	Hash      []byte    `cbor:"2,keyasint" merge:"exclusive"` // HMAC of the secret, TokenHashBytes long
	KeyID     uint32    `cbor:"3,keyasint" merge:"exclusive"` // ID of the ring key that computed Hash
	Principal Principal `cbor:"4,keyasint" merge:"exclusive"` // identity of the holder
	ClientID  string    `cbor:"5,keyasint,omitempty" merge:"exclusive"`
	Admin     bool      `cbor:"6,keyasint,omitempty" merge:"merged"` // selects the default role; see Roles
	Scopes    []string  `cbor:"7,keyasint,omitempty" merge:"merged"`
	Created   LogTime   `cbor:"8,keyasint,omitempty" merge:"rewound"`  // set when applied
	Expires   LogTime   `cbor:"9,keyasint,omitempty" merge:"merged"`   // 0 means never
	Revision  uint64    `cbor:"10,keyasint,omitempty" merge:"rewound"` // set when applied

	// Roles defines all of the holder's permissions. If it is empty, the token has the admin role
	// if Admin is set and the user role otherwise.
	Roles []HeldRole `cbor:"11,keyasint,omitempty" merge:"merged"`

	Sessions Backend `cbor:"12,keyasint,omitempty" merge:"rewound"` // backend for the sessions that it opens; zero uses the session settings

	// Creators lists the user who created the token and, if that user presented an API token, the
	// creators of that token. Blocking any of them disables the token. Empty means unknown.
	Creators []Principal `cbor:"13,keyasint,omitempty" merge:"exclusive"`

	// Declared is set if a file supplied Hash. Hash is then the SHA-256 of the token's whole text,
	// and KeyID is 0.
	Declared bool `cbor:"14,keyasint,omitempty" merge:"exclusive"`

	// Limited is set if Principal is a user of an identity provider. The token then allows only what that
	// user's grants also allow.
	Limited bool `cbor:"15,keyasint,omitempty" merge:"exclusive"`

	// Owned is set if Principal is a user without an identity provider, and the token is how that user
	// authenticates. The token then reaches the user's accounts, whoever created it.
	Owned bool `cbor:"16,keyasint,omitempty" merge:"exclusive"`

	// Holding is nil if the secret is from before cluster version 9; see Held. It changes only together with Hash or
	// Creators, which decide a restore.
	Holding *Holding `cbor:"17,keyasint,omitempty" merge:"rewound"`

	// Grants changes only together with Hash or Principal, which decide a restore.
	Grants TokenGrants `cbor:"18,keyasint,omitempty" merge:"rewound"`
}

// Validate reports every error in t.
func (t *Token) Validate() error {
	p := problems{noun: "token"}
	p.name("name", t.Name, MaxName)
	if len(t.Hash) != TokenHashBytes {
		p.add("hash", "has %d bytes, must have %d", len(t.Hash), TokenHashBytes)
	}
	p.principal("principal", t.Principal)
	p.text("client_id", t.ClientID, MaxClientID, false)
	if len(t.Scopes) > MaxTokenScopes {
		p.add("scopes", "%d scopes exceed the limit of %d", len(t.Scopes), MaxTokenScopes)
	}
	for _, scope := range t.Scopes {
		p.text("scopes", scope, MaxName, true)
	}
	p.backend("sessions", t.Sessions)
	if len(t.Roles) > MaxTokenRoles {
		p.add("roles", "%d roles exceed the limit of %d", len(t.Roles), MaxTokenRoles)
	}
	for i := range t.Roles {
		p.checkHeldRole(fmt.Sprintf("roles[%d].", i), &t.Roles[i])
	}
	if len(t.Creators) > MaxTokenCreators {
		p.add("creators", "%d creators exceed the limit of %d", len(t.Creators), MaxTokenCreators)
	}
	for _, creator := range t.Creators {
		p.principal("creators", creator)
	}
	return p.err()
}

// TokenRoles returns the effective roles of an API token. If given is empty, the token has the
// admin role if admin is true and the user role otherwise.
func TokenRoles(given []HeldRole, admin bool) []HeldRole {
	switch {
	case len(given) > 0:
		return given
	case admin:
		return []HeldRole{{Role: RoleAdmin}}
	default:
		return []HeldRole{{Role: RoleUser}}
	}
}

// ValidTokenName returns an error if name is not a valid token name.
func ValidTokenName(name string) error { return validName("token", name) }

// ValidRoleName returns an error if name is not a valid role name.
func ValidRoleName(name string) error { return validName("role", name) }

// MaxKeyRing is the maximum size of the sealed key ring, in bytes.
const MaxKeyRing = 16 << 10

// A KeyRing holds the cluster's keys for IDs and sealed records. It is sealed under a root key,
// which is stored outside the replicated state.
type KeyRing struct {
	Sealed   []byte  `cbor:"1,keyasint" merge:"merged"`
	Updated  LogTime `cbor:"2,keyasint,omitempty" merge:"rewound"` // set when applied
	Revision uint64  `cbor:"3,keyasint,omitempty" merge:"rewound"` // set when applied
}

// Validate reports every error in r.
func (r *KeyRing) Validate() error {
	p := problems{noun: "key ring"}
	if len(r.Sealed) == 0 || len(r.Sealed) > MaxKeyRing {
		p.add("sealed", "has %d bytes, must have 1 to %d", len(r.Sealed), MaxKeyRing)
	}
	return p.err()
}

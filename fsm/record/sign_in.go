package record

import (
	"errors"
	"time"
)

// IssuerCredential is the ConnectionKey.Credential of a user's connection to the identity provider.
// It is not a valid credential name.
const IssuerCredential = "@issuer"

// IssuerKey returns the key of a user's connection to the identity provider.
func IssuerKey(user Principal) ConnectionKey {
	return ConnectionKey{Credential: IssuerCredential, User: user}
}

// Limits on sign-ins.
const (
	MaxUserSignIns   = 50       // a new sign-in ends the user's oldest
	MaxProfileBytes  = 64 << 10 // of all groups of one user
	MaxSignInScopes  = 32
	MaxSignInName    = 100 // bytes in a client's name
	SignInIdleLimit  = 30 * 24 * time.Hour
	SignInTotalLimit = 90 * 24 * time.Hour

	// SignInRetention is how long an ended sign-in is stored. It exceeds the lifetime of an
	// authorization code, so that the code cannot create the sign-in again.
	SignInRetention = 10 * time.Minute
)

// A Profile holds the attributes that the identity provider reports for a user.
type Profile struct {
	Groups   []string `cbor:"1,keyasint,omitempty" merge:"rewound"` // sorted
	Identity Identity `cbor:"2,keyasint,omitzero" merge:"rewound"`
}

// Validate reports every error in f. A nil Profile is valid.
func (f *Profile) Validate() error {
	if f == nil {
		return nil
	}
	p, size := problems{noun: "profile"}, 0
	for _, group := range f.Groups {
		p.text("groups", group, MaxPrincipal, true)
		size += len(group)
	}
	p.bounded("groups", size, MaxProfileBytes)
	return errors.Join(p.err(), f.Identity.Validate())
}

// A SignIn is one client's authorization to act as a user. It contains no secret; see
// docs/format/sign-ins.md.
type SignIn struct {
	ID         ID        `cbor:"1,keyasint"`
	User       Principal `cbor:"2,keyasint"`
	Client     string    `cbor:"3,keyasint"`           // as rules and audit events name it
	ClientName string    `cbor:"4,keyasint,omitempty"` // as the client describes itself
	Endpoint   string    `cbor:"5,keyasint,omitempty"` // the only MCP path that it is valid for; "" means all
	Scopes     []string  `cbor:"6,keyasint,omitempty"`
	Admin      bool      `cbor:"7,keyasint,omitempty"` // also valid for the admin API
	Timeline   Timeline  `cbor:"8,keyasint,omitzero"`
	Current    Hash      `cbor:"9,keyasint,omitzero"` // of the secret in the current refresh token

	// The remaining fields are set when a command is applied.
	Previous  Hash    `cbor:"10,keyasint,omitzero"` // the value of Current before the last refresh
	Salt      ID      `cbor:"11,keyasint,omitzero"` // derives the current secret from the previous secret
	Created   LogTime `cbor:"12,keyasint,omitempty"`
	Refreshed LogTime `cbor:"13,keyasint,omitempty"` // when Current was set
	Ended     LogTime `cbor:"14,keyasint,omitempty"`
}

// Expires returns when s expires unless it is refreshed.
func (s *SignIn) Expires() LogTime {
	return min(s.Refreshed.Add(SignInIdleLimit), s.Created.Add(SignInTotalLimit))
}

// Live reports whether s is valid. A restore starts a new timeline, so that a sign-in that ended
// after the backup does not return.
func (s *SignIn) Live(timeline Timeline, now LogTime) bool {
	return s.Ended == 0 && s.Timeline == timeline && now < s.Expires()
}

// Obsolete reports whether the record of s can be deleted.
func (s *SignIn) Obsolete(timeline Timeline, now LogTime) bool {
	return !s.Live(timeline, now) && (s.Ended == 0 || s.Ended.Add(SignInRetention) < now)
}

// Validate reports every error in s.
func (s *SignIn) Validate() error {
	p := problems{noun: "sign-in"}
	if s.ID.IsZero() || s.Current.IsZero() {
		p.add("id", "and the hash of the refresh token are required")
	}
	p.principal("user", s.User)
	p.text("client", s.Client, MaxClientID, true)
	p.text("client_name", s.ClientName, MaxSignInName, false)
	p.text("endpoint", s.Endpoint, MaxKey, false)
	p.atMost("scopes", len(s.Scopes), MaxSignInScopes)
	for _, scope := range s.Scopes {
		p.text("scopes", scope, MaxKey, true)
	}
	return p.err()
}

package record

// Limits on a Connection.
const (
	MaxSealedTokens     = 34 << 10 // an access token and a refresh token of 16 KiB each; an ID token shares that space
	MaxConnectionScopes = 2 * MaxCredentialScopes
	MaxConnectionReason = 512 // bytes
)

// A ConnectionKey identifies a Connection.
type ConnectionKey struct {
	Credential string    `cbor:"1,keyasint" merge:"merged"`
	User       Principal `cbor:"2,keyasint,omitzero" merge:"merged"` // zero for the connection that all users share
}

// Encode returns the credential, issuer and subject, separated by zero bytes. It is the key of the
// record in the state, and the additional data of its sealed tokens.
func (k ConnectionKey) Encode() string {
	return k.Credential + "\x00" + k.User.Issuer + "\x00" + k.User.Subject
}

// Validate reports every error in k.
func (k ConnectionKey) Validate() error {
	p := problems{noun: "connection"}
	k.validate(&p)
	return p.err()
}

func (k ConnectionKey) validate(p *problems) {
	if k.Credential != IssuerCredential {
		p.name("credential", k.Credential, MaxName)
	}
	if k.User != (Principal{}) || k.Credential == IssuerCredential {
		p.principal("user", k.User)
	}
}

// A Connection holds one account's tokens or API key for a credential.
type Connection struct {
	Key        ConnectionKey `cbor:"1,keyasint" merge:"merged"`
	Generation uint64        `cbor:"2,keyasint" merge:"merged"` // Login.Generation of the credential at the time of the login
	Tokens     Tokens        `cbor:"3,keyasint" merge:"merged"`
	Scopes     []string      `cbor:"4,keyasint,omitempty" merge:"merged"`  // requested at the login
	Upstream   string        `cbor:"12,keyasint,omitempty" merge:"merged"` // at which the user logged in; audit events name it

	// The remaining fields are set when a command is applied.
	Login   uint64  `cbor:"5,keyasint,omitempty" merge:"merged"` // revision at which the user logged in; refreshes do not change it
	Version uint64  `cbor:"6,keyasint,omitempty" merge:"merged"` // revision at which Tokens last got new contents
	Created LogTime `cbor:"7,keyasint,omitempty" merge:"merged"`
	Used    LogTime `cbor:"8,keyasint,omitempty" merge:"merged"`   // updated about once a day
	Checked LogTime `cbor:"13,keyasint,omitempty" merge:"rewound"` // for IssuerCredential: when the identity provider last confirmed the user

	// By is the administrator who connected a shared account, from cluster version 5.
	By Principal `cbor:"14,keyasint,omitzero" merge:"merged"`

	WantedScopes []string `cbor:"9,keyasint,omitempty" merge:"merged"`  // more scopes that the upstream has asked for
	NeedsLogin   bool     `cbor:"10,keyasint,omitempty" merge:"merged"` // the provider has rejected the refresh token
	Refresh      Refresh  `cbor:"11,keyasint,omitzero" merge:"merged"`
}

// Tokens holds the sealed tokens of a Connection.
type Tokens struct {
	Sealed      []byte  `cbor:"1,keyasint" merge:"merged"` // see docs/format/connections.md
	Issued      LogTime `cbor:"2,keyasint,omitempty" merge:"merged"`
	Expires     LogTime `cbor:"3,keyasint,omitempty" merge:"merged"` // of the access token; 0 if unknown
	Refreshable bool    `cbor:"4,keyasint,omitempty" merge:"merged"` // Sealed includes a refresh token
}

// A Refresh is the state of a Connection's token refreshes.
type Refresh struct {
	// Node and Process identify the process that is refreshing the tokens, if Node is not empty.
	Node    string  `cbor:"1,keyasint,omitempty" merge:"merged"`
	Process ID      `cbor:"2,keyasint,omitzero" merge:"merged"`
	At      LogTime `cbor:"3,keyasint,omitempty" merge:"merged"` // when the refresh began, or else when the last one failed

	Failures uint32  `cbor:"4,keyasint,omitempty" merge:"merged"` // consecutive
	Reason   string  `cbor:"5,keyasint,omitempty" merge:"merged"` // for the last failure
	Forced   LogTime `cbor:"6,keyasint,omitempty" merge:"merged"` // when a rejection by the upstream last caused a refresh
}

// ValidFor reports whether c belongs to the current generation of a credential. A connection to the
// identity provider has no credential, and is always valid.
func (c *Connection) ValidFor(of *Credential) bool {
	return c.Key.Credential == IssuerCredential || of.HasConnections() && c.Generation == of.Login.Generation
}

// Validate reports every error in c.
func (c *Connection) Validate() error {
	p := problems{noun: "connection"}
	c.Key.validate(&p)
	p.text("upstream", c.Upstream, MaxName, false)
	if len(c.Tokens.Sealed) == 0 {
		p.missing("tokens")
	}
	p.bounded("tokens", len(c.Tokens.Sealed), MaxSealedTokens)
	for _, scopes := range [][]string{c.Scopes, c.WantedScopes} {
		p.atMost("scopes", len(scopes), MaxConnectionScopes)
		for _, scope := range scopes {
			p.text("scopes", scope, MaxKey, true)
		}
	}
	p.text("reason", c.Refresh.Reason, MaxConnectionReason, false)
	return p.err()
}

// atMost is like count, but allows an empty list.
func (p *problems) atMost(field string, n, limit int) {
	if n > 0 {
		p.count(field, n, limit)
	}
}

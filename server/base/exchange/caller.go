package exchange

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A Caller is the authenticated sender of a request. It is valid for one request only, because a
// token's permissions are looked up for each request.
type Caller struct {
	Principal record.Principal // never empty
	ClientID  string           // from the token, or self-reported by the client; "" if unknown
	Method    string           // "jwt", "token" or "dev"
	Expires   time.Time        // when the credentials, GET streams and subscriptions expire; zero means never
	Scopes    []string         // the token's scopes
	Groups    []string         // the effective groups, sorted; auth.BindUser computes them; see MaxGroups
	Remarks   []string         // reasons why Groups may be unexpected, each with a remedy

	// ScopeResources holds the names of the resource that a JWT was issued for, if its issuer omits
	// the resource from scopes. See HasScope.
	ScopeResources []string

	// Roles holds the roles assigned to an API token, if any. It is empty for a JWT, whose holder
	// gets roles through grants.
	Roles []record.HeldRole

	Token string `json:"-" cbor:"-"` // the name of a stored API token, or ""

	Creators []record.Principal // an API token's creators; blocking any of them blocks the caller

	// Holding determines which of the things that are stored for Principal belong to the caller. Authentication
	// computes it. See Holds.
	Holding record.Holding `json:"-" cbor:"-"`

	// The small fields are adjacent, because each request has a copy of its caller.

	Admin bool // an API token without Roles has the admin role instead of user

	Sessions record.Backend // an API token's session backend; zero means the cluster default

	// Delegated is set for an API token that someone else created for Principal. Such a token never
	// reaches the user's own accounts at upstreams. It is also set for the earlier JWTs of a user whom the
	// identity provider has rejected.
	Delegated bool

	ReceivesGrants bool `json:"-" cbor:"-"` // the grants to a named user add to the roles of this API token

	Limited bool `json:",omitempty" cbor:",omitempty"` // an API token that allows only what TokenUser is also allowed

	SignedIn bool // the gateway issued the token; Method is then "jwt", because the same rules apply

	SelfReported bool // ClientID comes from the client, not from its token

	GroupsUnknown bool // the user can have more groups than Groups

	OpenIssuer bool // everyone in the world can get such credentials

	Identity  *record.Identity // the names in the credentials; nil for an API token
	Email     string           // the verified address that the user currently has and owns; grants match it
	Addresses []record.Hash    // every address that the user owns or presents; restrictions match them

	// ClaimedGroups holds the groups in the credentials, possibly with record.UnknownGroups. Only these
	// are stored or sealed; see Claims.
	ClaimedGroups []string

	Unverified []record.Hash // addresses that the user presents without a verification
	FormerIDs  []string      // the user's subjects under earlier values of claims.subject; only blocks match them

	// These fields come from the SCIM directory, except for the standings Unconfirmed and Rejected.
	Standing        Standing       `json:"-" cbor:"-"`
	DirectoryGroups bool           `json:"-" cbor:"-"` // the directory has replaced the groups claim
	Provisioned     record.LogTime `json:"-" cbor:"-"` // the last change to the user's record; 0 if there is none
	Deactivated     record.LogTime `json:"-" cbor:"-"` // the last deactivation

	confirmation *Confirmation // nil for most callers

	// Inherited holds callers whose restrictions also apply, and who grant nothing: the Creators and then the user
	// of an API token, as they were last seen. A person has a further entry if more groups restrict the person
	// than grant access.
	Inherited []Caller

	// Rebind is when the caller must be authenticated again, because it depends on records that nodes
	// do not watch. Zero means never.
	Rebind time.Time

	Cutoffs Cutoffs `json:"-" cbor:"-"` // nil unless the caller is a user of an identity provider, or its API token expires

	key CallerKey
}

// Claims returns the groups to store or seal for c. Before auth.BindUser, Groups can hold the claims.
func (c *Caller) Claims() []string {
	if c.ClaimedGroups != nil {
		return c.ClaimedGroups
	}
	return c.Groups
}

// TokenUser returns the user of a Limited token, as last seen. The user has no client and no scopes. Before
// auth.BindUser, the user has no groups and no address either.
func (c *Caller) TokenUser() *Caller {
	for i := range c.Inherited { // a later entry of the user has groups that only restrict
		if user := &c.Inherited[i]; user.Principal == c.Principal && user.Method == methodJWT {
			return user
		}
	}
	return &Caller{Principal: c.Principal, Method: methodJWT, OpenIssuer: true}
}

// IsToken reports whether c has presented an API token. It also works for a stored caller, which has no Method.
func (c *Caller) IsToken() bool { return c.Method == methodToken || len(c.Creators) > 0 }

// MaxGroups limits the groups of one caller. Only the first MaxGroups groups that a grant names are
// used.
const MaxGroups = 500

// A CallerKey is a digest of all Caller fields that access rules can inspect. Callers with the same
// key have the same permissions.
type CallerKey [16]byte

// Identified returns c with its Key precomputed. Authentication calls it once per token.
func (c Caller) Identified() Caller {
	h := sha256.New()
	text := func(list ...string) {
		var n [4]byte
		binary.BigEndian.PutUint32(n[:], uint32(len(list)))
		h.Write(n[:])
		for _, s := range list {
			binary.BigEndian.PutUint32(n[:], uint32(len(s)))
			h.Write(n[:])
			h.Write([]byte(s))
		}
	}
	text(c.Principal.Issuer, c.Principal.Subject, c.ClientID, c.Method)
	text(slices.Sorted(slices.Values(c.Scopes))...)
	text(c.ScopeResources...)
	text(slices.Sorted(slices.Values(c.Groups))...)
	for _, held := range c.Roles {
		text(held.Role)
		text(held.On...)
		if held.BuiltIn {
			text(held.Role, "built-in")
		}
	}
	if len(c.Addresses) > 0 { // the key is part of the peer protocol, so that of other callers must not change
		text(c.Email)
		for _, address := range c.Addresses {
			h.Write(address[:])
		}
	}
	if c.Admin {
		text("admin")
	}
	if c.Limited {
		text("limited")
	}
	if c.GroupsUnknown {
		text(record.UnknownGroups)
	}
	if c.OpenIssuer {
		text("open issuer")
	}
	for _, address := range c.Unverified {
		text("unverified", string(address[:]))
	}
	for i := range c.Inherited {
		key := c.Inherited[i].Key()
		text("creator", string(key[:]))
	}
	copy(c.key[:], h.Sum(nil))
	return c
}

// Key returns a key that is equal for all callers that access rules cannot distinguish.
func (c *Caller) Key() CallerKey {
	if c.key == (CallerKey{}) { // Identified was not called
		return c.Identified().key
	}
	return c.key
}

package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// ResourceMetadataPath is where the admin port names the authorization server for mcpraft login
// (RFC 9728). It needs no token, and exists only if the cluster has auth.sign_in.
const ResourceMetadataPath = "/.well-known/oauth-protected-resource"

// A SignIn is one client's authorization to act as a user. Its tokens cannot be read.
type SignIn struct {
	ID         string    `cbor:"10,keyasint" json:"id"`
	User       Principal `cbor:"11,keyasint" json:"user"`
	Client     string    `cbor:"12,keyasint" json:"client_id"`                       // the client's ID in rules and audit events
	ClientName string    `cbor:"13,keyasint,omitempty" json:"client_name,omitempty"` // chosen by the client

	// The only MCP path that the tokens are valid for. If absent, they are valid for all.
	Endpoint string `cbor:"14,keyasint,omitempty" json:"endpoint,omitempty"`

	Scopes    []string `cbor:"15,keyasint,omitempty" json:"scopes,omitempty"`
	Admin     bool     `cbor:"16,keyasint,omitempty" json:"admin,omitempty"` // also valid for the admin API
	Created   Time     `cbor:"17,keyasint,omitempty" json:"created,omitzero" clock:"log"`
	Refreshed Time     `cbor:"18,keyasint,omitempty" json:"refreshed,omitzero" clock:"log"`
	Expires   Time     `cbor:"19,keyasint,omitempty" json:"expires,omitzero" clock:"log"` // when the sign-in ends unless it is refreshed
	Ended     Time     `cbor:"20,keyasint,omitempty" json:"ended,omitzero" clock:"log"`   // only in audit events
}

// SignInOf converts a record.
func SignInOf(s *record.SignIn) SignIn {
	return SignIn{
		ID: s.ID.String(), User: Principal(s.User), Client: s.Client, ClientName: s.ClientName, Endpoint: s.Endpoint, Scopes: s.Scopes, Admin: s.Admin,
		Created: TimeAt(s.Created), Refreshed: TimeAt(s.Refreshed), Expires: TimeAt(s.Expires()), Ended: TimeAt(s.Ended),
	}
}

// SignInsRequest lists the valid sign-ins, sorted by ID.
type SignInsRequest struct {
	ReadOptions
	User  string `cbor:"10,keyasint,omitempty" query:"user"`                                              // return only the sign-ins of this user, as `ISSUER#NAME`
	After string `cbor:"11,keyasint,omitempty" query:"after"`                                             // pass `next` from the previous page
	Limit uint64 `cbor:"12,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// SignOutRequest ends all sign-ins of a user, or only the one with the given ID.
type SignOutRequest struct {
	WriteOptions
	User string `cbor:"10,keyasint" query:"user" schema:"required"` // ISSUER#NAME

	// End only this sign-in. If absent, the user's tokens from the identity provider are also removed.
	ID string `cbor:"11,keyasint,omitempty" query:"id"`

	// Also end the identity provider's existing JWTs, and the API tokens that act as the user.
	All bool `cbor:"12,keyasint,omitempty" query:"all"`
}

// SignedOut is the result of [SignOutRequest].
type SignedOut struct {
	Ended uint64 `cbor:"10,keyasint,omitempty" json:"ended"`          // the number of sign-ins that were ended
	Note  string `cbor:"11,keyasint,omitempty" json:"note,omitempty"` // a warning if the user is unknown, or if some sessions remain
}

func (*SignInsRequest) About() Resource { return cluster }
func (*SignOutRequest) About() Resource { return cluster }

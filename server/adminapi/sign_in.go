package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// ResourceMetadataPath is where the admin port names the authorization server for mcpraft login
// (RFC 9728). It needs no token, and exists only if the cluster has auth.sign_in.
const ResourceMetadataPath = "/.well-known/oauth-protected-resource"

// A SignIn is one client's authorization to act as a user. Its tokens cannot be read.
type SignIn struct {
	ID         string    `cbor:"10,keyasint" json:"id"`
	User       Principal `cbor:"11,keyasint" json:"user"`
	Client     string    `cbor:"12,keyasint" json:"client_id"`                       // as rules and audit events name it
	ClientName string    `cbor:"13,keyasint,omitempty" json:"client_name,omitempty"` // chosen by the client
	Endpoint   string    `cbor:"14,keyasint,omitempty" json:"endpoint,omitempty"`    // the only MCP path that it is valid for
	Scopes     []string  `cbor:"15,keyasint,omitempty" json:"scopes,omitempty"`
	Admin      bool      `cbor:"16,keyasint,omitempty" json:"admin,omitempty"` // also valid for the admin API
	Created    Time      `cbor:"17,keyasint,omitempty" json:"created,omitzero"`
	Refreshed  Time      `cbor:"18,keyasint,omitempty" json:"refreshed,omitzero"`
	Expires    Time      `cbor:"19,keyasint,omitempty" json:"expires,omitzero"` // unless it is refreshed
	Ended      Time      `cbor:"20,keyasint,omitempty" json:"ended,omitzero"`   // only in audit events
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
	User  string `cbor:"10,keyasint,omitempty" query:"user"` // ISSUER#NAME
	After string `cbor:"11,keyasint,omitempty" query:"after"`
	Limit uint64 `cbor:"12,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100
}

// SignOutRequest ends all sign-ins of a user, or only the one with the given ID.
type SignOutRequest struct {
	WriteOptions
	User string `cbor:"10,keyasint" query:"user"` // ISSUER#NAME
	ID   string `cbor:"11,keyasint,omitempty" query:"id"`
	All  bool   `cbor:"12,keyasint,omitempty" query:"all"` // also end the provider's JWTs, and API tokens that act as the user
}

// SignedOut is the result of [SignOutRequest].
type SignedOut struct {
	Ended uint64 `cbor:"10,keyasint,omitempty" json:"ended"`
	Note  string `cbor:"11,keyasint,omitempty" json:"note,omitempty"` // a warning if the user is unknown, or if some sessions remain
}

func (*SignInsRequest) op() Op          { return OpSignIns }
func (*SignOutRequest) op() Op          { return OpSignOut }
func (*SignInsRequest) About() Resource { return cluster }
func (*SignOutRequest) About() Resource { return cluster }

// SignIns lists the clients that users have signed in.
func (c *Client) SignIns(ctx context.Context, r *SignInsRequest) (Page[SignIn], Info, error) {
	return call[Page[SignIn]](ctx, c, r)
}

// SignOut ends sign-ins.
func (c *Client) SignOut(ctx context.Context, r *SignOutRequest) (SignedOut, Info, error) {
	return call[SignedOut](ctx, c, r)
}

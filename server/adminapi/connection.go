package adminapi

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Values of [UpstreamLogin.Mode].
const (
	LoginPersonal = "personal" // each user logs in
	LoginShared   = "shared"   // an administrator logs in for all users
	LoginKey      = "key"      // each user has an API key
	LoginExchange = "exchange" // the identity provider exchanges each signed-in user's token
)

// States of a [Connection].
const (
	ConnectionOK         = "connected"
	ConnectionRetrying   = "retrying" // the last refresh failed, and will be repeated
	ConnectionNeedsLogin = "needs login"
)

// DetailDisconnects is the detail of an error that names the setting whose change would disconnect
// accounts.
const DetailDisconnects = "disconnects"

// A LoginSpec holds the settings of a credential of kind login, key or exchange. When a login
// credential is saved, the cluster discovers the settings that the request leaves empty. It
// does the same for an exchange with a client ID, which uses ID-JAGs.
type LoginSpec struct {
	Personal bool     `cbor:"1,keyasint,omitempty" json:"personal"`          // always set for kind key
	Origins  []string `cbor:"2,keyasint,omitempty" json:"origins,omitempty"` // the only destinations of tokens: SCHEME://HOST[:PORT] or command:NAME

	// These fields are required in a request for kind login, and are not stored. An exchange with a client ID
	// needs ServerURL, unless it retains its authorization server.
	Upstream  string `cbor:"3,keyasint,omitempty" json:"upstream,omitempty"` // the alias in the redirect URI
	ServerURL string `cbor:"4,keyasint,omitempty" json:"server_url,omitempty"`

	// ServerCA holds PEM certificates that discovery also trusts for the host of ServerURL. It is not
	// stored. The default is the CA of Upstream, if that upstream uses the credential.
	ServerCA string `cbor:"20,keyasint,omitempty" json:"server_ca,omitempty" since:"4"`

	// HeaderCredential names the fixed headers that discovery sends to the origin of ServerURL. It is not
	// stored. The default is that of Upstream, if that upstream uses the credential and has the origin.
	HeaderCredential string `cbor:"23,keyasint,omitempty" json:"header_credential,omitempty" since:"6"`

	// OmitResource is for a provider that rejects resource indicators. The credential's Resource then only
	// confirms the server's metadata, and is not stored.
	OmitResource bool `cbor:"22,keyasint,omitempty" json:"omit_resource,omitempty" since:"6"`

	Issuer       string   `cbor:"5,keyasint,omitempty" json:"issuer,omitempty"`
	Registration string   `cbor:"6,keyasint,omitempty" json:"registration,omitempty"` // preregistered, cimd or dynamic
	AuthMethod   string   `cbor:"7,keyasint,omitempty" json:"auth_method,omitempty"`  // client_secret_basic, client_secret_post or none
	Params       []string `cbor:"8,keyasint,omitempty" json:"params,omitempty"`       // more parameters of the authorization request, as NAME=VALUE

	// Disconnect allows a change that invalidates existing connections. Without it, such a request
	// fails with a conflict that has the detail DetailDisconnects.
	Disconnect bool `cbor:"15,keyasint,omitempty" json:"disconnect,omitempty"`

	// AuthorizeURL and the credential's TokenURL replace discovery, for a REST API without metadata. It is
	// ignored in a request without TokenURL.
	AuthorizeURL string `cbor:"9,keyasint,omitempty" json:"authorize_url,omitempty"`

	// These fields are ignored in a request.
	Explicit       bool       `cbor:"21,keyasint,omitempty" json:"explicit,omitempty" since:"4"` // an administrator gave the endpoints
	RevokeURL      string     `cbor:"10,keyasint,omitempty" json:"revoke_url,omitempty"`
	RedirectURL    string     `cbor:"11,keyasint,omitempty" json:"redirect_url,omitempty"`
	Generation     uint64     `cbor:"12,keyasint,omitempty" json:"generation,omitempty"` // changes when all connections become invalid
	CatalogUser    *Principal `cbor:"13,keyasint,omitempty" json:"catalog_user,omitempty"`
	ClientRejected Time       `cbor:"14,keyasint,omitempty" json:"client_rejected,omitzero"` // since when the provider rejects the client
}

// An UpstreamLogin describes an upstream that is called with connected accounts.
type UpstreamLogin struct {
	Mode      string `cbor:"1,keyasint" json:"mode"`
	Connected bool   `cbor:"2,keyasint,omitempty" json:"connected"`     // the shared account, or the account that lists the upstream, is usable
	URL       string `cbor:"3,keyasint,omitempty" json:"url,omitempty"` // where users connect their accounts
}

// A Connection is one account at an upstream. Its tokens cannot be read.
type Connection struct {
	Upstream   string     `cbor:"10,keyasint,omitempty" json:"upstream,omitempty"`
	Credential string     `cbor:"11,keyasint" json:"credential"`
	User       *Principal `cbor:"12,keyasint,omitempty" json:"user,omitempty"` // nil for a shared account
	State      string     `cbor:"13,keyasint,omitempty" json:"state,omitempty"`
	Reason     string     `cbor:"14,keyasint,omitempty" json:"reason,omitempty"` // why the last refresh failed
	Catalog    bool       `cbor:"15,keyasint,omitempty" json:"catalog,omitempty"`
	Scopes     []string   `cbor:"16,keyasint,omitempty" json:"scopes,omitempty"`
	Created    Time       `cbor:"17,keyasint,omitempty" json:"created,omitzero"`
	Used       Time       `cbor:"18,keyasint,omitempty" json:"used,omitzero"`    // accurate to a day
	Expires    Time       `cbor:"19,keyasint,omitempty" json:"expires,omitzero"` // of the access token
}

// ConnectionOf converts a record. It leaves State and Catalog empty.
func ConnectionOf(c *record.Connection) Connection {
	return Connection{
		Upstream: c.Upstream, Credential: c.Key.Credential, User: optionalUser(c.Key.User), Reason: c.Refresh.Reason, Scopes: c.Scopes,
		Created: TimeAt(c.Created), Used: TimeAt(c.Used), Expires: TimeAt(c.Tokens.Expires),
	}
}

func optionalUser(p record.Principal) *Principal {
	if p == (record.Principal{}) {
		return nil
	}
	return (*Principal)(&p)
}

func loginSpecOf(c *record.Credential) *LoginSpec {
	if !c.HasConnections() {
		return nil
	}
	l := &c.Login
	return &LoginSpec{
		Personal: l.Personal, Origins: l.Origins, Issuer: l.Issuer, Registration: l.Registration, AuthMethod: l.AuthMethod, Params: l.Params,
		OmitResource: l.OmitResource, Explicit: l.Explicit, AuthorizeURL: l.AuthorizeURL, RevokeURL: l.RevokeURL, RedirectURL: l.RedirectURL,
		Generation: l.Generation, CatalogUser: optionalUser(l.Catalog), ClientRejected: TimeAt(l.ClientRejected),
	}
}

// BeginLoginRequest starts the caller's login at an upstream. Like ConnectRequest and LogoutRequest,
// it also accepts a token that is only for MCP. A shared account, and Catalog, need the permission
// credentials.put on the upstream's credential.
type BeginLoginRequest struct {
	WriteOptions
	Alias        string `cbor:"10,keyasint" json:"-" path:"alias"`
	LoginOptions `body:"json"`
}

// LoginOptions is the body of [BeginLoginRequest].
type LoginOptions struct {
	Port    uint16 `cbor:"11,keyasint,omitempty" json:"port"`              // the browser ends at http://127.0.0.1:PORT/callback
	Catalog bool   `cbor:"12,keyasint,omitempty" json:"catalog,omitempty"` // also list the upstream with this account

	// Console is the console's base URL, as an alternative to Port. The browser then ends at
	// CONSOLE#login=RESPONSE, where RESPONSE is the percent-encoded ConnectSpec.Response.
	Console string `cbor:"13,keyasint,omitempty" json:"console,omitempty"`
}

// A LoginAttempt is a login that has begun. With mode key, it has no URL and no Attempt.
type LoginAttempt struct {
	Mode    string `cbor:"10,keyasint" json:"mode"`
	URL     string `cbor:"11,keyasint,omitempty" json:"url,omitempty"`     // for the user's browser
	Attempt string `cbor:"12,keyasint,omitempty" json:"attempt,omitempty"` // valid for 10 minutes, on any node
	Basic   bool   `cbor:"13,keyasint,omitempty" json:"basic,omitempty"`   // the key has the form USER:PASSWORD
}

// ConnectRequest finishes a login, or stores an API key.
type ConnectRequest struct {
	WriteOptions
	Alias       string `cbor:"10,keyasint" json:"-" path:"alias"`
	ConnectSpec `body:"json"`
}

// A ConnectSpec is the body of [ConnectRequest]. It has either Attempt and Response, or Key.
type ConnectSpec struct {
	Attempt  string `cbor:"11,keyasint,omitempty" json:"attempt,omitempty"`
	Response string `cbor:"12,keyasint,omitempty" json:"response,omitempty"` // the query of the URL at which the browser ended
	Key      string `cbor:"13,keyasint,omitempty" json:"key,omitempty"`
	Catalog  bool   `cbor:"14,keyasint,omitempty" json:"catalog,omitempty"` // with Key; see LoginOptions
}

// LogoutRequest removes the caller's connection to an upstream, or the shared connection.
type LogoutRequest struct {
	WriteOptions
	Alias string `cbor:"10,keyasint" path:"alias"`
}

// ConnectionsRequest lists connections, sorted by upstream and user.
type ConnectionsRequest struct {
	ReadOptions
	Upstream string `cbor:"10,keyasint,omitempty" query:"upstream"`
	User     string `cbor:"11,keyasint,omitempty" query:"user"` // ISSUER#NAME or token/NAME
	After    string `cbor:"12,keyasint,omitempty" query:"after"`
	Limit    uint64 `cbor:"13,keyasint,omitempty" query:"limit"` // 1 to 1000; 0 means 100
}

// RemoveConnectionsRequest removes one user's connection to an upstream. With All instead of User,
// it removes up to 1000 connections; repeat it until none is removed.
type RemoveConnectionsRequest struct {
	WriteOptions
	Alias string `cbor:"10,keyasint" path:"alias"`
	User  string `cbor:"11,keyasint,omitempty" query:"user"`
	All   bool   `cbor:"12,keyasint,omitempty" query:"all"`
}

// RemovedConnections is the result of removing connections.
type RemovedConnections struct {
	Removed uint64 `cbor:"10,keyasint,omitempty" json:"removed"`
	Revoked uint64 `cbor:"11,keyasint,omitempty" json:"revoked"` // those whose provider confirmed that it revoked the tokens
}

func (*BeginLoginRequest) op() Op        { return OpBeginLogin }
func (*ConnectRequest) op() Op           { return OpConnect }
func (*LogoutRequest) op() Op            { return OpLogout }
func (*ConnectionsRequest) op() Op       { return OpConnections }
func (*RemoveConnectionsRequest) op() Op { return OpRemoveConnections }

func ownAt(alias string) Resource {
	r := one(record.PatternUpstream, alias)
	r.Own = true
	return r
}

func (r *BeginLoginRequest) About() Resource        { return ownAt(r.Alias) }
func (r *ConnectRequest) About() Resource           { return ownAt(r.Alias) }
func (r *LogoutRequest) About() Resource            { return ownAt(r.Alias) }
func (*ConnectionsRequest) About() Resource         { return some(record.PatternUpstream) }
func (r *RemoveConnectionsRequest) About() Resource { return one(record.PatternUpstream, r.Alias) }

// BeginLogin starts a login at an upstream.
func (c *Client) BeginLogin(ctx context.Context, r *BeginLoginRequest) (LoginAttempt, Info, error) {
	return call[LoginAttempt](ctx, c, r)
}

// Connect finishes a login, or stores an API key.
func (c *Client) Connect(ctx context.Context, r *ConnectRequest) (Connection, Info, error) {
	return call[Connection](ctx, c, r)
}

// Logout removes the caller's connection to an upstream.
func (c *Client) Logout(ctx context.Context, r *LogoutRequest) (RemovedConnections, Info, error) {
	return call[RemovedConnections](ctx, c, r)
}

// Connections lists connections.
func (c *Client) Connections(ctx context.Context, r *ConnectionsRequest) (Page[Connection], Info, error) {
	return call[Page[Connection]](ctx, c, r)
}

// RemoveConnections removes connections of other users.
func (c *Client) RemoveConnections(ctx context.Context, r *RemoveConnectionsRequest) (RemovedConnections, Info, error) {
	return call[RemovedConnections](ctx, c, r)
}

package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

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
	// Each user connects an account; otherwise, all users share one account.
	//
	// Always true for `key` and `exchange`.
	Personal bool `cbor:"1,keyasint,omitempty" json:"personal" title:"Personal accounts" schema:"optional"`

	// The only destinations of tokens, as SCHEME://HOST[:PORT] or command:NAME; in a file, empty means those of
	// the servers that use the credential.
	Origins []string `cbor:"2,keyasint,omitempty" json:"origins,omitempty" title:"Allowed origins"`

	// These fields are required in a request for kind login, and are not stored. An exchange with a client ID
	// needs ServerURL, unless it retains its authorization server.

	// The server name in the redirect URL.
	//
	// Required for `login`.
	Upstream string `cbor:"3,keyasint,omitempty" json:"upstream,omitempty" title:"Server" schema:"writeOnly"`

	// The URL from which the gateway discovers the OAuth provider.
	//
	// Required for `login`.
	ServerURL string `cbor:"4,keyasint,omitempty" json:"server_url,omitempty" title:"Server URL" schema:"writeOnly"`

	// PEM certificates that discovery also trusts for the host of the server URL.
	//
	// They are not stored. The default is the CA of `upstream`, if it uses the credential. Without them, an
	// unknown CA causes an error with the detail `untrusted_certificate`.
	ServerCA string `cbor:"20,keyasint,omitempty" json:"server_ca,omitempty" since:"4" title:"Server CA" schema:"writeOnly"`

	// The name of a stored credential whose headers discovery sends to the origin of the server URL; empty means
	// those of the server.
	//
	// It is not stored. The default applies only if `upstream` uses the login and has that origin.
	HeaderCredential string `cbor:"23,keyasint,omitempty" json:"header_credential,omitempty" since:"6" title:"Fixed headers" schema:"writeOnly"`

	// Send no resource indicator, for a provider that rejects it.
	//
	// The credential's `resource` then only confirms the server's metadata, and is not stored.
	OmitResource bool `cbor:"22,keyasint,omitempty" json:"omit_resource,omitempty" since:"6" title:"Omit the resource"`

	// The URL of the OAuth provider; empty means that the gateway discovers it.
	Issuer string `cbor:"5,keyasint,omitempty" json:"issuer,omitempty" title:"Issuer"`

	// How the gateway gets a client ID; empty selects a method that the provider supports.
	Registration string `cbor:"6,keyasint,omitempty" json:"registration,omitempty" title:"Client registration" enum:"preregistered,cimd,dynamic"`

	// How a preregistered client sends its secret; empty selects a method that the provider supports.
	AuthMethod string `cbor:"7,keyasint,omitempty" json:"auth_method,omitempty" title:"Client authentication" enum:"client_secret_basic,client_secret_post,none"`

	// Additional parameters of the authorization request, as NAME=VALUE.
	//
	// They also apply to a token exchange.
	Params []string `cbor:"8,keyasint,omitempty" json:"params,omitempty" title:"Authorization parameters" schema:"maxItems=16"`

	// Allow a change that disconnects the connected accounts.
	//
	// Otherwise the request fails with `conflict`, and the detail `disconnects` names the setting.
	Disconnect bool `cbor:"15,keyasint,omitempty" json:"disconnect,omitempty" title:"Disconnect accounts" schema:"writeOnly"`

	// For a REST API without OAuth metadata; it requires the token URL and a client secret.
	//
	// The two URLs replace discovery, and only a full administrator can set them. It is ignored in a request
	// without `token_url`.
	AuthorizeURL string `cbor:"9,keyasint,omitempty" json:"authorize_url,omitempty" title:"Authorization URL"`

	// These fields are ignored in a request.
	Explicit    bool   `cbor:"21,keyasint,omitempty" json:"explicit,omitempty" since:"4" title:"Explicit endpoints" schema:"readOnly"` // an administrator gave the endpoints
	RevokeURL   string `cbor:"10,keyasint,omitempty" json:"revoke_url,omitempty" title:"Revocation URL" schema:"readOnly"`
	RedirectURL string `cbor:"11,keyasint,omitempty" json:"redirect_url,omitempty" title:"Redirect URL" schema:"readOnly"`

	// Changes when all accounts are disconnected.
	Generation uint64 `cbor:"12,keyasint,omitempty" json:"generation,omitempty" title:"Generation" schema:"readOnly"`

	// The user whose account lists the server's tools.
	CatalogUser *Principal `cbor:"13,keyasint,omitempty" json:"catalog_user,omitempty" title:"Catalog user" schema:"readOnly"`

	ClientRejected Time `cbor:"14,keyasint,omitempty" json:"client_rejected,omitzero" title:"Client rejected since" schema:"readOnly" clock:"log"` // since when the provider rejects the client
}

// An UpstreamLogin describes an upstream that is called with connected accounts.
type UpstreamLogin struct {
	Mode      string `cbor:"1,keyasint" json:"mode" enum:"personal,shared,key,exchange"`
	Connected bool   `cbor:"2,keyasint,omitempty" json:"connected"`     // the shared account, or the account that lists the upstream, is usable
	URL       string `cbor:"3,keyasint,omitempty" json:"url,omitempty"` // the page at which users connect their accounts
}

// A Connection is one account at an upstream. Its tokens cannot be read.
type Connection struct {
	Upstream   string     `cbor:"10,keyasint,omitempty" json:"upstream,omitempty"`
	Credential string     `cbor:"11,keyasint" json:"credential"`
	User       *Principal `cbor:"12,keyasint,omitempty" json:"user,omitempty"` // nil for a shared account
	State      string     `cbor:"13,keyasint,omitempty" json:"state,omitempty" enum:"connected,retrying,needs login"`
	Reason     string     `cbor:"14,keyasint,omitempty" json:"reason,omitempty"`  // why the last refresh failed
	Catalog    bool       `cbor:"15,keyasint,omitempty" json:"catalog,omitempty"` // whether the upstream is listed with this account
	Scopes     []string   `cbor:"16,keyasint,omitempty" json:"scopes,omitempty"`  // the scopes that the login requested
	Created    Time       `cbor:"17,keyasint,omitempty" json:"created,omitzero" clock:"log"`
	Used       Time       `cbor:"18,keyasint,omitempty" json:"used,omitzero" clock:"log"` // accurate to a day
	Expires    Time       `cbor:"19,keyasint,omitempty" json:"expires,omitzero"`          // of the access token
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
	Alias        string `cbor:"10,keyasint" json:"-" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
	LoginOptions `body:"json"`
}

// LoginOptions is the body of [BeginLoginRequest].
type LoginOptions struct {
	// The browser ends at `http://127.0.0.1:PORT/callback`. An OAuth login requires either `port` or `console`.
	Port uint16 `cbor:"11,keyasint,omitempty" json:"port" schema:"optional"`

	Catalog bool `cbor:"12,keyasint,omitempty" json:"catalog,omitempty"` // also list the upstream with this account

	// The console's base URL. The browser ends at `CONSOLE#login=RESPONSE`, where RESPONSE is the percent-encoded
	// `response` for `connections.connect`. The path must end in /console/. The URL must be on loopback, or use
	// HTTPS at the admin address of a cluster member.
	Console string `cbor:"13,keyasint,omitempty" json:"console,omitempty" schema:"maxLength=256"`
}

// A LoginAttempt is a login that has begun. With mode key, it has no URL and no Attempt.
type LoginAttempt struct {
	Mode    string `cbor:"10,keyasint" json:"mode" enum:"personal,shared,key,exchange"` // with `key` and `exchange`, `url` and `attempt` are absent
	URL     string `cbor:"11,keyasint,omitempty" json:"url,omitempty"`                  // for the user's browser
	Attempt string `cbor:"12,keyasint,omitempty" json:"attempt,omitempty"`              // valid for 10 minutes, on any node
	Basic   bool   `cbor:"13,keyasint,omitempty" json:"basic,omitempty"`                // the key has the form USER:PASSWORD
}

// ConnectRequest finishes a login, or stores an API key.
type ConnectRequest struct {
	WriteOptions
	Alias       string `cbor:"10,keyasint" json:"-" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
	ConnectSpec `body:"json"`
}

// A ConnectSpec is the body of [ConnectRequest]. It has either Attempt and Response, or Key.
type ConnectSpec struct {
	Attempt  string `cbor:"11,keyasint,omitempty" json:"attempt,omitempty"`
	Response string `cbor:"12,keyasint,omitempty" json:"response,omitempty"`               // the query of the URL at which the browser ended
	Key      string `cbor:"13,keyasint,omitempty" json:"key,omitempty" schema:"writeOnly"` // the user's API key
	Catalog  bool   `cbor:"14,keyasint,omitempty" json:"catalog,omitempty"`                // with `key`, also list the upstream with this account
}

// LogoutRequest removes the caller's connection to an upstream, or the shared connection.
type LogoutRequest struct {
	WriteOptions
	Alias string `cbor:"10,keyasint" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
}

// ConnectionsRequest lists connections, sorted by upstream and user.
type ConnectionsRequest struct {
	ReadOptions
	Upstream string `cbor:"10,keyasint,omitempty" query:"upstream"` // return only the connections of this upstream

	// Return only the connections of this user, as `ISSUER#NAME` or `token/NAME`.
	User string `cbor:"11,keyasint,omitempty" query:"user"`

	After string `cbor:"12,keyasint,omitempty" query:"after"`                                             // pass `next` from the previous page
	Limit uint64 `cbor:"13,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// RemoveConnectionsRequest removes one user's connection to an upstream. With All instead of User,
// it removes up to 1000 connections; repeat it until none is removed.
type RemoveConnectionsRequest struct {
	WriteOptions
	Alias string `cbor:"10,keyasint" path:"alias" schema:"pattern=^[a-z0-9][a-z0-9-]{0,15}$"`
	User  string `cbor:"11,keyasint,omitempty" query:"user"` // the user, as `ISSUER#NAME` or `token/NAME`

	// Remove all users' connections. Repeat the request until it removes none.
	All bool `cbor:"12,keyasint,omitempty" query:"all"`
}

// RemovedConnections is the result of removing connections.
type RemovedConnections struct {
	Removed uint64 `cbor:"10,keyasint,omitempty" json:"removed"`
	Revoked uint64 `cbor:"11,keyasint,omitempty" json:"revoked"` // those whose provider confirmed that it revoked the tokens
}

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

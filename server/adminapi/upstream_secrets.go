package adminapi

// DetailMoves is the detail of a rejection that [UpstreamSecrets.Move] can lift. It has the names to confirm,
// separated by commas.
const DetailMoves = "moves"

// AllHeaders stands for every stored header in [UpstreamSecrets.RemoveHeaders].
const AllHeaders = "*"

// MoveFiles stands for the users' files of a package in [UpstreamSecrets.Move].
const MoveFiles = "(files)"

// UpstreamSecrets changes the credentials that exist only for one upstream. The node names them, refers to them in the
// upstream, removes those that it no longer uses, and commits all of that together. No response contains their values.
type UpstreamSecrets struct {
	// Headers adds headers, or replaces their values. A key replaces another credential of the upstream, unless
	// the request also sets that credential.
	Headers []Header `cbor:"1,keyasint,omitempty" json:"headers,omitempty"`

	// KeepCredential makes all of Headers accompany the upstream's other credential.
	KeepCredential bool `cbor:"9,keyasint,omitempty" json:"keep_credential,omitempty"`

	RemoveHeaders []string `cbor:"2,keyasint,omitempty" json:"remove_headers,omitempty"` // names of stored headers, or * for all

	Variables       map[string]string `cbor:"3,keyasint,omitempty" json:"variables,omitempty"`        // adds secret variables of a package, or replaces their values
	RemoveVariables []string          `cbor:"4,keyasint,omitempty" json:"remove_variables,omitempty"` // names of stored variables

	Certificate string       `cbor:"5,keyasint,omitempty" json:"certificate,omitempty"` // a client certificate chain and its key, in PEM format
	Login       *LoginChange `cbor:"6,keyasint,omitempty" json:"login,omitempty"`       // sets up connected accounts, or changes their settings

	// Disconnect allows the change to disconnect the upstream's accounts.
	Disconnect bool `cbor:"7,keyasint,omitempty" json:"disconnect,omitempty"`

	// Move names the stored credentials that can go to a new origin or to another package.
	Move []string `cbor:"8,keyasint,omitempty" json:"move,omitempty"`
}

// A Header is sent to an upstream with each request.
type Header struct {
	Name  string `cbor:"1,keyasint" json:"name"`
	Value string `cbor:"2,keyasint" json:"value"`
}

// A LoginChange sets up the connected accounts of an upstream. Omitted settings stay as they are while the tokens go
// to the same server. Otherwise the cluster discovers them again.
type LoginChange struct {
	Mode string `cbor:"1,keyasint,omitempty" json:"mode,omitempty" enum:"personal,shared,exchange,key"` // personal, shared, exchange or key; "" means unchanged

	Header string `cbor:"2,keyasint,omitempty" json:"header,omitempty"` // key: the header for each user's key; "" means Authorization
	Query  string `cbor:"3,keyasint,omitempty" json:"query,omitempty"`  // key: the query parameter for each user's key, for a REST API
	Basic  bool   `cbor:"4,keyasint,omitempty" json:"basic,omitempty"`  // key: each user enters USER:PASSWORD

	ClientID     string   `cbor:"5,keyasint,omitempty" json:"client_id,omitempty"`      // a preregistered client; with mode exchange, it selects ID-JAG
	ClientSecret string   `cbor:"6,keyasint,omitempty" json:"client_secret,omitempty"`  // the secret of that client
	AuthMethod   string   `cbor:"7,keyasint,omitempty" json:"auth_method,omitempty"`    // client_secret_basic, client_secret_post or none
	Registration string   `cbor:"8,keyasint,omitempty" json:"registration,omitempty"`   // preregistered, cimd or dynamic
	Issuer       string   `cbor:"9,keyasint,omitempty" json:"issuer,omitempty"`         // the URL of the provider
	Resource     string   `cbor:"10,keyasint,omitempty" json:"resource,omitempty"`      // the resource indicator of the tokens
	OmitResource *bool    `cbor:"11,keyasint,omitempty" json:"omit_resource,omitempty"` // send no resource indicator
	Scopes       []string `cbor:"12,keyasint,omitzero" json:"scopes,omitzero"`          // an empty list means those that the server names
	Params       []string `cbor:"13,keyasint,omitzero" json:"params,omitzero"`          // NAME=VALUE parameters of the authorization request
	Audience     string   `cbor:"14,keyasint,omitempty" json:"audience,omitempty"`      // replaces only the parameter audience
	AuthorizeURL string   `cbor:"15,keyasint,omitempty" json:"authorize_url,omitempty"` // for a REST API without OAuth metadata
	TokenURL     string   `cbor:"16,keyasint,omitempty" json:"token_url,omitempty"`     // required with AuthorizeURL
}

// A SecretsReport describes what the node has decided about the credentials of an upstream.
type SecretsReport struct {
	Notes        []string `cbor:"1,keyasint,omitempty" json:"notes,omitempty"`        // such as the stored headers that it has retained or dropped
	Disconnected bool     `cbor:"2,keyasint,omitempty" json:"disconnected,omitempty"` // all accounts were disconnected
}

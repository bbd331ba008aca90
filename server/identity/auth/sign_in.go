package auth

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Defaults for SignIn, which are also its upper limits.
const (
	DefaultTokenLifetime = time.Hour
	DefaultCheckInterval = 15 * time.Minute
)

const (
	accessPrefix  = "mcpraft-access."
	accessPurpose = "sign-in access token" // sealing purpose (docs/format/sign-ins.md)
)

// SignIn configures the gateway as an OAuth authorization server.
type SignIn struct {
	Issuers      []string // names of the issuers that identify users; empty disables the server
	RedirectURIs []string // allowed in addition to loopback and the built-in URIs
	Scopes       []string // that users can approve for a client
	CIMD         bool     // accept client ID metadata documents

	TokenLifetime time.Duration // of an access token; 0 means DefaultTokenLifetime
	CheckInterval time.Duration // between checks of a user at the issuer; 0 means DefaultCheckInterval

	// RefreshGrace is how long a replaced refresh token stays valid. 0 means two minutes, for only the
	// token that was replaced last.
	RefreshGrace time.Duration
	Clients      []SignInClient
	AdminURLs    []string // at which the CLI reaches the admin API, in addition to the nodes' addresses
}

// A SignInClient is an OAuth client that the operator has declared.
type SignInClient struct {
	ID           string // an HTTPS URL replaces the metadata document at that URL
	Name         string // for the consent page
	RedirectURIs []string
	Secret       string        // "" for a public client
	RefreshGrace time.Duration // 0 means SignIn.RefreshGrace
}

// Enabled reports whether the gateway is an authorization server.
func (s *SignIn) Enabled() bool { return len(s.Issuers) > 0 }

func (o *Options) validateSignIn() (errs []error) {
	for _, name := range o.SignIn.Issuers {
		i := slices.IndexFunc(o.Issuers, func(i Issuer) bool { return i.Name == name })
		switch {
		case i < 0 || o.Issuers[i].Login.ClientID == "":
			errs = append(errs, fmt.Errorf("auth: sign-in: %s is not an issuer with a login", name))
		case o.Issuers[i].IsOpenToAll() && len(o.Issuers[i].Require) == 0:
			errs = append(errs, fmt.Errorf("auth: sign-in: anyone can have an account at issuer %s, so it needs a requirement", name))
		}
	}
	for _, i := range o.Issuers {
		if i.IDJAG && (!slices.Contains(o.SignIn.Issuers, i.Name) || i.IsGitHub()) {
			errs = append(errs, fmt.Errorf("auth: issuer %s: ID-JAGs need sign-in through OpenID Connect", i.Name))
		}
	}
	return errs
}

// An AccessToken is the content of an access token that the gateway issues. The user and the groups
// come from the replicated state, so that a change applies to tokens that were already issued.
type AccessToken struct {
	SignIn   record.ID `cbor:"1,keyasint"`
	Expires  int64     `cbor:"2,keyasint"`           // Unix milliseconds
	Endpoint string    `cbor:"3,keyasint,omitempty"` // the only MCP path that it is valid for; "" means all
}

// SealAccessToken returns t as a bearer token.
func (a *Auth) SealAccessToken(t AccessToken) (string, error) {
	plain, err := record.Encode(t)
	if err != nil {
		return "", err
	}
	sealed, err := a.keys.Seal(accessPurpose, nil, plain)
	return accessPrefix + base64.RawURLEncoding.EncodeToString(sealed), err
}

var errSignedOut = fault.New(fault.Unauthenticated, "the sign-in has ended, or belongs to another cluster").WithHint("sign in again; for mcpraft stdio, run: mcpraft login")

// OpenAccessToken is the inverse of SealAccessToken. It checks neither the expiry nor the sign-in.
func (a *Auth) OpenAccessToken(text string) (t AccessToken, err error) {
	encoded, ok := strings.CutPrefix(text, accessPrefix)
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	if !ok || err != nil {
		return t, errSignedOut
	}
	plain, err := a.keys.Open(accessPurpose, nil, sealed)
	if fault.Of(err) == fault.Unavailable {
		return t, err // this node has no keys yet
	}
	if err != nil || record.DecodeMessage(plain, &t) != nil {
		return t, errSignedOut
	}
	return t, nil
}

// checkAccessToken verifies a token from SealAccessToken or RedeemIDJAG.
func (a *Auth) checkAccessToken(ctx context.Context, text string) (grant, error) {
	if IsIDJAGToken(text) {
		return a.checkIDJAGToken(ctx, text)
	}
	t, err := a.OpenAccessToken(text)
	if err != nil {
		return grant{}, err
	}
	if a.node.Now().UnixMilli() >= t.Expires {
		expired := grant{proof: proof{a.userOfSignIn(ctx, t.SignIn), callcause.Challenge}}
		return expired, fault.New(fault.Unauthenticated, "invalid token: it has expired").WithHint("refresh the token")
	}
	view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return grant{}, err
	}
	g, err := a.signInGrant(view, t)
	if errors.Is(err, errUnknownSignIn) { // it can be newer than this replica's state; see checkToken
		if view, err = a.newest.Read(ctx); err != nil {
			return grant{}, fault.New(fault.Unavailable, "cannot verify the token on this node right now: %w", err).
				WithHint("use another node, or try again").After(time.Second)
		}
		g, err = a.signInGrant(view, t)
	}
	if errors.Is(err, errUnknownSignIn) {
		err = errSignedOut
	}
	return g, err
}

var errUnknownSignIn = errors.New("unknown sign-in")

// signInGrant returns the grant of t according to view. It closes view.
func (a *Auth) signInGrant(view *fsm.View, t AccessToken) (grant, error) {
	defer view.Close()
	s, err := view.SignIn(0, t.SignIn)
	switch {
	case fault.Of(err) == fault.NotFound:
		return grant{}, errUnknownSignIn
	case err != nil:
		return grant{}, err
	case s.Timeline != view.Meta().Timeline || !a.SignsIn(s.User.Issuer):
		return grant{proof: proof{s.User, callcause.TokenRevoked}}, errSignedOut
	}
	g := grant{issued: issuance{at: s.Created, session: true, ended: s.Ended != 0, signIn: t.SignIn}, login: s.Admin, caller: exchange.Caller{
		Principal: s.User, ClientID: s.Client, Method: MethodJWT, Scopes: a.Approvable(s.Scopes), SignedIn: true, Expires: time.UnixMilli(t.Expires),
		Identity: &record.Identity{Issued: s.Refreshed},
	}}
	if t.Endpoint != "" {
		g.endpoints = []string{t.Endpoint}
	}
	return g, nil
}

// Approvable returns the scopes of a list that users can approve for a client.
func (a *Auth) Approvable(scopes []string) (approvable []string) {
	for _, scope := range a.c.SignIn.Scopes {
		if slices.Contains(scopes, scope) {
			approvable = append(approvable, scope)
		}
	}
	return approvable
}

// EndpointOf returns the MCP path that a resource indicator (RFC 8707) names, or "" for the whole
// gateway. The path omits a selection of tools, which is never stored. ok is false for any other resource.
func (a *Auth) EndpointOf(resource string) (path string, ok bool) {
	path, ours := weburl.Below(a.c.PublicURL, resource)
	listed, _ := listedAt(endpoint(path))
	return listed, ours && (path == "/" || isResource(path))
}

// SignInURL returns the URL of the gateway as an authorization server, or "" if it is not one.
func (a *Auth) SignInURL() string {
	if !a.c.SignIn.Enabled() {
		return ""
	}
	return a.c.PublicURL
}

// serverMetadata returns the gateway's own authorization server metadata (RFC 8414).
func (a *Auth) serverMetadata() ([]byte, error) {
	base, methods := a.c.PublicURL, []string{"none"}
	if slices.ContainsFunc(a.c.SignIn.Clients, func(c SignInClient) bool { return c.Secret != "" }) {
		methods = append(methods, "client_secret_basic", "client_secret_post")
	}
	metadata := map[string]any{
		"issuer":                 base,
		"authorization_endpoint": base + "/authorize",
		"token_endpoint":         base + "/token",
		"registration_endpoint":  base + "/register",
		"revocation_endpoint":    base + "/revoke",

		"response_types_supported":                       []string{"code"},
		"response_modes_supported":                       []string{"query"},
		"grant_types_supported":                          []string{"authorization_code", "refresh_token"},
		"code_challenge_methods_supported":               []string{"S256"},
		"token_endpoint_auth_methods_supported":          methods,
		"revocation_endpoint_auth_methods_supported":     methods,
		"authorization_response_iss_parameter_supported": true,
		"client_id_metadata_document_supported":          a.c.SignIn.CIMD,
	}
	if a.OffersIDJAGs() {
		metadata["grant_types_supported"] = []string{"authorization_code", "refresh_token", IDJAGGrantType}
		metadata["authorization_grant_profiles_supported"] = []string{"urn:ietf:params:oauth:grant-profile:id-jag"}
	}
	if len(a.c.SignIn.Scopes) > 0 {
		metadata["scopes_supported"] = a.c.SignIn.Scopes
	}
	return strictjson.Marshal(metadata)
}

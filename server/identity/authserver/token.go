package authserver

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"mime"
	"net/url"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

const (
	checkWait      = 5 * time.Second // how long a request waits for the identity provider
	outageLimit    = 4 * time.Hour   // how long a check counts while the provider is unavailable
	uncheckedLimit = 12 * time.Hour  // how long a sign-in lasts if the provider cannot be asked again
)

// Audit actions of the changes that end a sign-in.
const (
	actionReuse  = "signins.reuse"
	actionRevoke = "signins.revoke"
)

var errEnded = oauthError(invalidGrant, "the sign-in has ended; sign in again")

// form returns the parameters of a request, and the public ID of its client.
func (c *call) form() (form url.Values, client string, err error) {
	if kind, _, _ := mime.ParseMediaType(c.r.Header.Get("Content-Type")); kind != "application/x-www-form-urlencoded" || c.r.ParseForm() != nil {
		return nil, "", oauthError(invalidRequest, "the body must have the type application/x-www-form-urlencoded, and at most %d bytes", maxBody)
	}
	form = c.r.PostForm
	if name := repeatedParameter(form); name != "" {
		return nil, "", oauthError(invalidRequest, "the parameter %.40s is repeated", name)
	}
	// For a public client, these only name the client. Some clients send them anyway.
	id := form.Get("client_id")
	user, password, ok := c.r.BasicAuth()
	if ok && id == "" {
		id, _ = url.QueryUnescape(user) // an invalid ID is reported below
	}
	if assertion, _, err := jwt.NewParser().ParseUnverified(form.Get("client_assertion"), jwt.MapClaims{}); err == nil && id == "" {
		id, _ = assertion.Claims.GetSubject()
	}
	if id == "" {
		return nil, "", oauthError(invalidRequest, "client_id is missing")
	}
	return form, publicID(id), c.checkSecret(id, cmp.Or(password, form.Get("client_secret")))
}

func (c *call) token() (any, error) {
	form, client, err := c.form()
	if c.r.PostForm.Get("grant_type") == auth.IDJAGGrantType {
		return c.exchangeIDJAG(form, client, err)
	}
	if err != nil {
		return nil, err
	}
	switch form.Get("grant_type") {
	case "authorization_code":
		return c.redeem(form, client)
	case "refresh_token":
		return c.refresh(form, client)
	case "":
		return nil, oauthError(invalidRequest, "grant_type is missing")
	}
	return nil, oauthError(unsupportedGrant, "grant_type must be authorization_code, refresh_token or another type in the server metadata")
}

// redeem creates the sign-in of an authorization code.
func (c *call) redeem(form url.Values, client string) (any, error) {
	verifier := form.Get("code_verifier")
	if form.Get("code") == "" || len(verifier) < 43 || len(verifier) > 128 {
		return nil, oauthError(invalidRequest, "the request must have a code, and a code_verifier of 43 to 128 characters")
	}
	code, err := c.openCode(form.Get("code"))
	r := &code.Request
	switch {
	case err != nil:
		return nil, err
	case client != r.Client || form.Has("redirect_uri") && form.Get("redirect_uri") != r.RedirectURI:
		return nil, oauthError(invalidGrant, "the code was issued for another client or redirect URI")
	case subtle.ConstantTimeCompare([]byte(oauth2.S256ChallengeFromVerifier(verifier)), []byte(r.Challenge)) == 0:
		return nil, oauthError(invalidGrant, "the code_verifier does not match the code_challenge")
	}
	if _, err := c.signIn(c.ctx, code.Family.signInID()); err != nil { // the cluster has no leader
		return nil, err
	}
	if err := c.auth.CheckSignedIn(c.ctx, code.User, code.Issued); fault.Of(err) == fault.Unauthenticated {
		return nil, errEnded
	} else if err != nil {
		return nil, err
	}
	first := firstRefreshToken(code.Family)
	in := record.SignIn{
		ID: code.Family.signInID(), User: code.User, Client: r.Client, ClientName: r.ClientName, Endpoint: r.Endpoint, Scopes: r.Scopes,
		Admin: r.IsCLI(), Timeline: code.Timeline, Current: first.hash(),
	}
	access, err := c.accessFor(&in, form["resource"])
	if err != nil {
		return nil, err
	}
	switch err := c.proposer(in.User, "")(c.ctx, &fsm.PutSignIn{SignIn: in}); fault.Of(err) {
	case 0:
		return c.tokens(&in, access, first)
	case fault.Conflict: // either request may come from a thief (RFC 6749, section 4.1.2)
		return nil, c.end(&in, actionReuse, oauthError(invalidGrant, "the code was already used; sign in again"))
	case fault.Precondition:
		return nil, errEnded
	default:
		return nil, err
	}
}

// refresh issues an access token, and rotates the refresh token if that is due.
func (c *call) refresh(form url.Values, client string) (any, error) {
	presented, ok := parseRefreshToken(form.Get("refresh_token"))
	if !ok {
		return nil, oauthError(invalidGrant, "this gateway did not issue the refresh token")
	}
	for range 2 { // a lost race, and a read of the winner's result
		in, err := c.signIn(c.ctx, presented.family.signInID())
		current := in.Current == presented.hash()
		switch {
		case err != nil:
			return nil, err
		case in.ID.IsZero():
			return nil, errEnded
		case in.Client != client:
			return nil, oauthError(invalidGrant, "the refresh token was issued to another client")
		case !current && (in.Previous != presented.hash() || !c.withinGrace(&in)):
			c.c.Logger.Warn("ending a sign-in whose refresh token was replaced; if several processes share it, raise auth.sign_in.refresh_grace", "client", in.Client, "sign_in", in.ID.String())
			return nil, c.end(&in, actionReuse, oauthError(invalidGrant, "the refresh token was already used, so the sign-in has ended; sign in again"))
		}
		access, err := c.accessFor(&in, form["resource"])
		if err != nil {
			return nil, err
		}
		if current && !c.rotationDue(&in) {
			return c.tokens(&in, access, presented)
		}
		if current {
			in.Salt = randomID()
			err = c.proposer(in.User, "")(c.ctx, &fsm.AdvanceSignIn{ID: in.ID, From: in.Current, To: presented.successor(in.Salt).hash(), Salt: in.Salt})
		}
		if err == nil {
			return c.tokens(&in, access, presented.successor(in.Salt))
		}
		if fault.Of(err) != fault.Precondition {
			return nil, err
		}
	}
	return nil, fault.New(fault.Unavailable, "the sign-in changed during the refresh")
}

// accessFor checks the resource of a token request and the user's standing at the identity provider,
// and returns the access token to issue.
func (c *call) accessFor(in *record.SignIn, resources []string) (none auth.AccessToken, err error) {
	endpoint, err := c.endpointOf(resources)
	switch {
	case err != nil:
		return none, err
	case in.Endpoint == "":
	case len(resources) > 0 && endpoint != in.Endpoint:
		return none, oauthError(invalidTarget, "the user approved only the resource %s", c.c.PublicURL+in.Endpoint)
	default:
		endpoint = in.Endpoint
	}
	if !c.auth.SignsIn(in.User.Issuer) || c.wasUndeclared(in.Client) {
		return none, errEnded
	}
	if err := c.auth.CheckProvisioned(c.ctx, in.User, in.Created); fault.Of(err) == fault.Forbidden {
		return none, oauthError(invalidGrant, "%s", fault.As(err).Message)
	} else if err != nil {
		return none, err
	}
	ctx, cancel := context.WithTimeout(c.ctx, checkWait)
	defer cancel()
	standing, err := c.accounts.Check(ctx, in.User, c.c.CheckInterval)
	if errors.Is(err, useraccount.ErrSignedOut) {
		return none, errEnded
	}
	expires, unchecked := c.node.Now().Add(c.c.TokenLifetime), standing.Checked.Add(uncheckedLimit)
	if in.Created != 0 && c.date(in.Created).Before(standing.Checked) { // another client's sign-in does not extend this one
		unchecked = c.date(in.Created).Add(uncheckedLimit)
	}
	switch {
	case err != nil:
		return none, err
	case standing.Failure != nil && time.Since(standing.Checked) > outageLimit:
		return none, fault.New(fault.Unavailable, "cannot check the user at the identity provider: %v", standing.Failure)
	case standing.Checkable:
	case time.Until(unchecked) < time.Second:
		return none, c.end(in, "", oauthError(invalidGrant, "the sign-in has expired; sign in again"))
	case unchecked.Before(expires):
		expires = unchecked
	}
	return auth.AccessToken{SignIn: in.ID, Expires: expires.UnixMilli(), Endpoint: endpoint}, nil
}

func (c *call) tokens(in *record.SignIn, access auth.AccessToken, refresh refreshToken) (any, error) {
	text, err := c.auth.SealAccessToken(access)
	return struct {
		Access  string `json:"access_token"`
		Type    string `json:"token_type"`
		Seconds int64  `json:"expires_in"`
		Refresh string `json:"refresh_token"`
		Scope   string `json:"scope,omitempty"`
	}{text, "Bearer", max(1, int64(time.UnixMilli(access.Expires).Sub(c.node.Now()).Round(time.Second).Seconds())), refresh.encode(), strings.Join(in.Scopes, " ")}, err
}

// end ends a sign-in, and returns reason once the cluster has committed that.
func (c *call) end(in *record.SignIn, action string, reason error) error {
	if err := c.proposer(in.User, action)(c.ctx, &fsm.EndSignIns{IDs: []record.ID{in.ID}}); err != nil {
		return err
	}
	return reason
}

// revoke ends the sign-in of a refresh token or an access token (RFC 7009). An unknown token is not an
// error.
func (c *call) revoke() error {
	form, client, err := c.form()
	if err != nil {
		return err
	}
	if !form.Has("token") {
		return oauthError(invalidRequest, "token is missing")
	}
	if auth.IsIDJAGToken(form.Get("token")) {
		return oauthError("unsupported_token_type", "the token for an ID-JAG cannot be revoked alone; an administrator can run mcpraft auth sign-out")
	}
	access, err := c.auth.OpenAccessToken(form.Get("token"))
	id := access.SignIn
	if refresh, ok := parseRefreshToken(form.Get("token")); ok {
		id = refresh.family.signInID()
	} else if fault.Of(err) == fault.Unavailable {
		return err
	} else if err != nil || c.node.Now().UnixMilli() >= access.Expires {
		return nil //nolint:nilerr // RFC 7009, section 2.2
	}
	in, err := c.signIn(c.ctx, id)
	switch {
	case err != nil || in.ID.IsZero():
		return err
	case in.Client != client:
		return oauthError(invalidGrant, "the token was issued to another client")
	}
	return c.end(&in, actionRevoke, nil)
}

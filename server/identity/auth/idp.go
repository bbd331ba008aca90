package auth

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// This file has the requests that the gateway sends to an identity provider as its OAuth client.

const (
	discoveryAge   = time.Minute // how long the provider's metadata is cached
	discoveryRetry = time.Second // how long a failure is cached
)

// A loginClient is the state of the gateway's client at one identity provider.
type loginClient struct {
	http      *http.Client
	preferred atomic.Pointer[string] // the authentication method that the provider last accepted
	prober    oauth.Prober
	report    func(issuer string, rejection error) // nil, or receives each verdict on the client

	mu     sync.Mutex // held during a fetch, so that other requests wait for it
	server *oauth.Server
	err    error
	until  time.Time
}

// discover returns the metadata of the identity provider i.
func (i *Issuer) discover(ctx context.Context, client *http.Client) (*oauth.Server, error) {
	if i.IsGitHub() {
		return gitHubServer(i.Issuer), nil
	}
	at := strings.TrimSuffix(i.Issuer, "/") + openIDPath
	server, err := oauth.FetchServer(ctx, client, at)
	switch {
	case err != nil:
		return nil, fault.New(fault.Unavailable, "cannot query issuer %s: %w", i.Name, err).WithHint("sign in with an API token, or try again")
	case server.Issuer != i.Issuer:
		return nil, fault.New(fault.Integrity, "%s describes issuer %q, not %q", at, server.Issuer, i.Issuer)
	}
	for n, address := range []string{server.AuthorizeURL, server.TokenURL, server.UserInfoURL, server.RevokeURL} {
		if err := CheckURL(address); err != nil && (n < 2 || address != "") {
			return nil, fault.New(fault.Integrity, "%s contains an untrusted address: %v", at, err)
		}
	}
	return server, nil
}

// metadata is like discover, with a cache.
func (v *verifier) metadata(ctx context.Context) (*oauth.Server, error) {
	c := &v.idp
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().After(c.until) {
		c.server, c.err = v.c.discover(context.WithoutCancel(ctx), c.http)
		if c.until = time.Now().Add(discoveryAge); c.err != nil {
			c.until = time.Now().Add(discoveryRetry)
		}
	}
	return c.server, c.err
}

// identify returns the owner of the provider's tokens. nonce is "" after a refresh, and
// before and old, the earlier tokens, are zero at a sign-in. The error is fault.Unauthenticated or fault.Forbidden if
// the provider does not confirm the user; any other error proves nothing.
func (v *verifier) identify(ctx context.Context, token, old oauth.Token, nonce string, before record.User) (none exchange.Caller, err error) {
	formerGroups, _ := record.SplitGroups(before.Profile.Groups)
	known, hadGroups := before.Principal, len(formerGroups) > 0
	var c claims
	switch {
	case v.c.IsGitHub():
		c, err = v.gitHubClaims(ctx, token.Access)
	case token.ID != "" || known.Subject == "":
		c, err = v.idTokenClaims(ctx, token.ID, nonce)
	}
	denied := false
	askedUserInfo := v.c.IsGitHub() || c == nil || v.absentClaims(c) != nil
	if err == nil && !v.c.IsGitHub() {
		c, err = v.addUserInfo(ctx, c, token.Access)
		if denied = errors.Is(err, errNoUserInfo); denied || err == nil {
			denied, err = !v.addAccessClaims(ctx, c, token.Access) || denied, nil
		}
	}
	if err != nil {
		return none, err
	}
	if _, named := c[v.c.Subject]; !named && known.Subject != "" { // the token came from that user's refresh token
		c.set(v.c.Subject, known.Subject)
	}
	c.set("exp", time.Now().Add(loginAge).Unix())                                            // only an ID token has one, and it was verified
	caller, err := v.caller(c)                                                               // required scopes apply only to access tokens
	meets := v.meets(v.c.Require, c, caller.ClaimedGroups) || v.awaitsGroups(v.c.Require, c) // then admitLogin decides
	lostClaim := slices.Contains(caller.ClaimedGroups, needsLoginGroup) && !slices.Contains(formerGroups, needsLoginGroup)
	switch {
	case err != nil:
		return none, err
	case known.Subject != "" && caller.Principal != known:
		return none, fault.New(fault.Unauthenticated, "%s now reports another user", v.c.Name)
	case denied && known.Subject != "" && (len(caller.ClaimedGroups) == 0 && hadGroups || !meets || lostClaim) && v.hasLostSource(c, old, token):
		// The missing claims came from a source that fails now, so a firewall or a rate limit is at work.
		return none, fault.New(fault.Unavailable, "cannot read the user's claims at %s: %v", v.c.Name, errNoUserInfo.Error()+", or its access token cannot be verified").WithHint("try again")
	case !meets:
		return none, v.c.errLoginRequire(&caller)
	}
	if _, _, absent := v.groups(c); denied && len(absent) > 0 { // the endpoint may have had the missing claims
		caller.ClaimedGroups = record.JoinGroups(slices.DeleteFunc(caller.ClaimedGroups, func(group string) bool { return group == otherClaimsKnown }), true)
	}
	if err := (&record.Profile{Groups: caller.ClaimedGroups}).Validate(); err != nil {
		return none, fault.New(fault.Forbidden, "%s reports too many groups: the limit is %d bytes", v.c.Name, record.MaxProfileBytes).
			WithStep(fault.StepConfigureIssuer).
			WithHint("configure the issuer to include only the groups that are assigned to this application")
	}
	if !askedUserInfo {
		caller.Identity = v.withNames(ctx, c, token.Access)
	}
	if err := v.checkSubject(caller.Principal.Subject, caller.Identity.Email, caller.Identity.Status); err != nil {
		return none, err
	}
	caller.Identity.Account = v.accountOf(c, "")
	caller.OpenIssuer = v.c.opensLogins()
	err = v.addFormerIDs(ctx, c, &caller)
	return caller, err
}

// idTokenClaims verifies that an ID token was issued to the gateway's client, and for the attempt with
// the given nonce, if any.
func (v *verifier) idTokenClaims(ctx context.Context, text, nonce string) (c claims, err error) {
	if err := v.checkIDTokenMethod(text, nonce == ""); err != nil {
		return nil, err
	}
	if t, err := v.parser.ParseWithClaims(text, &c, v.key(ctx)); err != nil && nonce == "" {
		// A key rotation or a wrong clock must not sign users out.
		return nil, fault.New(fault.Unavailable, "cannot verify the ID token from %s: %s", v.c.Name, fault.As(rejectionError(err)).Message)
	} else if err != nil {
		return nil, v.parseFailure(ctx, t, c, err)
	}
	audiences, err := c.list("aud")
	party, _ := c.text("azp")
	said, _ := c.text("nonce")
	if err != nil || !slices.Contains(audiences, v.c.Login.ClientID) || party != "" && party != v.c.Login.ClientID || nonce != "" && said != nonce {
		return nil, fault.New(fault.Unauthenticated, "the ID token from %s does not belong to this sign-in attempt", v.c.Name).WithHint("sign in again")
	}
	return c, nil
}

var errNoUserInfo = errors.New("its userinfo endpoint denied the request")

// addUserInfo adds claims from the userinfo endpoint if c, which is nil without an ID token, lacks a
// configured claim. Okta lists groups only there. With errNoUserInfo, it returns c unchanged.
func (v *verifier) addUserInfo(ctx context.Context, c claims, accessToken string) (claims, error) {
	server, err := v.metadata(ctx)
	if err != nil {
		return nil, err
	}
	if c != nil && (server.UserInfoURL == "" || oauth.HasCompleteIDTokens(v.c.Issuer) || v.absentClaims(c) == nil) {
		return c, nil
	}
	if server.UserInfoURL == "" || oauth.HasCompleteIDTokens(v.c.Issuer) {
		return nil, fault.New(fault.Unauthenticated, "%s did not return an ID token", v.c.Name)
	}
	var info claims
	switch status, err := oauth.GetAs(ctx, v.idp.http, server.UserInfoURL, accessToken, &info); {
	case c != nil && (status == http.StatusUnauthorized || status == http.StatusForbidden): // the access token may be for another resource
		return c, errNoUserInfo
	case status == http.StatusUnauthorized, c == nil && errors.Is(err, oauth.ErrUserRejected):
		return nil, fault.New(fault.Unauthenticated, "%s no longer accepts the user's token", v.c.Name)
	case err != nil || info == nil:
		return nil, fault.New(fault.Unavailable, "cannot read the user's claims at %s: %v", v.c.Name, err).WithHint("try again")
	}
	first, _ := c.text("sub")
	if second, _ := info.text("sub"); second == "" || c != nil && first != second {
		return nil, fault.New(fault.Unauthenticated, "the userinfo response of %s is for another user", v.c.Name)
	}
	separateEmails(c, info)
	maps.Copy(info, c)
	return info, nil
}

// addAccessClaims adds the configured claims that c lacks from the same user's access token. Keycloak lists roles
// only there. It returns false if the token has such a claim, but cannot be verified. The roles in an access
// token of Entra ID can belong to another application.
func (v *verifier) addAccessClaims(ctx context.Context, c claims, accessToken string) bool {
	access, sub := unverifiedClaims(accessToken), c.textAt("sub")
	found := slices.DeleteFunc(v.absentClaims(c), access.lacks)
	if len(found) == 0 || oauth.HasCompleteIDTokens(v.c.Issuer) || access.textAt("sub") != sub && access.textAt("uid") != sub { // Okta uses uid
		return true
	}
	if _, err := v.parse(ctx, accessToken); err != nil {
		v.log.Warn("cannot read a user's claims from the access token", "issuer", v.c.Name, "claims", found, "error", err, "hint", "check auth.issuers."+v.c.Name+".methods")
		return false
	}
	for _, name := range found {
		if name != emailClaim { // only the document that has an address can verify it
			c[name], _ = access.find(name)
		}
	}
	return true
}

// hasLostSource reports whether claims are missing from c only because their source cannot be read. A claim that
// the old tokens had, and the new tokens omit, has ended.
func (v *verifier) hasLostSource(c claims, old, now oauth.Token) bool {
	absent, id, access, unread := v.absentClaims(c), unverifiedClaims(old.ID), unverifiedClaims(old.Access), unverifiedClaims(now.Access)
	return absent != nil && !slices.ContainsFunc(absent, func(name string) bool { return !(id.lacks(name) && access.lacks(name)) && unread.lacks(name) })
}

// unverifiedClaims returns the claims of a JWT, or nil for any other token.
func unverifiedClaims(token string) (c claims) {
	if parts := strings.Split(token, "."); len(parts) != 3 || decodeSegment(parts[1], &c) != nil {
		return nil
	}
	return c
}

func (c claims) lacks(name string) bool {
	raw, _ := c.find(name)
	return raw == nil
}

// absentClaims returns the claims that the configuration names and c lacks, or nil.
func (v *verifier) absentClaims(c claims) (absent []string) {
	names := append([]string{v.c.Subject, v.c.Groups}, v.c.Claims...)
	for _, required := range v.c.Require {
		if name, _, isClaim := strings.Cut(required, "="); isClaim {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if name != "" && c.lacks(name) {
			absent = append(absent, name)
		}
	}
	return absent
}

// meets reports whether a user matches an entry of Issuer.Require or Issuer.RequireJWT.
func (v *verifier) meets(require []string, c claims, groups []string) bool {
	return len(require) == 0 || slices.ContainsFunc(require, func(required string) bool {
		name, value, isClaim := strings.Cut(required, "=")
		if v.c.IsGitHub() {
			required = strings.ToLower(required)
		}
		if !isClaim {
			return exchange.InGroup(groups, required)
		}
		values, _, _ := c.texts(name, "")
		return slices.Contains(values, value) && (name != "email" || strings.Trim(string(c["email_verified"]), `"`) == "true")
	})
}

// signInIssuer returns the verifier of an issuer whose users can sign in to the gateway.
func (a *Auth) signInIssuer(issuer string) (*verifier, error) {
	if v, ok := a.issuerNamed(issuer); ok && v.signIn {
		return v, nil
	}
	return nil, fault.New(fault.Unauthenticated, "users of %s cannot sign in to this gateway", issuer)
}

// loginIssuer returns the verifier of an issuer at which the gateway is a client. Its users can sign in to the
// portal and the console, and perhaps not from an MCP client.
func (a *Auth) loginIssuer(issuer string) (*verifier, error) {
	if v, ok := a.issuerNamed(issuer); ok && v.c.hasLogin() {
		return v, nil
	}
	return nil, fault.New(fault.Unauthenticated, "users of %s cannot sign in to this gateway", issuer)
}

// SignsIn reports whether the users of the issuer with the given URL can sign in to the gateway.
func (a *Auth) SignsIn(issuer string) bool {
	_, err := a.signInIssuer(issuer)
	return err == nil
}

// Reconfirm asks the identity provider whether user is still allowed to sign in, and returns the user's
// new tokens and profile. It sends a refresh token once, and returns the tokens even if it cannot get
// the profile. A token without a refresh token is returned unchanged.
//
// oauth.GrantRejected recognizes the error for a user who has to sign in again.
func (a *Auth) Reconfirm(ctx context.Context, user record.Principal, old oauth.Token) (oauth.Token, *record.Profile, error) {
	v, err := a.loginIssuer(user.Issuer)
	if err != nil {
		return oauth.Token{}, nil, err
	}
	token := oauth.Token{Access: old.Access}
	if old.Refresh != "" {
		form := url.Values{"grant_type": {"refresh_token"}, "refresh_token": {old.Refresh}}
		oauth.AdaptSignInRefresh(form, v.c.Issuer, v.c.LoginScopes)
		if token, err = v.requestToken(ctx, form); err != nil {
			return token, nil, err
		}
	}
	caller, err := v.identify(ctx, token, old, "", a.storedUser(ctx, user))
	var profile record.Profile
	if err == nil {
		profile, _, err = a.admitLogin(ctx, &caller)
	}
	if err == nil {
		err = a.retainGroups(ctx, &caller, &profile)
	}
	if err == nil && a.rules.IsBlocked(&caller) { // a sign-in stores no former IDs, so it must end for their blocks to apply
		if caller.FormerIDs = nil; !a.rules.IsBlocked(&caller) {
			err = errBlocked
		}
	}
	switch fault.Of(err) {
	case 0:
		return token, &profile, nil
	case fault.Unauthenticated, fault.Forbidden:
		return token, nil, fmt.Errorf("%w: %s", oauth.ErrUserRejected, fault.As(err).Message)
	}
	return token, nil, err
}

// storedUser returns this replica's record of a user, or a record without a profile.
func (a *Auth) storedUser(ctx context.Context, user record.Principal) record.User {
	if view, _, err := a.node.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Any}); err == nil {
		defer view.Close()
		if u, err := view.User(0, user); err == nil {
			return u
		}
	}
	return record.User{Principal: user}
}

// Exchange exchanges a user's access token from the identity provider for a token with the scopes,
// resource and parameters of c. If c uses ID-JAGs, it exchanges the user's ID token instead.
func (a *Auth) Exchange(ctx context.Context, user record.Principal, token string, c *record.Credential) (oauth.Token, error) {
	v, err := a.signInIssuer(user.Issuer)
	if err != nil {
		return oauth.Token{}, err
	}
	if c.UsesIDJAG() {
		return v.requestToken(ctx, oauth.IDJAGGrant(token, c.Login.Issuer, c.Resource, c.Scopes, c.Login.Params))
	}
	return v.requestToken(ctx, oauth.ExchangeGrant(v.c.Issuer, token, c.Resource, c.Scopes, c.Login.Params))
}

// RevokeAtIssuer asks a user's identity provider to revoke a token. It returns errors.ErrUnsupported
// if the provider has no revocation endpoint.
func (a *Auth) RevokeAtIssuer(ctx context.Context, user record.Principal, token, hint string) error {
	v, err := a.loginIssuer(user.Issuer)
	if err != nil {
		return errors.ErrUnsupported
	}
	if v.c.IsGitHub() && hint == "access_token" { // it cannot revoke a refresh token
		return v.gitHubRevoke(ctx, token)
	}
	server, err := v.metadata(ctx)
	switch {
	case err != nil:
		return err
	case server.RevokeURL == "":
		return errors.ErrUnsupported
	}
	for _, method := range v.authMethods() { // this node may not have learned the method yet
		if err = oauth.Revoke(ctx, v.idp.http, server.RevokeURL, v.clientWith(method), token, hint); !oauth.ClientRejected(err) {
			break
		}
	}
	return err
}

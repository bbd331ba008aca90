package auth

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// This file verifies an Identity Assertion JWT Authorization Grant (ID-JAG), with which an identity provider
// lets one client act for one user at this gateway.

// IDJAGGrantType is the grant_type of a request that redeems an ID-JAG.
const IDJAGGrantType = "urn:ietf:params:oauth:grant-type:jwt-bearer"

// Values of exchange.Rejection.Reason that only ID-JAGs have.
const (
	// ReasonResource reports that an ID-JAG or its request names the wrong resource.
	ReasonResource = "resource"

	reasonClientID = "client_id"
	reasonRequire  = "require"
	reasonBlocked  = "blocked"
	reasonRevoked  = "revoked"
)

// maxIDJAGAge limits how long an ID-JAG can be redeemed, regardless of its exp claim. The gateway never checks
// its user at the provider, so the limit is the interval between the checks of a sign-in.
const maxIDJAGAge = DefaultCheckInterval

// idJAGTypes lists the lowercase typ values of an ID-JAG. None of them is in types.
var idJAGTypes = []string{"oauth-id-jag+jwt", "application/oauth-id-jag+jwt"}

// An IDJAGRequest is a client's request to redeem an ID-JAG.
type IDJAGRequest struct {
	Assertion string
	Client    string    // has authenticated, if it has a secret
	Resources []string  // narrow those of the ID-JAG, unless empty
	Scopes    []string  // likewise
	Expires   time.Time // of the access token
}

// OffersIDJAGs reports whether an issuer has IDJAG set.
func (a *Auth) OffersIDJAGs() bool {
	return slices.ContainsFunc(a.verifiers, (*verifier).acceptsIDJAGs)
}

func (v *verifier) acceptsIDJAGs() bool { return v.c.IDJAG && v.signIn }

// AllowsIDJAGClient reports whether a client is declared, or can have a metadata document. The provider
// cannot know any other client: anyone can register one, and the CLI's tokens reach the admin API.
func (a *Auth) AllowsIDJAGClient(id string) bool {
	return slices.ContainsFunc(a.c.SignIn.Clients, func(c SignInClient) bool { return c.ID == id }) || a.c.SignIn.CIMD && strings.HasPrefix(id, "https://")
}

// RedeemIDJAG returns an access token for MCP, and its caller. It stores nothing, so an ID-JAG can be redeemed
// again. An error has an exchange.Rejection, unless this node cannot decide right now.
func (a *Auth) RedeemIDJAG(ctx context.Context, r *IDJAGRequest) (token string, caller exchange.Caller, err error) {
	v, c, err := a.verifyIDJAG(ctx, r.Assertion)
	if err != nil {
		return "", caller, a.reject(ctx, err)
	}
	t, err := a.tokenFor(ctx, v, c, r)
	if err == nil {
		caller, err = a.admitIDJAG(ctx, v, c, t)
	}
	if err == nil {
		token, err = a.sealIDJAGToken(t)
	}
	if err != nil {
		return "", exchange.Caller{}, a.reject(ctx, v.attribute(rejected(err, reasonClaims, err.Error(), ""), c))
	}
	return token, caller, nil
}

// verifyIDJAG checks the type, issuer, signature and times of an ID-JAG.
func (a *Auth) verifyIDJAG(ctx context.Context, assertion string) (*verifier, claims, error) {
	issuer, err := issuerOfType(assertion, "an ID-JAG", idJAGTypes)
	if err != nil {
		return nil, nil, rejected(err, reasonFormat, fault.As(err).Message, "")
	}
	var trusted []string
	for _, v := range a.verifiers {
		if !v.acceptsIDJAGs() {
			continue
		}
		if trusted = append(trusted, v.c.Issuer); v.c.Issuer == issuer {
			c, err := v.parse(ctx, assertion)
			return v, c, err
		}
	}
	return nil, nil, rejected(fault.New(fault.Unauthenticated, "this gateway accepts no ID-JAGs from that issuer"), reasonIssuer, quoted(issuer), quoted(trusted...))
}

// tokenFor checks the claims of a verified ID-JAG against the request, and returns the token to issue.
func (a *Auth) tokenFor(ctx context.Context, v *verifier, c claims, r *IDJAGRequest) (*idJAGToken, error) {
	audiences, _ := c.list("aud")
	client, _ := c.text("client_id")
	id, _ := c.text("jti")
	issued, _ := c.GetIssuedAt()
	switch {
	case len(audiences) != 1 || strings.TrimSuffix(audiences[0], "/") != a.c.PublicURL:
		err := fault.New(fault.Unauthenticated, "its only audience (aud) must be %s", a.c.PublicURL)
		return nil, rejected(err, reasonAudience, quoted(audiences...), quoted(a.c.PublicURL))
	case client != r.Client:
		return nil, rejected(fault.New(fault.Unauthenticated, "it was issued for another client (client_id)"), reasonClientID, quoted(client), quoted(r.Client))
	case id == "" || issued == nil || issued.Unix() <= int64(v.c.Leeway.Seconds()):
		return nil, fault.New(fault.Unauthenticated, "it must have the claims jti and iat")
	case time.Since(issued.Time) > maxIDJAGAge+v.c.Leeway:
		err := fault.New(fault.Unauthenticated, "it is older than %.0f minutes; request a new one", maxIDJAGAge.Minutes())
		return nil, rejected(err, reasonExpired, "iat "+issued.UTC().Format(time.RFC3339), "after "+time.Now().Add(-maxIDJAGAge-v.c.Leeway).UTC().Format(time.RFC3339))
	}
	endpoints, err := a.idJAGEndpoints(c, r.Resources)
	if err != nil {
		return nil, err
	}
	caller, err := v.caller(c)
	if err != nil {
		return nil, err
	}
	if _, _, absent := v.groups(c); len(absent) > 0 { // providers omit claims that their ID tokens have
		others := verifier{c: v.c}
		others.c.Groups = ""
		values, _, missing := others.groups(c)
		groups := slices.DeleteFunc(caller.ClaimedGroups, func(group string) bool { return group == otherClaimsKnown })
		if v.c.HasDirectoryGroups() && len(v.c.Claims) > 0 && len(missing) == 0 && !slices.Contains(values, record.UnknownGroups) {
			groups = append(groups, otherClaimsKnown)
		}
		caller.ClaimedGroups = record.JoinGroups(groups, true)
	}
	if len(r.Scopes) > 0 {
		caller.Scopes = slices.DeleteFunc(caller.Scopes, func(scope string) bool { return !slices.Contains(r.Scopes, scope) })
	}
	caller.Identity.Account = v.accountOf(c, "") // sub is the same as in the gateway's ID tokens
	err = v.addFormerIDs(ctx, c, &caller)
	return &idJAGToken{
		User: caller.Principal, Claim: v.c.Subject, Client: client, Issued: v.logTimeAt(issued.Add(-v.c.Leeway)), Expires: r.Expires.UnixMilli(),
		Endpoints: endpoints, Scopes: a.Approvable(caller.Scopes), Groups: caller.ClaimedGroups, Identity: *caller.Identity, FormerIDs: caller.FormerIDs,
	}, err
}

// idJAGEndpoints returns the endpoints that both an ID-JAG and its request name, or nil for the whole gateway.
func (a *Auth) idJAGEndpoints(c claims, requested []string) ([]string, error) {
	named, _ := c.list("resource")
	var allowed []string // "" is the whole gateway
	if c["resource"] == nil {
		allowed = []string{""}
	}
	for _, resource := range named {
		if path, ok := a.EndpointOf(resource); ok {
			allowed = append(allowed, path)
		}
	}
	if allowed == nil {
		err := fault.New(fault.Unauthenticated, "its resource must be %s or one of its MCP endpoints, such as %[1]s/mcp", a.c.PublicURL)
		return nil, rejected(err, ReasonResource, quoted(named...), quoted(a.c.PublicURL, a.c.PublicURL+"/mcp"))
	}
	var endpoints []string
	for _, resource := range requested {
		path, ok := a.EndpointOf(resource)
		if !ok || !slices.Contains(allowed, "") && !slices.Contains(allowed, path) {
			err := fault.New(fault.Unauthenticated, "it does not cover the requested resource")
			return nil, rejected(err, ReasonResource, quoted(named...), quoted(requested...))
		}
		endpoints = append(endpoints, path)
	}
	if endpoints == nil {
		endpoints = allowed
	}
	if slices.Contains(endpoints, "") {
		return nil, nil
	}
	return slices.Compact(slices.Sorted(slices.Values(endpoints))), nil
}

// admitIDJAG puts t on the current timeline, and applies login.require and every check of its later uses.
func (a *Auth) admitIDJAG(ctx context.Context, v *verifier, c claims, t *idJAGToken) (none exchange.Caller, err error) {
	if err := a.rules.Fresh(); err != nil {
		return none, err
	}
	// login.require comes first, because admitUser would record a stranger as a user.
	err = a.readUser(ctx, t.User, func(view *fsm.View, u *record.User) error {
		t.Timeline = view.Meta().Timeline
		user := t.caller()
		if err := a.binder.BindUser(view, u, &user); err != nil {
			return err
		}
		if !v.meets(v.c.Require, c, user.Groups) {
			err := fault.New(fault.Forbidden, "the account is not allowed to sign in to this gateway")
			return rejected(err, reasonRequire, "groups "+quoted(record.JoinGroups(user.Groups, user.GroupsUnknown)...), quoted(v.c.Require...))
		}
		return a.checkNotRestored(view, t)
	})
	if err != nil {
		return none, err
	}
	g, err := a.idJAGGrant(ctx, t)
	if err == nil {
		err = a.admitUser(ctx, &g)
	}
	if err == nil {
		err = a.CheckBlocked(&g.caller)
	}
	switch {
	case errors.Is(err, errAccountChanged):
	case fault.Of(err) == fault.Forbidden:
		err = rejected(err, reasonBlocked, "client "+quoted(t.Client), "")
	case fault.Of(err) == fault.Unauthenticated:
		err = errRevokedIDJAG(t.Identity.Issued, "a sign-out or a block")
	}
	return g.caller, err
}

// checkNotRestored rejects an ID-JAG from before the latest restore, which discards sign-outs.
func (a *Auth) checkNotRestored(view *fsm.View, t *idJAGToken) error {
	restored, err := view.RecoveredAt()
	if err == nil && time.Until(view.Date(restored).Time()) > MaxLeeway { // a clock was wrong, but this node has started since
		var self record.Member
		self, err = view.Member(a.c.Actor.Subject)
		restored = self.Started
	}
	if err == nil && t.Issued <= restored {
		return errRevokedIDJAG(t.Identity.Issued, "a restore")
	}
	return err
}

func errRevokedIDJAG(issued record.LogTime, event string) error {
	err := fault.New(fault.Unauthenticated, "it has been revoked; request a new one in %v", MaxLeeway)
	return rejected(err, reasonRevoked, "iat "+issued.Time().UTC().Format(time.RFC3339), "more than clock_skew after "+event)
}

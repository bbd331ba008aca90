package auth

import (
	"bytes"
	"cmp"
	"compress/flate"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	loginPrefix  = "mcpraft-login." // marks the credentials of a user who signed in at an issuer
	loginPurpose = "console person" // sealing purpose (docs/format/console.md)
	loginAge     = time.Hour        // login lifetime; renewal usually needs no user interaction
	loginWait    = 10 * time.Second // timeout for requests to the issuer
	maxLogin     = 64 << 10         // maximum size of a loginRecord in bytes, including groups
)

// A Login is the gateway's client at an issuer, for the OpenID Connect authorization code flow.
type Login struct {
	ClientID string // the OAuth client ID; "" disables sign-in
	Secret   string // "" for a public client

	// PrivateKeyFile, or else AssertionFile, replaces Secret. Each request to the issuer reads the file.
	PrivateKeyFile string // a key that signs client assertions
	AssertionFile  string // a platform's token, which is the assertion
}

// A Begun holds the state of a pending login, which the caller must store until the issuer
// redirects back.
type Begun struct {
	Issuer, State, Nonce, Verifier, Redirect string

	IssuerURL   string // the expected iss parameter of the response (RFC 9207)
	NamesIssuer bool   // the issuer always sends that parameter
	Offline     bool   `json:",omitempty"` // the request has the scope offline_access
	Unprompted  bool   `json:",omitempty"` // the request omits prompt=consent, without which some issuers send no refresh token
}

// Logins returns the names of the issuers at which a browser can sign in.
func (a *Auth) Logins() (names []string) {
	for _, v := range a.verifiers {
		if v.c.Login.ClientID != "" {
			names = append(names, v.c.Name)
		}
	}
	return names
}

// A loginMode selects how a login requests the tokens with which the gateway can check the user later.
type loginMode uint8

const (
	offlineWithPrompt loginMode = iota
	offlineWithoutPrompt
	online // the issuer has withheld offline access
)

const consentPrompt = "prompt=consent"

// BeginLogin starts the login of a browser at the named issuer and returns the URL to send the user to. The
// issuer sends the user back to redirect, which must be registered with the issuer. A browser session lasts only
// an hour, so the login does not force the issuer's consent page.
func (a *Auth) BeginLogin(ctx context.Context, issuer, redirect string) (address string, b Begun, err error) {
	return a.begin(ctx, issuer, redirect, offlineWithoutPrompt)
}

// BeginSignIn is like BeginLogin, for the sign-in of a client. The issuer must be one of SignIn.Issuers.
func (a *Auth) BeginSignIn(ctx context.Context, issuer, redirect string) (address string, b Begun, err error) {
	if !slices.Contains(a.c.SignIn.Issuers, issuer) {
		return "", b, fault.New(fault.NotFound, "sign-in is not configured for issuer %.40q", issuer).
			WithStep(fault.StepConfigure).
			WithHint("add the issuer to auth.sign_in.issuers")
	}
	return a.begin(ctx, issuer, redirect, offlineWithPrompt)
}

// RetrySignIn begins b again if another request can avoid failure, the error of b. Otherwise it returns failure.
// A login has at most three attempts, one in each mode.
func (a *Auth) RetrySignIn(ctx context.Context, b Begun, failure error) (address string, _ Begun, err error) {
	switch {
	case errors.Is(failure, errNeedsPrompt):
		return a.begin(ctx, b.Issuer, b.Redirect, offlineWithPrompt)
	case b.Offline && oauth.WithholdsOfflineAccess(failure):
		return a.begin(ctx, b.Issuer, b.Redirect, online)
	}
	return "", b, failure
}

func (a *Auth) begin(ctx context.Context, issuer, redirect string, mode loginMode) (address string, b Begun, err error) {
	v, err := a.loginAt(issuer)
	if err != nil {
		return "", b, err
	}
	server, err := v.metadata(ctx)
	if err != nil {
		a.observeSignIn(v.c.Name, err)
		return "", b, err
	}
	a.report(Attempt{Issuer: v.c.Name, Failure: FailureNoReturn})
	b = Begun{
		Issuer: v.c.Name, State: oauth2.GenerateVerifier(), Nonce: oauth2.GenerateVerifier(), Verifier: oauth2.GenerateVerifier(), Redirect: redirect,
		IssuerURL: server.Issuer, NamesIssuer: server.NamesIssuer,
	}
	p := oauth.SignInProvider(server, v.c.LoginScopes)
	switch {
	case v.c.IsGitHub():
		p = &oauth.Provider{Scopes: append([]string{"read:org"}, v.c.LoginScopes...)}
	case mode == online:
		p.Params = nil
		p.Scopes = slices.DeleteFunc(p.Scopes, func(scope string) bool { return scope == oauth.OfflineAccess })
	case mode == offlineWithoutPrompt:
		b.Unprompted = slices.Contains(p.Params, consentPrompt)
		p.Params = slices.DeleteFunc(p.Params, func(param string) bool { return param == consentPrompt })
	}
	b.Offline = mode != online && slices.Contains(p.Scopes, oauth.OfflineAccess)
	options := append(oauth.AuthOptions(p.Params), oauth2.SetAuthURLParam("nonce", b.Nonce), oauth2.S256ChallengeOption(b.Verifier))
	flow := oauth2.Config{ClientID: v.c.Login.ClientID, RedirectURL: redirect, Scopes: p.Scopes, Endpoint: oauth2.Endpoint{AuthURL: server.AuthorizeURL}}
	return flow.AuthCodeURL(b.State, options...), b, nil
}

// An Identity is the result of a login at an issuer.
type Identity struct {
	Caller      exchange.Caller
	Profile     record.Profile // to store with Tokens
	Credentials string         // accepted by Authenticate and AuthenticateAdmin on every node
	Tokens      oauth.Token    // the issuer's
}

// CodeOf returns the authorization code in the query of the issuer's response to b.
func (a *Auth) CodeOf(query url.Values, b Begun) (string, error) {
	code, err := oauth.Callback{State: b.State, Issuer: b.IssuerURL, NamesIssuer: b.NamesIssuer}.Code(query)
	if denied, ok := errors.AsType[*oauth.DeniedError](err); ok {
		a.report(Attempt{Issuer: b.Issuer, Failure: FailureDenied, Detail: errorCode.FindString(denied.Code)})
		a.log.Warn("sign-in denied", "issuer", b.Issuer, "reason", err)
		return "", fault.New(fault.Unauthenticated, "%s denied the sign-in: %w", b.Issuer, err).WithHint("sign in again; if that fails, ask the administrator of %s", b.Issuer)
	}
	if err != nil {
		a.report(Attempt{Issuer: b.Issuer, Failure: FailureOther, Detail: err.Error()})
		return "", fault.New(fault.Unauthenticated, "cannot sign in with %s: %v", b.Issuer, err).WithHint("sign in again")
	}
	return code, nil
}

// FinishSignIn exchanges an authorization code for the user and the issuer's tokens, which the caller must store.
func (a *Auth) FinishSignIn(ctx context.Context, b Begun, code string) (id Identity, err error) {
	ctx, cancel := context.WithTimeout(ctx, loginWait)
	defer cancel()
	v, err := a.loginAt(b.Issuer)
	if err != nil {
		return id, err
	}
	if id.Tokens, err = v.requestToken(ctx, oauth.CodeGrant(code, b.Verifier, b.Redirect)); err != nil {
		kind := fault.Unavailable
		if response, ok := errors.AsType[*oauth.Error](err); ok && response.Status < 500 {
			kind = fault.Unauthenticated
		}
		failure := map[fault.Kind]string{fault.Unavailable: FailureProvider, fault.Unauthenticated: FailureCode}[kind]
		check := "the provider's settings for the client under auth.issuers." + v.c.Name + ".login"
		if oauth.ClientRejected(err) {
			failure, check = FailureClient, "client_id and "+v.c.Login.setting()+" under auth.issuers."+v.c.Name+".login"
		}
		a.report(Attempt{Issuer: v.c.Name, Failure: failure, Detail: oauth.Reason(err).Error()})
		a.log.Warn("sign-in failed", "issuer", v.c.Name, "reason", oauth.Reason(err))
		return id, fault.New(kind, "issuer %s did not confirm your identity: %w", v.c.Name, err).
			WithStep(fault.StepConfigure).
			WithHint("sign in again; if that fails, check %s", check)
	}
	var issued issuance
	if id.Caller, err = v.identify(ctx, id.Tokens, oauth.Token{}, b.Nonce, record.User{}); err == nil {
		id.Profile, issued, err = a.admitLogin(ctx, &id.Caller)
	}
	if a.observeSignIn(v.c.Name, err); err == nil {
		id.Credentials, err = a.loginOf(&id.Caller, issued)
	}
	return id, err
}

func (a *Auth) loginAt(name string) (*verifier, error) {
	i := slices.IndexFunc(a.verifiers, func(v *verifier) bool { return v.c.Name == name && v.c.Login.ClientID != "" })
	if i < 0 {
		return nil, fault.New(fault.NotFound, "sign-in is not configured for issuer %.40q", name).
			WithStep(fault.StepConfigure).
			WithHint("configure the gateway's client under auth.issuers.NAME.login")
	}
	return a.verifiers[i], nil
}

// A loginRecord identifies a signed-in user. The browser stores it, sealed, and presents it to any
// node.
type loginRecord struct {
	Issuer  string   `cbor:"1,keyasint"`
	Subject string   `cbor:"2,keyasint"`
	Groups  []string `cbor:"3,keyasint,omitempty"`
	Expires int64    `cbor:"4,keyasint"` // Unix milliseconds

	Issued    record.LogTime   `cbor:"10,keyasint,omitempty"` // 0 in earlier releases
	Timeline  record.Timeline  `cbor:"11,keyasint,omitzero"`
	Identity  *record.Identity `cbor:"12,keyasint,omitempty"`
	FormerIDs []string         `cbor:"13,keyasint,omitempty"`
}

// loginOf seals the identity of c into credentials that every node can read and only a node can
// create.
func (a *Auth) loginOf(c *exchange.Caller, issued issuance) (string, error) {
	plain, err := record.Encode(loginRecord{
		Issuer: c.Principal.Issuer, Subject: c.Principal.Subject, Groups: c.Claims(), Expires: a.node.Now().Add(loginAge).UnixMilli(),
		Issued: issued.at, Timeline: issued.timeline, Identity: c.Identity, FormerIDs: c.FormerIDs,
	})
	if err != nil {
		return "", err
	}
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestCompression) // cookies are small, and group names compress well
	_, _ = w.Write(plain)
	_ = w.Close()
	sealed, err := a.keys.Seal(loginPurpose, nil, packed.Bytes())
	if err != nil {
		return "", err
	}
	return loginPrefix + base64.RawURLEncoding.EncodeToString(sealed), nil
}

// checkLogin verifies credentials created by loginOf.
func (a *Auth) checkLogin(credentials string) (grant, error) {
	bad := fault.New(fault.Unauthenticated, "you are no longer signed in").WithHint("sign in again")
	sealed, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(credentials, loginPrefix))
	if err != nil {
		return grant{}, bad
	}
	packed, err := a.keys.Open(loginPurpose, nil, sealed)
	if fault.Of(err) == fault.Unavailable {
		return grant{}, err // this node has no keys yet
	}
	if err != nil {
		return grant{}, bad
	}
	var l loginRecord
	plain, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(packed)), maxLogin))
	if err != nil || record.DecodeMessage(plain, &l) != nil {
		return grant{}, bad
	}
	if a.node.Now().UnixMilli() >= l.Expires {
		return grant{proof: proof{record.Principal{Issuer: l.Issuer, Subject: l.Subject}, callcause.TokenExpired}}, bad
	}
	if _, trusted := a.issuerNamed(l.Issuer); !trusted {
		return grant{}, bad
	}
	issued := issuance{at: cmp.Or(l.Issued, record.LogTimeAt(time.UnixMilli(l.Expires).Add(-loginAge))), session: true, browser: true, timeline: l.Timeline}
	return grant{login: true, issued: issued, caller: exchange.Caller{
		Principal: record.Principal{Issuer: l.Issuer, Subject: l.Subject}, Method: MethodJWT, ClaimedGroups: l.Groups, Expires: time.UnixMilli(l.Expires), Identity: l.Identity,
		FormerIDs: l.FormerIDs,
	}}, nil
}

// issuerNamed returns the verifier for the issuer in a user's ID, if this node trusts that issuer.
func (a *Auth) issuerNamed(issuer string) (*verifier, bool) {
	for _, v := range a.verifiers {
		if v.c.PrincipalIssuer() == issuer {
			return v, true
		}
	}
	return nil, false
}

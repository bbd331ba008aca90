package auth

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/base64"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/oauth"
	"github.com/mcpraft/mcpraft/server/exchange"
)

const (
	loginPrefix  = "mcpraft-login." // marks the credentials of a user who signed in at an issuer
	loginPurpose = "console person" // sealing purpose (docs/format/console.md)
	loginAge     = time.Hour        // login lifetime; renewal usually needs no user interaction
	loginWait    = 10 * time.Second // timeout for requests to the issuer
	maxLogin     = 64 << 10         // maximum size of a loginRecord in bytes, including groups
)

// A Login configures console sign-in with the OpenID Connect authorization code flow.
type Login struct {
	ClientID string // the console's OAuth client ID; "" disables sign-in
	Secret   string // "" for a public client
}

// A Begun holds the state of a pending login, which the caller must store until the issuer
// redirects back.
type Begun struct {
	Issuer, State, Nonce, Verifier, Redirect string

	IssuerURL   string // the expected iss parameter of the response (RFC 9207)
	NamesIssuer bool   // the issuer always sends that parameter
}

// Logins returns the names of the issuers that support console sign-in.
func (a *Auth) Logins() (names []string) {
	for _, v := range a.verifiers {
		if v.c.Login.ClientID != "" {
			names = append(names, v.c.Name)
		}
	}
	return names
}

// BeginLogin starts a login at the named issuer and returns the URL to send the user to. The issuer
// sends the user back to redirect, which must be registered with the issuer.
func (a *Auth) BeginLogin(ctx context.Context, issuer, redirect string) (address string, b Begun, err error) {
	v, server, err := a.loginAt(ctx, issuer)
	if err != nil {
		return "", Begun{}, err
	}
	b = Begun{
		Issuer: v.c.Name, State: oauth2.GenerateVerifier(), Nonce: oauth2.GenerateVerifier(), Verifier: oauth2.GenerateVerifier(), Redirect: redirect,
		IssuerURL: v.c.Issuer, NamesIssuer: server.NamesIssuer,
	}
	flow := oauth2.Config{ClientID: v.c.Login.ClientID, RedirectURL: redirect, Scopes: []string{"openid", "profile"}, Endpoint: oauth2.Endpoint{AuthURL: server.AuthorizeURL}}
	return flow.AuthCodeURL(b.State, oauth2.SetAuthURLParam("nonce", b.Nonce), oauth2.S256ChallengeOption(b.Verifier)), b, nil
}

// FinishLogin exchanges an authorization code for user credentials that Authenticate and
// AuthenticateAdmin accept on every node.
func (a *Auth) FinishLogin(ctx context.Context, b Begun, code string) (credentials string, err error) {
	ctx, cancel := context.WithTimeout(ctx, loginWait)
	defer cancel()
	v, server, err := a.loginAt(ctx, b.Issuer)
	if err != nil {
		return "", err
	}
	// Providers do not reliably publish the client's method, and a code can safely be sent twice.
	methods := []string{oauth.AuthBasic, oauth.AuthPost}
	if v.c.Login.Secret == "" {
		methods = []string{oauth.AuthNone, oauth.AuthBasic}
	}
	var tokens oauth.Token
	for _, method := range methods {
		client := oauth.Client{ID: v.c.Login.ClientID, Secret: v.c.Login.Secret, AuthMethod: method}
		if tokens, err = oauth.RequestToken(ctx, a.c.HTTP, server.TokenURL, client, oauth.CodeGrant(code, b.Verifier, b.Redirect)); err == nil {
			break
		}
	}
	if err != nil {
		return "", fault.New(fault.Unauthenticated, "issuer %s did not confirm your identity: %w", v.c.Name, err).
			WithHint("sign in again; if that fails, check client_id and client_secret_file under auth.issuers.%s.console", v.c.Name)
	}
	caller, err := v.verifyIDToken(ctx, tokens.ID, b.Nonce)
	if err != nil {
		return "", err
	}
	return a.loginOf(&caller)
}

func (a *Auth) loginAt(ctx context.Context, name string) (*verifier, *oauth.Server, error) {
	i := slices.IndexFunc(a.verifiers, func(v *verifier) bool { return v.c.Name == name && v.c.Login.ClientID != "" })
	if i < 0 {
		return nil, nil, fault.New(fault.NotFound, "sign-in is not configured for issuer %.40q", name).WithHint("configure console sign-in under auth.issuers.NAME.console")
	}
	v := a.verifiers[i]
	at := strings.TrimSuffix(v.c.Issuer, "/") + openIDPath
	server, err := oauth.FetchServer(ctx, a.c.HTTP, at)
	switch {
	case err != nil:
		return nil, nil, fault.New(fault.Unavailable, "cannot query issuer %s: %w", name, err).WithHint("sign in with an API token, or try again")
	case server.Issuer != v.c.Issuer:
		return nil, nil, fault.New(fault.Integrity, "%s describes issuer %q, not %q", at, server.Issuer, v.c.Issuer)
	}
	for _, address := range []string{server.AuthorizeURL, server.TokenURL} {
		if err := CheckURL(address); err != nil {
			return nil, nil, fault.New(fault.Integrity, "%s contains an untrusted address: %v", at, err)
		}
	}
	return v, server, nil
}

// verifyIDToken verifies that an ID token was issued for the console and for this login, and
// returns its user.
func (v *verifier) verifyIDToken(ctx context.Context, text, nonce string) (exchange.Caller, error) {
	var c claims
	if _, err := v.parser.ParseWithClaims(text, &c, v.key(ctx)); err != nil {
		return exchange.Caller{}, rejectionError(err)
	}
	audiences, err := c.list("aud")
	if said, _ := c.text("nonce"); err != nil || !slices.Contains(audiences, v.c.Login.ClientID) || said != nonce {
		return exchange.Caller{}, fault.New(fault.Unauthenticated, "the ID token from %s does not belong to this sign-in attempt", v.c.Name).WithHint("sign in again")
	}
	return v.caller(c) // required scopes apply only to access tokens
}

// A loginRecord identifies a signed-in user. The browser stores it, sealed, and presents it to any
// node.
type loginRecord struct {
	Issuer  string   `cbor:"1,keyasint"`
	Subject string   `cbor:"2,keyasint"`
	Groups  []string `cbor:"3,keyasint,omitempty"`
	Expires int64    `cbor:"4,keyasint"` // Unix milliseconds
}

// loginOf seals the identity of c into credentials that every node can read and only a node can
// create.
func (a *Auth) loginOf(c *exchange.Caller) (string, error) {
	plain, err := record.Encode(loginRecord{Issuer: c.Principal.Issuer, Subject: c.Principal.Subject, Groups: c.Groups, Expires: time.Now().Add(loginAge).UnixMilli()})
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
func (a *Auth) checkLogin(credentials string) (exchange.Caller, error) {
	bad := fault.New(fault.Unauthenticated, "you are no longer signed in").WithHint("sign in again")
	sealed, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(credentials, loginPrefix))
	if err != nil {
		return exchange.Caller{}, bad
	}
	packed, err := a.keys.Open(loginPurpose, nil, sealed)
	if fault.Of(err) == fault.Unavailable {
		return exchange.Caller{}, err // this node has no keys yet
	}
	if err != nil {
		return exchange.Caller{}, bad
	}
	var l loginRecord
	plain, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(packed)), maxLogin))
	if err != nil || record.DecodeMessage(plain, &l) != nil || time.Now().UnixMilli() >= l.Expires {
		return exchange.Caller{}, bad
	}
	if _, trusted := a.issuerNamed(l.Issuer); !trusted {
		return exchange.Caller{}, bad
	}
	return exchange.Caller{
		Principal: record.Principal{Issuer: l.Issuer, Subject: l.Subject}, Method: MethodJWT, Groups: l.Groups, Expires: time.UnixMilli(l.Expires),
	}.Identified(), nil
}

// issuerNamed returns the verifier for the given iss value, if this node trusts that issuer.
func (a *Auth) issuerNamed(issuer string) (*verifier, bool) {
	for _, v := range a.verifiers {
		if v.c.Issuer == issuer {
			return v, true
		}
	}
	return nil, false
}

package auth

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// This file authenticates the gateway's client at an identity provider, and reports its problems.

// requestToken sends a form to the provider's token endpoint.
func (v *verifier) requestToken(ctx context.Context, form url.Values) (token oauth.Token, err error) {
	isExchange := !form.Has("code") && !form.Has("refresh_token")
	err = v.asClient(ctx, form.Has("code"), func(at oauth.Endpoint) (err error) {
		if isExchange { // a rejection ends nothing, so it needs no probe
			token, err = oauth.RequestToken(ctx, at.HTTP, at.URL, at.Client, form)
		} else {
			token, err = v.idp.prober.RequestToken(ctx, at, form)
		}
		return err
	})
	if v.idp.report != nil && (err == nil || oauth.ClientRejected(err) && !isExchange) {
		v.idp.report(v.c.Name, err)
	}
	return token, err
}

// asClient calls send with the provider's token endpoint. Providers do not reliably publish a client's
// authentication method, so it tries another method if the provider rejects the client. A provider
// checks the client first, so that spends no refresh token. If repeatable is set, it also does so
// after an unclear response.
func (v *verifier) asClient(ctx context.Context, repeatable bool, send func(oauth.Endpoint) error) error {
	server, err := v.metadata(ctx)
	if err != nil {
		return err
	}
	var first error
	for _, method := range v.authMethods() {
		err = send(oauth.Endpoint{HTTP: v.idp.http, URL: server.TokenURL, Client: v.clientWith(method), Redirect: v.public + "/connections/-/callback"})
		if err == nil {
			v.idp.preferred.Store(&method)
		}
		_, responded := errors.AsType[*oauth.Error](err)
		switch {
		case !responded || oauth.ClientAccepted(err):
			return err
		case first != nil:
			return first // an unsupported method must not make a rejected client look like a rejected user
		case !oauth.ClientRejected(err) && !repeatable:
			return err
		}
		first = err
	}
	return err
}

func (v *verifier) authMethods() []string {
	methods := []string{oauth.AuthBasic, oauth.AuthPost}
	if client := v.clientWith(""); client.Asserter != nil {
		methods = client.AssertionMethods()
	} else if client.Secret == "" {
		methods = []string{oauth.AuthNone, oauth.AuthBasic}
	}
	if last := v.idp.preferred.Load(); last != nil && *last != methods[0] || last == nil && v.c.IsGitHub() {
		slices.Reverse(methods)
	}
	return methods
}

func (v *verifier) clientWith(method string) oauth.Client {
	l := &v.c.Login
	client := oauth.Client{ID: l.ClientID, Secret: l.Secret, AuthMethod: method, Issuer: v.c.Issuer}
	if l.PrivateKeyFile != "" {
		client.Asserter = oauth.KeyFile(l.PrivateKeyFile)
	} else if l.AssertionFile != "" {
		client.Asserter = oauth.TokenFile(l.AssertionFile)
	}
	return client
}

// setting returns the configuration key with which the client authenticates, for hints.
func (l *Login) setting() string {
	switch {
	case l.PrivateKeyFile != "":
		return "private_key_file"
	case l.AssertionFile != "":
		return "client_assertion_file"
	}
	return "client_secret_file"
}

// SignInClient returns the ID of the gateway's client at the issuer with the given URL, or "" if its
// users cannot sign in.
func (a *Auth) SignInClient(issuer string) string {
	v, err := a.loginIssuer(issuer)
	if err != nil {
		return ""
	}
	return v.c.Login.ClientID
}

// checkIDTokenMethod returns an error if the algorithm of an ID token is not allowed. After a
// refresh, the error signs no user out, because the configuration is at fault.
func (v *verifier) checkIDTokenMethod(text string, refreshed bool) error {
	var method string
	if t, _, _ := v.parser.ParseUnverified(text, jwt.MapClaims{}); t != nil { // the verification reports a malformed token
		method, _ = t.Header["alg"].(string)
	}
	if method == "" || slices.Contains(v.c.Methods, method) {
		return nil
	}
	hint := "an administrator can configure the issuer to sign ID tokens with RS256; auth.issuers." + v.c.Name + ".methods cannot allow this algorithm"
	if slices.Contains(Methods, method) {
		hint = "an administrator can add " + method + " to auth.issuers." + v.c.Name + ".methods"
	}
	v.log.Warn("ID token rejected", "issuer", v.c.Name, "reason", reasonAlgorithm, "found", bounded(quoted(method)), "expected", quoted(v.c.Methods...), "hint", hint)
	kind := fault.Unauthenticated
	if refreshed {
		kind = fault.Unavailable
	}
	return fault.New(kind, "cannot verify the ID token from %s: its algorithm %.20q is not one of the allowed methods (%s)", v.c.Name, method, strings.Join(v.c.Methods, ", ")).
		WithStep(fault.StepConfigure).
		WithHint("%s", hint)
}

// clientProblem returns the alarm text for an issuer's rejection of this node's client, or "" if
// rejection is nil. Each node has its own alarm, because each node reads the secret from its own file.
func (l *Login) clientProblem(issuer string, rejection error) string {
	if rejection == nil {
		return ""
	}
	problem, fix := "issuer "+issuer+" rejects the gateway's OAuth client", "correct auth.issuers."+issuer+".login."+l.setting()
	if errors.Is(rejection, oauth.ErrNoAssertion) {
		problem = "the gateway cannot authenticate to issuer " + issuer
	}
	if l.PrivateKeyFile+l.AssertionFile == "" {
		fix += ", and restart the node"
	}
	return fmt.Sprintf("%s, so users cannot sign in: %v; %s", problem, rejection, fix)
}

// A LoginWarning describes a setting of an issuer that works now, and can cause a problem later.
type LoginWarning struct {
	Text string
	Fix  string
}

// CheckLogin is like CheckLoginAt, for a gateway on loopback.
func CheckLogin(ctx context.Context, i Issuer) (warnings []LoginWarning, err error) {
	return CheckLoginAt(ctx, i, "http://127.0.0.1")
}

// CheckLoginAt tests the client of the gateway at publicURL at the identity provider i, without a user.
// It returns problems that do not prevent a sign-in as warnings.
func CheckLoginAt(ctx context.Context, i Issuer, publicURL string) (warnings []LoginWarning, err error) {
	v := &verifier{c: i.withDefaults(), public: publicURL, idp: loginClient{http: newClient()}}
	defer v.idp.http.CloseIdleConnections()
	server, err := v.metadata(ctx)
	if err != nil {
		return nil, err
	}
	switch err := v.asClient(ctx, false, func(at oauth.Endpoint) error { return v.idp.prober.Check(ctx, at) }); {
	case errors.Is(err, oauth.ErrNoAssertion):
		return nil, fault.New(fault.Unauthenticated, "issuer %s: %v", i.Name, err).
			WithStep(fault.StepConfigure).
			WithHint("correct auth.issuers.%s.login.%s", i.Name, i.Login.setting())
	case oauth.Inconclusive(err):
		return nil, fault.New(fault.Unauthenticated, "cannot tell whether issuer %s accepts the client %s: %v", i.Name, i.Login.ClientID, oauth.Reason(err)).
			WithStep(fault.StepConfigure).
			WithHint("sign in to find out; if that fails, check client_id and %s under auth.issuers.%s.login", i.Login.setting(), i.Name).
			WithDetail(oauth.DetailInconclusive, "true")
	case oauth.ClientRejected(err):
		return nil, fault.New(fault.Unauthenticated, "issuer %s rejects the client %s: %v", i.Name, i.Login.ClientID, err).
			WithStep(fault.StepConfigure).
			WithHint("check client_id and %s under auth.issuers.%s.login, and the client's redirect URIs", i.Login.setting(), i.Name)
	case !oauth.ClientAccepted(err):
		return nil, fault.New(fault.Unavailable, "cannot reach the token endpoint of issuer %s: %v", i.Name, oauth.Reason(err))
	}
	if oauth.IsEntra(i.Issuer) && v.c.Subject == "sub" {
		warnings = append(warnings, LoginWarning{
			Text: "Entra ID gives a user another sub in each application",
			Fix:  "set claims.subject to oid",
		})
	}
	if v.subjectIsEmail() {
		warnings = append(warnings, LoginWarning{
			Text: "claims.subject is an email address, which can pass to another person",
			Fix:  "use sub, and rules such as email:" + i.Name + "#ADDRESS",
		})
	}
	if !i.IsGitHub() && !oauth.SignInProvider(server, i.LoginScopes).RequestsRefreshToken() {
		warnings = append(warnings, LoginWarning{
			Text: "it does not list the scope offline_access, and without refresh tokens users must sign in every 12 hours",
			Fix:  "if it supports that scope, set login.scopes: [offline_access] under auth.issuers." + i.Name,
		})
	}
	return warnings, nil
}

package portal

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/signin"
)

const (
	sessionPurpose = "connections session"
	sessionCookie  = "mcpraft-connections"
	sessionAge     = time.Hour
)

// A session is the content of the session cookie. Its credentials are checked on every request, so a
// revoked token or a block takes effect immediately.
type session struct {
	Credentials string
	CSRF        string
	Start       string `json:",omitempty"` // see auth.Auth.SessionStart
}

// signedIn authenticates the browser. If it returns false without an error, the user has to sign in.
func (v *visit) signedIn() (bool, error) {
	err := v.cookies.Get(v.r, sessionPurpose, sessionCookie, &v.session)
	if err == nil {
		err = v.authenticate(v.session.Credentials, v.session.Start)
	}
	if errors.Is(err, signin.ErrNoCookie) || fault.Of(err) == fault.Unauthenticated {
		return false, nil
	}
	return err == nil, err
}

func (v *visit) authenticate(credentials, start string) error {
	caller, err := v.identify(credentials, start)
	if fault.Of(err) == fault.Forbidden && caller.Principal.Subject != "" {
		v.blocked = &caller
	}
	if err != nil {
		return err
	}
	v.caller = caller
	v.gateway.CountToken(caller.Token)
	return nil
}

// identify returns the user of a session. With an error, the result only names a user who is denied.
func (v *visit) identify(credentials, start string) (exchange.Caller, error) {
	caller, err := v.auth.Authenticate(v.r.Context(), "", credentials, "/mcp")
	if err != nil {
		return caller, err
	}
	if err := v.auth.CheckSession(v.r.Context(), &caller, start); err != nil {
		return caller, err
	}
	if caller.Delegated {
		return caller, fault.New(fault.Unauthenticated, "someone else created this API token for its user, so it cannot reach the user's accounts").
			WithHint("sign in as yourself")
	}
	if caller.SignedIn { // a client must not replace the user's accounts or revoke other clients
		return caller, fault.New(fault.Unauthenticated, "this token was issued to a client, so it cannot manage the user's accounts").
			WithHint("sign in with your identity provider")
	}
	return caller, nil
}

// checkForm rejects a form that did not come from a page of this session.
func (v *visit) checkForm() error {
	if subtle.ConstantTimeCompare([]byte(v.r.PostFormValue("csrf")), []byte(v.session.CSRF)) == 0 {
		return fault.New(fault.Forbidden, "this form belongs to an earlier sign-in, or is too large").WithHint("go back, reload the page and try again")
	}
	return nil
}

func (v *visit) flow() signin.Flow { return signin.Flow{Cookies: v.cookies, Issuers: v.auth} }

// routeSignIn serves the paths below /connections/-/.
func (v *visit) routeSignIn(action string) error {
	next := v.r.FormValue("server") // an alias or a page of the portal, never a URL
	if record.ValidAlias(next) != nil && !portalPath.MatchString(next) {
		next = ""
	}
	switch v.r.Method + " " + action {
	case "GET signin":
		if issuer := v.r.FormValue("issuer"); issuer != "" {
			return v.signInAt(issuer, next)
		}
		return v.showSignIn(next, nil)
	case "POST signin":
		return v.startSession(strings.TrimSpace(v.r.PostFormValue("token")), next)
	case "GET admin-api":
		return v.serveAdminCheck()
	case "POST continue":
		return v.resume()
	case "POST end":
		return v.endSignIn()
	case "GET callback":
		var a signin.Attempt[identityAttempt]
		if v.c.SignIns != nil && v.cookies.TakeAttempt(v.w, v.r, identityPurpose, &a) == nil {
			return v.finishIdentity(a)
		}
		result, err := v.flow().Finish(v.w, v.r, v.request)
		if err != nil {
			return v.showSignIn(result.Next, err)
		}
		if result.Retry != "" {
			return v.redirect(result.Retry)
		}
		return v.startSession(result.Credentials, result.Next)
	case "POST signout":
		return v.signOut()
	}
	return errNoPage
}

// signOut deletes the cookies of the session, and ends the session on every node.
func (v *visit) signOut() error {
	v.cookies.Delete(v.w, v.r, sessionCookie)
	v.cookies.Delete(v.w, v.r, pendingCookie)
	err := v.cookies.Get(v.r, sessionPurpose, sessionCookie, &v.session)
	if err == nil {
		err = v.auth.EndSession(v.r.Context(), v.session.Credentials, v.session.Start)
	}
	if err != nil && !errors.Is(err, signin.ErrNoCookie) {
		return v.showSignIn("", err)
	}
	return v.redirect(v.base + "/-/signin")
}

// requireSignIn sends the browser to the only identity provider, or else to the sign-in page. An
// approver always gets the page, because the approver might have only a token.
func (v *visit) requireSignIn(next string) error {
	if issuers := v.auth.Logins(); len(issuers) == 1 && approvalAt(next) == "" {
		return v.signInAt(issuers[0], next)
	}
	return v.showSignIn(next, nil)
}

func (v *visit) signInAt(issuer, next string) error {
	address, err := v.flow().Begin(v.w, v.r, issuer, v.c.PublicURL+root+"/-/callback", next)
	if err != nil {
		return v.showSignIn(next, err)
	}
	return v.redirect(address)
}

func (v *visit) startSession(credentials, next string) error {
	start, err := v.auth.SessionStart(v.r.Context())
	if err == nil {
		err = v.authenticate(credentials, start)
	}
	const hint = "enter the API token that your MCP client uses"
	switch fault.ReasonOf(err) {
	case fault.ReasonUnknownToken:
		err = fault.New(fault.Unauthenticated, "the API token does not belong to this cluster").WithHint(hint)
	case fault.ReasonNoCredentials:
		err = fault.As(err).Clone().WithHint(hint)
	}
	if err == nil {
		err = v.cookies.Set(v.w, v.r, sessionPurpose, sessionCookie, session{credentials, rand.Text(), start}, sessionAge)
	}
	if err != nil {
		v.caller.Principal = record.Principal{}
		if address := v.consoleLink(credentials, next); address != "" {
			return v.render(http.StatusOK, page{Title: "Continue in the console", Approval: approvalAt(next), Console: address})
		}
		return v.showSignIn(next, err)
	}
	return v.redirect(v.pageOf(next))
}

// showSignIn shows the ways to sign in, and why the last attempt failed.
func (v *visit) showSignIn(next string, failure error) error {
	p := page{Title: "Sign in", SignIn: true, Next: next, Approval: approvalAt(next)}
	if record.ValidAlias(next) == nil {
		p.Server = next
	}
	for _, name := range v.auth.Logins() {
		p.Issuers = append(p.Issuers, link{name, v.base + "/-/signin?" + url.Values{"issuer": {name}, "server": {next}}.Encode()})
	}
	if failure == nil {
		return v.render(http.StatusOK, p)
	}
	return v.renderError(p, failure)
}

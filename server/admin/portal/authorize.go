package portal

import (
	"cmp"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
	"github.com/mcpraft/mcpraft/server/identity/signin"
	"github.com/mcpraft/mcpraft/server/observability/audit"
)

// A client's sign-in has three steps in the browser: consent, the identity provider, and an offer to
// connect accounts. Each step sets the sealed cookie that the next step requires, so a code goes only
// to the browser that gave the consent.

const (
	consentPurpose, consentCookie = "consent form", "mcpraft-consent"
	pendingPurpose, pendingCookie = "pending sign-in", "mcpraft-pending"

	identityPurpose = "client sign-in attempt"
	stepAge         = 30 * time.Minute // of the consent form, and of the offer
)

// A consent is the data of the consent page.
type consent struct {
	Client    string // as the client describes itself
	Publisher string // the host of its metadata document, or ""
	Returns   string // the host or application that receives the code
	Loopback  bool
	CLI       bool
	AdminAPI  string // the address that the CLI claims to use
	Server    string // the only server that the client can use, or ""
	Resource  string
	Scopes    []string
	Issuers   []string
	CSRF      string
}

// authorize serves the authorization endpoint. It shows the consent page every time, because the
// identity provider skips its own consent for the gateway's client, whichever MCP client is asking.
func (v *visit) authorize() error {
	server := v.c.SignIns
	r, err := server.ParseRequest(v.r.Context(), v.r.URL.RawQuery)
	if e, ok := errors.AsType[*authserver.Error](err); ok && r != nil {
		return v.redirect(server.ErrorURL(r, e))
	} else if ok {
		return v.renderError(page{Title: "This client cannot sign in", Final: true}, fault.New(e.Kind(), "%s", e.Description))
	}
	if err != nil {
		return err
	}
	if r.IsCLI() {
		if err := v.checkAdminAPI(); err != nil {
			return v.renderError(page{Title: "This client cannot sign in", Final: true}, err)
		}
	}
	var csrf string
	if err := v.cookies.Get(v.r, consentPurpose, consentCookie, &csrf); err != nil && !errors.Is(err, signin.ErrNoCookie) {
		return err
	}
	switch {
	case v.r.Method == http.MethodGet:
		return v.askConsent(r, cmp.Or(csrf, rand.Text()))
	case csrf == "" || subtle.ConstantTimeCompare([]byte(v.r.PostFormValue("csrf")), []byte(csrf)) == 0:
		return fault.New(fault.Forbidden, "this form has expired, or belongs to another browser").WithHint("allow cookies for this site, and start the sign-in again in your MCP client")
	case v.r.PostFormValue("issuer") == "":
		return v.redirect(server.DenialURL(r))
	}
	return v.beginIdentity(v.r.PostFormValue("issuer"), identityAttempt{Request: r})
}

func (v *visit) askConsent(r *authserver.Request, csrf string) error {
	if err := v.cookies.Set(v.w, v.r, consentPurpose, consentCookie, csrf, stepAge); err != nil {
		return err
	}
	c := &consent{
		Client: clientName(r.ClientName), Returns: hostOf(r.RedirectURI), Loopback: r.IsLoopback(), CLI: r.IsCLI(),
		Server: serverAt(r.Endpoint), Resource: v.c.PublicURL + r.Endpoint, Scopes: r.Scopes, Issuers: v.c.SignIns.Issuers(), CSRF: csrf,
	}
	if strings.HasPrefix(r.Client, "https://") {
		c.Publisher = hostOf(r.Client)
	}
	if c.CLI {
		c.AdminAPI = hostOf(v.r.URL.Query().Get("admin_api"))
	}
	return v.render(http.StatusOK, page{Title: "Allow access?", Consent: c})
}

func clientName(name string) string { return cmp.Or(name, "An unnamed client") }

// hostOf returns the part of a URL that identifies its recipient.
func hostOf(address string) string {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Scheme == "":
		return ""
	case u.Scheme == "https" || u.Scheme == "http":
		return u.Host
	}
	return u.Scheme + "://" + u.Host
}

// serverAt returns the name of the server in an endpoint's path, or "" for all servers.
func serverAt(endpoint string) string {
	if name, ok := strings.CutPrefix(endpoint, "/servers/"); ok {
		return strings.TrimSuffix(name, "/mcp")
	}
	return ""
}

// An identityAttempt is a sign-in at the identity provider whose tokens the gateway stores.
type identityAttempt struct {
	Request *authserver.Request `json:",omitempty"` // the request that the user approved, if any
	Server  string              `json:",omitempty"` // otherwise, the upstream whose page the user came from
}

func (v *visit) beginIdentity(issuer string, a identityAttempt) error {
	address, begun, err := v.auth.BeginSignIn(v.r.Context(), issuer, v.c.PublicURL+root+"/-/callback")
	if err != nil {
		return err
	}
	return v.toIssuer(address, begun, a)
}

func (v *visit) toIssuer(address string, begun auth.Begun, a identityAttempt) error {
	if err := v.cookies.SaveAttempt(v.w, v.r, identityPurpose, begun.State, signin.Attempt[identityAttempt]{Begun: begun, Next: a}); err != nil {
		return err
	}
	return v.redirect(address)
}

// finishIdentity handles the identity provider's redirect for an attempt from beginIdentity.
func (v *visit) finishIdentity(a signin.Attempt[identityAttempt]) error {
	ctx, r := v.r.Context(), a.Next.Request
	if v.retry = a.Next.Server; r != nil {
		v.cancel = v.c.SignIns.DenialURL(r)
	}
	var id auth.Identity
	code, err := v.auth.CodeOf(v.r.URL.Query(), a.Begun)
	if err == nil {
		id, err = v.auth.FinishSignIn(ctx, a.Begun, code)
	}
	if err == nil {
		err = v.checkBlocks(id.Caller, r)
	}
	if err != nil {
		v.auth.DiscardTokens(ctx, a.Issuer, id)
		address, begun, err := v.auth.RetrySignIn(ctx, a.Begun, err)
		if err != nil {
			return err
		}
		return v.toIssuer(address, begun, a.Next)
	}
	v.caller = id.Caller
	if err := v.accounts.SaveIdentity(ctx, id.Caller.Principal, id.Profile, id.Tokens, v.propose("signins.authenticate")); err != nil {
		return err
	}
	start, err := v.auth.SessionStart(ctx)
	if err != nil {
		return err
	}
	noSession := v.cookies.Set(v.w, v.r, sessionPurpose, sessionCookie, session{id.Credentials, rand.Text(), start}, sessionAge)
	if r == nil {
		if noSession != nil {
			return noSession
		}
		return v.showChanged(a.Next.Server)
	}
	// The offer is optional, so the sign-in continues if it cannot be made.
	servers, err := v.servers("", r)
	unconnected := slices.ContainsFunc(servers, func(s server) bool { return !s.Connected })
	if err == nil && noSession == nil && !r.IsCLI() && (unconnected || v.lacksRole()) &&
		v.cookies.Set(v.w, v.r, pendingPurpose, pendingCookie, pending{r, id.Caller.Principal}, stepAge) == nil {
		return v.redirect(v.base)
	}
	return v.approve(r)
}

// checkBlocks denies and audits the sign-in of a blocked user or client. r can be nil.
func (v *visit) checkBlocks(user exchange.Caller, r *authserver.Request) error {
	if r != nil {
		user.ClientID = r.Former
		if former := user.Identified(); r.Former == "" || v.access.Now().Blocked(&former) == nil {
			user.ClientID = r.Client
		}
	}
	if user = user.Identified(); v.access.Now().Blocked(&user) == nil {
		return nil
	}
	err := v.access.Now().Lockout(&user).Err(&user)
	if err == nil {
		err = fault.New(fault.Forbidden, "you or this client are blocked at this gateway").WithHint("ask an administrator")
	}
	v.gateway.Denied(&audit.Operation{
		Caller: &user, Name: "signins.authenticate", On: record.Pattern{What: record.PatternCluster},
		Address: v.request.Remote, Agent: v.request.Agent, RequestID: v.request.ID, Began: time.Now(), Err: err,
	})
	return err
}

// A pending is an approved request of a signed-in user, who is connecting accounts first.
type pending struct {
	Request *authserver.Request
	User    record.Principal
}

// pendingRequest returns the request that waits for the signed-in user to continue, or nil.
func (v *visit) pendingRequest() *authserver.Request {
	var p pending
	if v.c.SignIns == nil || v.cookies.Get(v.r, pendingPurpose, pendingCookie, &p) != nil || p.User != v.caller.Principal {
		return nil
	}
	return p.Request
}

// resume handles the button that returns to the client.
func (v *visit) resume() error {
	ok, err := v.signedIn()
	if err != nil {
		return err
	}
	r := v.pendingRequest()
	if !ok || r == nil || v.checkForm() != nil {
		return fault.New(fault.Invalid, "this sign-in has expired, or has already finished").WithHint("if your MCP client is still waiting, start the sign-in there again")
	}
	v.cookies.Delete(v.w, v.r, pendingCookie)
	return v.approve(r)
}

func (v *visit) approve(r *authserver.Request) error {
	address, err := v.c.SignIns.Approve(v.r.Context(), r, v.caller.Principal)
	if err != nil {
		return err
	}
	return v.redirect(address)
}

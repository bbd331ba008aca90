package portal

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"html/template"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
	"github.com/mcpraft/mcpraft/server/identity/users"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

var (
	//go:embed *.html
	templates embed.FS
	//go:embed style.css
	style string
	//go:embed logo.svg
	logo []byte

	pageTemplate = template.Must(template.New("page.html").Funcs(template.FuncMap{"count": count, "nameParts": nameParts, "sentence": sentence}).ParseFS(templates, "*.html"))
	styleHash    = sha256.Sum256([]byte(style))
	logoURL      = "data:image/svg+xml;base64," + base64.StdEncoding.EncodeToString(logo)
)

// setSecurityHeaders forbids scripts and frames. There is no form-action, because Chrome applies it
// to the redirects that follow a form.
func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; img-src data:; base-uri 'none'; frame-ancestors 'none'; style-src 'sha256-"+base64.StdEncoding.EncodeToString(styleHash[:])+"'")
	h.Set("Referrer-Policy", "same-origin") // a callback's URL has a code
	h.Set("X-Frame-Options", "DENY")
}

// A page is the data of page.html.
type page struct {
	Style       template.CSS
	Logo        template.URL
	Base, Title string
	User, CSRF  string
	UserID      string
	Error, Hint string
	Cancel      template.URL // with an error: returns to the MCP client
	Final       bool         // with an error: there is nowhere to go

	Consent *consent
	Portal  *portal

	SignIn  bool
	Issuers []link
	Next    string // the page that follows the sign-in

	Approval string // the ID of the approval that the user is signing in for, or ""
	Console  string // its URL in the console, if the user has to continue there

	List    bool
	Server  string // the alias that the link names, or ""
	Servers []server
	Clients []signedInClient
	Pending string // the name of the client that waits for the user to continue, or ""
	NoRole  bool   // with Pending: the client will have no tools
}

type link struct{ Name, URL string }

// A server is one row of the list.
type server struct {
	Name, Initial, Detail string
	Exact                 string // the time that Detail refers to, or ""
	TakesKey, Exchanges   bool
	Basic                 bool // the key is USER:PASSWORD
	Connected, NeedsLogin bool
	Lost                  bool // the user has no role for the server, and can only remove the account
	disabled              bool
}

// list shows the user's account at an upstream. Without an alias, it shows the portal, or the accounts
// for a client that is signing in.
func (v *visit) list(alias string) error {
	if ok, err := v.signedIn(); err != nil {
		return err
	} else if !ok {
		return v.requireSignIn(alias)
	}
	p := page{Title: "Your connections", List: true, Server: alias}
	r := v.pendingRequest()
	switch {
	case r != nil:
		p.Title, p.Pending = "Connect your accounts", clientName(r.ClientName)
	case alias == "" && v.c.Node != nil:
		return v.showTab(serversTab, "")
	}
	var err error
	if p.Servers, err = v.servers(alias, r); err == nil && alias != "" && len(p.Servers) == 0 {
		err = errNoServer(alias)
	}
	if r != nil && len(p.Servers) == 0 && v.lacksRole() {
		p.Title, p.List, p.NoRole = "You are signed in", false, true
	}
	if err != nil {
		return err
	}
	return v.render(http.StatusOK, p)
}

// servers returns the upstreams that the user can connect to: the one with the given alias, or those
// that the client of r would reach, or all. Without r, it includes every account that the user has stored.
func (v *visit) servers(alias string, r *authserver.Request) (rows []server, err error) {
	err = v.read(func(view *fsm.View) error {
		wanted := func(name string) bool { return alias == "" || name == alias }
		if r != nil && alias == "" && serverAt(r.Endpoint) != "" {
			virtual, _ := view.Virtual(0, serverAt(r.Endpoint)) // an upstream has no items
			wanted = func(name string) bool { return name == serverAt(r.Endpoint) || dispatch.Includes(&virtual, name) }
		}
		for u, err := range view.Upstreams(0, "") {
			if err != nil {
				return err
			}
			if u.Credential == "" || !wanted(u.Alias) {
				continue
			}
			t, err := v.targetIn(view, u.Alias, false)
			lost := t == nil && err == nil && r == nil
			if lost {
				t, err = v.targetIn(view, u.Alias, true)
			}
			if t == nil {
				if err != nil {
					return err
				}
				continue
			}
			c, err := t.Connection(view)
			if err != nil {
				return err
			}
			row := serverOf(t, c, view.Meta().ClockOffsets)
			if t.Credential.UsesIDJAG() {
				row.manage(v.accounts.SignedIn(t, &c))
			}
			if lost {
				row = server{Name: row.Name, Initial: row.Initial, Lost: true, Detail: "You can no longer use this server, but the gateway still stores your account"}
			}
			rows = append(rows, row)
		}
		return nil
	})
	return rows, err
}

func serverOf(t *useraccount.Target, stored record.Connection, offsets record.ClockOffsets) server {
	c := &stored
	c.Created = offsets.Date(c.Created)
	c.Used = offsets.Date(c.Used)
	c.Refresh.At = offsets.Date(c.Refresh.At)
	name := t.Upstream.Alias
	s := server{Name: name, Initial: strings.ToUpper(name[:1]), TakesKey: t.Credential.Kind == record.CredentialKey, Basic: t.Credential.Basic}
	s.Exchanges, s.disabled = t.Credential.Kind == record.CredentialExchange, t.Upstream.Disabled
	switch days := int(time.Since(c.Used.Time()) / (24 * time.Hour)); {
	case s.Exchanges:
		s.Connected, s.Detail = c.Login != 0 && !useraccount.Unusable(c), "Uses your sign-in"
	case c.Login == 0:
		if provider, err := url.Parse(t.Credential.Login.AuthorizeURL); err == nil && !s.TakesKey {
			s.Detail = "Opens " + provider.Host
		}
	case useraccount.Unusable(c):
		s.NeedsLogin, s.Detail = true, "The authorization expired or was revoked"
	case useraccount.IsRejected(c):
		s.NeedsLogin, s.Detail = true, "The server rejected your account or key "+ago(c.Refresh.At.Time())
	case len(c.WantedScopes) > 0:
		s.NeedsLogin, s.Detail = true, "The server needs more permissions: "+strings.Join(c.WantedScopes, ", ")
	case c.Used == c.Created && days < 2:
		s.Connected, s.Detail, s.Exact = true, "Added "+ago(c.Created.Time()), exact(c.Created.Time())
	case days < 2: // the record is updated once a day
		s.Connected, s.Detail = true, "Used recently"
	default:
		s.Connected, s.Detail, s.Exact = true, "Last used "+ago(c.Used.Time()), exact(c.Used.Time())
	}
	return s
}

// manage describes an account that the identity provider grants.
func (s *server) manage(signedIn bool) {
	s.Connected, s.NeedsLogin, s.Detail = signedIn, !signedIn, "Managed by your organization, whose identity provider decides your access"
}

func (v *visit) render(status int, p page) error {
	p.Style, p.Logo, p.Base = template.CSS(style), template.URL(logoURL), v.base //nolint:gosec // constants
	if user := v.caller.Principal; user != (record.Principal{}) {
		p.User, p.UserID, p.CSRF = v.userName(), v.userID(user), v.session.CSRF
	}
	var html bytes.Buffer
	if err := pageTemplate.Execute(&html, p); err != nil {
		return err
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(status)
	_, _ = v.w.Write(html.Bytes()) // fails only if the client is gone
	return nil
}

//nolint:gosec // the URL is on the allowlist of redirect URIs
func (v *visit) fail(err error) {
	if err := v.renderError(page{Title: "Something went wrong", Server: v.retry, Cancel: template.URL(v.cancel)}, err); err != nil {
		http.Error(v.w, "internal error", http.StatusInternalServerError)
	}
}

// renderError shows p with an error. The status is never 401, which would need a challenge.
func (v *visit) renderError(p page, err error) error {
	e := fault.As(err)
	p.Error, p.Hint = sentence(e.Message), sentence(e.Hint)
	step := fault.StepOf(e)
	forOperator := step == fault.StepConfigure || step == fault.StepConfigureIssuer
	if forOperator {
		p.Hint = "Try again. If that fails, give an administrator the request ID " + v.request.ID + ", which is in the gateway's log."
	}
	if e.Kind.Status() >= 500 || forOperator {
		v.c.Logger.Warn("cannot serve the connections page", "request_id", v.request.ID, "error", err, "hint", e.Hint)
	}
	if e.Kind == fault.Unauthenticated {
		return v.render(http.StatusForbidden, p)
	}
	return v.render(e.Kind.Status(), p)
}

// userName returns the name of the signed-in user, or else the user's ID.
func (v *visit) userName() string {
	p := v.caller.Principal
	issuer, u := cmp.Or(v.c.IssuerNames[p.Issuer], p.Issuer), record.User{Principal: p}
	if claimed := v.caller.Identity; claimed != nil {
		if view, _, err := v.replica.Read(v.r.Context(), raftnode.ReadOptions{Mode: raftnode.Any}); err == nil {
			u, _ = view.UserOrNew(0, p) // the claims are sufficient
			view.Close()
		}
		u.Identity = u.IdentityWith(*claimed)
	}
	return cmp.Or(users.Label(&u, map[string]string{issuer: p.Issuer}), v.userID(p))
}

// userID returns the ID of a user as commands accept it.
func (v *visit) userID(p record.Principal) string {
	return cmp.Or(v.c.IssuerNames[p.Issuer], p.Issuer) + "#" + p.Subject
}

// Package portal serves the pages on the MCP port. In the portal, at /connections, users find and
// install servers, connect their accounts, review their calls, download their files and decide approvals. At
// /authorize, they sign MCP clients in. Create the pages with [New], and pass requests to [Pages.Serve].
//
// The pages have no scripts. All state of a sign-in or login is in sealed cookies, so each step can
// reach another node. A link to a page contains no identity: a connection always belongs to the user
// who is signed in to the browser.
package portal

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/weburl"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/identity/auth"
	"github.com/mcpraft/mcpraft/server/identity/authserver"
	"github.com/mcpraft/mcpraft/server/identity/signin"
	"github.com/mcpraft/mcpraft/server/observability/audit"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/listings"
	"github.com/mcpraft/mcpraft/server/upstreams/useraccount"
)

const (
	root           = "/connections"
	requestTimeout = 25 * time.Second
	maxForm        = 64 << 10 // bytes

	attemptPurpose = "connection attempt"
)

// Config holds the options of Pages.
type Config struct {
	Node        Node               // nil in a simulation, which has only the pages for accounts and sign-ins
	SignIns     *authserver.Server // nil if the gateway is not an authorization server
	PublicURL   string
	IssuerNames map[string]string // by issuer URL
	Logger      *slog.Logger
}

// A Gateway is the data plane that the pages belong to.
type Gateway interface {
	// Ready returns an error until the node has the cluster's access rules.
	Ready() error
	// CountToken records the use of an API token.
	CountToken(name string)
	// Denied audits a denied sign-in.
	Denied(*audit.Operation)
}

// Pages serves the pages of one node.
type Pages struct {
	c        Config
	replica  Replica
	gateway  Gateway
	auth     *auth.Auth
	access   *access.Access
	accounts *useraccount.Manager
	catalog  *catalog.Catalog
	listings *listings.Index
	base     string // root, behind the prefix of the public URL
	origins  *http.CrossOriginProtection
	cookies  signin.Cookies

	transfers transferLimit
}

// A Replica is the state of a node, with the time by which its records expire.
type Replica interface {
	raftnode.Replica
	Now() time.Time
}

// New returns the Pages of a node.
func New(replica Replica, gateway Gateway, a *auth.Auth, rules *access.Access, accounts *useraccount.Manager, lists *catalog.Catalog, index *listings.Index, c Config) *Pages {
	p := &Pages{
		c: c, replica: replica, gateway: gateway, auth: a, access: rules, accounts: accounts, catalog: lists, listings: index,
		base: weburl.Prefix(c.PublicURL) + root, origins: http.NewCrossOriginProtection(),
	}
	secure := strings.HasPrefix(c.PublicURL, "https:")
	p.cookies = signin.Cookies{Keys: a.Keys(), Secure: func(r *http.Request) bool { return secure || r.TLS != nil }}
	return p
}

// A visit is one request to the pages.
type visit struct {
	*Pages
	w       http.ResponseWriter
	r       *http.Request
	request *exchange.Request
	untimed context.Context // of the request, without requestTimeout

	session session
	caller  exchange.Caller  // zero until signedIn succeeds
	blocked *exchange.Caller // set instead of caller if the user is known, but denied
	retry   string           // the page that an error links to, relative to root, or ""
	cancel  string           // the URL with which an error page returns to the MCP client, or ""
	synced  bool             // see read
}

// Serve serves a request. path is its path without the prefix of the public URL, and q has its ID and
// client address.
func (p *Pages) Serve(w http.ResponseWriter, r *http.Request, path string, q *exchange.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	v := &visit{Pages: p, w: w, r: r.WithContext(ctx), request: q, untimed: r.Context()}
	setSecurityHeaders(w.Header())
	if err := v.route(strings.TrimSuffix(path, "/")); err != nil {
		v.fail(err)
	}
}

func (v *visit) route(path string) error {
	if err := v.origins.Check(v.r); err != nil {
		return fault.New(fault.Forbidden, "this request came from another site").WithHint("open %s and try again", v.c.PublicURL+root)
	}
	get, post := v.r.Method == http.MethodGet, v.r.Method == http.MethodPost
	if post { // FormValue would ignore the error, and return empty values
		if _, ok := errors.AsType[*http.MaxBytesError](errors.Join(v.r.ParseForm(), v.r.ParseMultipartForm(maxForm))); ok {
			return fault.New(fault.TooLarge, "the form exceeds the limit of %d KiB", maxForm>>10).WithHint("go back, and check the text that you pasted")
		}
	}
	if path == "" || path == "/portal" {
		return v.redirect(v.base)
	}
	relative := strings.Trim(strings.TrimPrefix(path, root), "/")
	alias, action, _ := strings.Cut(relative, "/")
	if alias != "" && alias != "-" && record.ValidAlias(alias) != nil {
		return errNoPage
	}
	switch {
	case path == "/authorize" && (get || post) && v.c.SignIns != nil:
		return v.authorize()
	case portalPath.MatchString(relative):
		return v.servePortal(relative)
	case get && strings.HasPrefix(relative, downloadPrefix):
		return v.serveDownload(strings.TrimPrefix(relative, downloadPrefix))
	case alias == "-":
		return v.routeSignIn(action)
	case get && action == "":
		return v.list(alias)
	case post && action == "" && alias != "":
		return v.change(alias)
	case get && action == "callback":
		return v.callback(alias)
	case get && action == "client.json":
		document, err := v.accounts.ClientDocument(alias)
		v.w.Header().Set("Content-Type", "application/json")
		_, _ = v.w.Write(document) // fails only if the client is gone
		return err
	}
	return errNoPage
}

var errNoPage = fault.New(fault.NotFound, "this page does not exist")

func (v *visit) redirect(address string) error {
	v.w.Header().Set("Location", address)
	v.w.WriteHeader(http.StatusSeeOther)
	return nil
}

// pageOf returns the path of a page: an alias, a match of portalPath, or "" for the start page.
func (v *visit) pageOf(page string) string { return strings.TrimSuffix(v.base+"/"+page, "/") }

// read calls f with a view that includes every write that finished before the visit's first read.
// Without a leader, the view can be older, so that the pages still load.
func (v *visit) read(f func(*fsm.View) error) error {
	if !v.synced {
		if err := v.sync(); err != nil {
			return err
		}
		v.synced = true
	}
	view, _, err := v.replica.Read(v.r.Context(), raftnode.ReadOptions{Mode: raftnode.Any})
	if err != nil {
		return err
	}
	defer view.Close()
	return f(view)
}

// sync brings the replica and the access rules up to date, if a leader responds in time.
func (v *visit) sync() error {
	if err := v.gateway.Ready(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(v.r.Context(), 3*time.Second)
	defer cancel()
	if view, _, err := v.replica.Read(ctx, raftnode.ReadOptions{Mode: raftnode.Linearizable}); err == nil {
		view.Close()
	}
	_, err := v.access.Current(v.r.Context())
	return err
}

// targetIn returns the user's target at an upstream, or nil if the user cannot connect to it. With owned, it
// also returns the target of an account that the user has connected earlier.
func (v *visit) targetIn(view *fsm.View, alias string, owned bool) (*useraccount.Target, error) {
	t, err := useraccount.TargetOf(view, alias, v.caller.Principal)
	if k := fault.Of(err); k == fault.NotFound || k == fault.Unsupported || err == nil && !t.Credential.Login.Personal {
		return nil, nil //nolint:nilnil // not for this user
	}
	if err != nil {
		return nil, err
	}
	if t.Credential.Kind == record.CredentialExchange && !v.auth.SignsIn(t.User.Issuer) {
		return nil, nil //nolint:nilnil // the user has no token to exchange
	}
	allowed, err := dispatch.CanUse(v.access.Now(), view, &v.caller, alias)
	if !allowed && owned && err == nil {
		allowed, err = t.IsOwned(view)
	}
	if !allowed {
		return nil, err
	}
	return t, nil
}

func (v *visit) target(alias string, owned bool) (t *useraccount.Target, err error) {
	err = v.read(func(view *fsm.View) (err error) {
		t, err = v.targetIn(view, alias, owned)
		return err
	})
	if t == nil {
		return nil, cmp.Or(err, errNoServer(alias))
	}
	v.retry = alias
	return t, nil
}

// errNoServer is also returned for a server that exists, so that the page reveals nothing.
func errNoServer(alias string) error {
	return fault.New(fault.NotFound, "you cannot connect an account to %s", alias).
		WithHint("the server does not exist, does not use personal accounts, or is not available to you. Check that you are signed in as the user of your MCP client")
}

func (v *visit) propose(action string) useraccount.Proposer {
	return func(ctx context.Context, c fsm.Command) error {
		origin := record.Origin{Address: v.request.Remote, Agent: v.request.Agent, Action: action}
		_, err := v.replica.Propose(ctx, raftnode.Request{Actor: v.caller.Principal, RequestID: v.request.ID, Origin: origin, Command: c})
		return err
	}
}

// change handles the form of an upstream.
func (v *visit) change(alias string) error {
	if ok, err := v.signedIn(); err != nil {
		return err
	} else if !ok {
		return v.redirect(v.pageOf(alias))
	}
	if err := v.checkForm(); err != nil {
		return err
	}
	action := v.r.PostFormValue("action")
	t, err := v.target(alias, action == "disconnect")
	if err != nil {
		return err
	}
	if t.Credential.Kind == record.CredentialExchange {
		return v.beginIdentity(v.c.IssuerNames[t.User.Issuer], identityAttempt{Server: alias})
	}
	ctx := v.r.Context()
	switch action {
	case "disconnect":
		_, err = v.accounts.Logout(ctx, t, v.propose("connections.logout"))
		if _, gone := v.target(alias, false); err == nil && gone != nil { // the user has no role for it
			return v.redirect(v.pageOf("-/connect"))
		}
	case "key":
		err = v.accounts.SaveKey(ctx, t, v.r.PostFormValue("key"), v.propose("connections.connect"))
	default:
		return v.begin(t, false)
	}
	if err != nil {
		return err
	}
	return v.showChanged(alias)
}

// showChanged redirects to the page of an upstream, or back to the list during a client's sign-in.
func (v *visit) showChanged(alias string) error {
	if v.pendingRequest() != nil {
		alias = ""
	}
	return v.redirect(v.pageOf(alias))
}

// begin starts a login. An optional login only improves a connection, so its failure is not shown.
func (v *visit) begin(t *useraccount.Target, optional bool) error {
	address, attempt, err := v.accounts.Begin(v.r.Context(), t, useraccount.Destination{})
	if err == nil {
		attempt.Optional = optional
		err = v.cookies.SaveAttempt(v.w, v.r, attemptPurpose, attempt.State, attempt)
	}
	if err != nil {
		return err
	}
	return v.redirect(address)
}

// callback handles the provider's redirect.
func (v *visit) callback(alias string) error {
	response := v.r.URL.Query()
	if address, ok := v.accounts.LoopbackURL(alias, response); ok {
		return v.redirect(address)
	}
	var attempt useraccount.Attempt
	err := v.cookies.TakeAttempt(v.w, v.r, attemptPurpose, &attempt)
	ok, unknown := v.signedIn()
	switch {
	case fault.Of(err) == fault.Unavailable || unknown != nil:
		return cmp.Or(unknown, err)
	case err != nil || !ok:
		v.retry = alias
		return fault.New(fault.Invalid, "this login was not started in this browser, has expired, or has already finished")
	}
	t, err := v.target(attempt.Alias, false)
	if err != nil {
		return err
	}
	if useraccount.CallbackAlias(&t.Credential) != alias {
		return fault.New(fault.Forbidden, "cannot connect to %s: the login was started by another user, or for another server", alias).WithHint("start the login again")
	}
	if err := v.accounts.Finish(v.r.Context(), t, &attempt, response, v.propose("connections.connect")); err != nil && !attempt.Optional {
		if t.Online = true; attempt.Withheld && v.begin(t, false) == nil {
			return nil
		}
		return err
	}
	if attempt.ShortLived && !attempt.Optional && v.begin(t, true) == nil {
		return nil
	}
	return v.showChanged(attempt.Alias)
}

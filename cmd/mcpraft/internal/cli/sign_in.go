package cli

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

const (
	signInTimeout = 20 * time.Second // for one request to the authorization server
	renewalRetry  = 5 * time.Second  // after a failure, while a command runs
	renewalTries  = 3                // a lost response can be requested again within the grace period
)

// A SavedSignIn holds what a context needs to renew its token.
type SavedSignIn struct {
	URL          string `yaml:"url"`                     // of the authorization server; it remains after a logout
	RefreshToken string `yaml:"refresh_token,omitempty"` // "" after a logout
	RenewAt      int64  `yaml:"renew_at,omitempty"`      // Unix milliseconds
	Expires      int64  `yaml:"expires,omitempty"`       // of the context's token, in Unix milliseconds
}

// SignedIn reports whether the token of c comes from a sign-in.
func (c *SavedContext) SignedIn() bool { return c.SignIn != nil && c.SignIn.RefreshToken != "" }

// SetToken replaces the token of c with one that is not renewed.
func (c *SavedContext) SetToken(token string) {
	if c.Token = token; c.SignIn != nil {
		c.SignIn = &SavedSignIn{URL: c.SignIn.URL}
	}
}

var cliClient = oauth.Client{ID: oauth.CLIClientID, AuthMethod: oauth.AuthNone}

// withOAuthClient runs f with an HTTP client for the MCP port of c's cluster.
func (c *SavedContext) withOAuthClient(ctx context.Context, f func(context.Context, *http.Client) error) error {
	config, err := SystemRootsWith(c.CAFile)
	if err != nil {
		return err
	}
	transport := &http.Transport{DialContext: netdial.Dialer{}.DialContext, TLSClientConfig: config, Proxy: http.ProxyFromEnvironment}
	defer transport.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, signInTimeout)
	defer cancel()
	return f(ctx, oauth.NewHTTPClient(transport))
}

// RequestToken sends a grant to the authorization server at server, and stores the tokens in c.
func (c *SavedContext) RequestToken(ctx context.Context, server string, grant url.Values) error {
	return c.withOAuthClient(ctx, func(ctx context.Context, client *http.Client) error {
		now := time.Now()
		token, err := oauth.RequestToken(ctx, client, server+"/token", cliClient, grant)
		if err == nil {
			c.Token, c.SignIn = token.Access, &SavedSignIn{
				URL: server, RefreshToken: token.Refresh, RenewAt: now.Add(token.Lifetime * 3 / 4).UnixMilli(), Expires: now.Add(token.Lifetime).UnixMilli(),
			}
		}
		return err
	})
}

// EndSignIn revokes the sign-in of c at the cluster, if it has one.
func (c *SavedContext) EndSignIn(ctx context.Context) error {
	if !c.SignedIn() {
		return nil
	}
	return c.withOAuthClient(ctx, func(ctx context.Context, client *http.Client) error {
		return oauth.Revoke(ctx, client, c.SignIn.URL+"/revoke", cliClient, c.SignIn.RefreshToken, "refresh_token")
	})
}

// A renewal provides the current token of a signed-in context. It is safe for concurrent use.
type renewal struct {
	path string // of the contexts file
	name string // of the context

	mu      sync.Mutex // held during a renewal
	context SavedContext
	retryAt time.Time
	written time.Time // of the file, when it was last read

	confirmed []string // the MCP addresses from the user that the cluster has confirmed
}

// token returns the context's token, and renews it first if that is due. It returns an error only if
// the token is unusable.
func (r *renewal) token() (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reload(); time.Now().UnixMilli() < r.context.SignIn.RenewAt || time.Now().Before(r.retryAt) {
		return r.context.Token, nil
	}
	err := r.renew()
	if err == nil {
		return r.context.Token, nil
	}
	r.retryAt = time.Now().Add(renewalRetry)
	switch _, isFault := errors.AsType[*fault.Error](err); {
	case oauth.GrantRejected(err):
		err = fault.New(fault.Unauthenticated, "the sign-in of context %q has ended", r.name).WithHint("run: %s", loginCommand(r.name))
	case time.Now().UnixMilli() < r.context.SignIn.Expires:
		err = nil
	case !isFault:
		err = fault.New(fault.Unavailable, "cannot renew the sign-in of context %q at %s: %v", r.name, r.context.SignIn.URL, oauth.Reason(err)).
			WithHint("try again; to work without the cluster's leader or the identity provider, set MCPRAFT_TOKEN to an API token")
	}
	return r.context.Token, err
}

// reload adopts the tokens that another process has saved, so that a new login also applies to a
// running mcpraft stdio.
func (r *renewal) reload() {
	file, err := os.Stat(r.path)
	if err != nil || file.ModTime().Equal(r.written) {
		return
	}
	saved, err := readContexts(r.path)
	if err != nil {
		return // the next renewal reports it
	}
	r.written = file.ModTime()
	if c := saved.Saved[r.name]; c.SignedIn() && c.SignIn.URL == r.context.SignIn.URL && c.Token != r.context.Token {
		r.context, r.retryAt = c, time.Time{}
	}
}

// renew refreshes the token and saves it, unless another process has done so.
func (r *renewal) renew() error {
	unlock, err := lockContexts(r.path)
	if err != nil {
		return err
	}
	defer unlock()
	saved, err := readContexts(r.path)
	if err != nil {
		return err
	}
	c := saved.Saved[r.name]
	if !c.SignedIn() || c.SignIn.URL != r.context.SignIn.URL {
		return oauth.ErrUserRejected // the user has logged out
	}
	for try := 0; try < renewalTries && time.Now().UnixMilli() >= c.SignIn.RenewAt; try++ {
		err = c.RequestToken(context.Background(), c.SignIn.URL, url.Values{"grant_type": {"refresh_token"}, "refresh_token": {c.SignIn.RefreshToken}})
		if err == nil || oauth.GrantRejected(err) || errors.Is(err, context.DeadlineExceeded) {
			break
		}
	}
	if err != nil {
		return err
	}
	saved.Saved[r.name], r.context = c, c
	return saved.write()
}

// CurrentToken returns t.Token, or its renewal if it comes from a sign-in. Commands that run for a long
// time call it for each request. If a renewal fails, the cluster rejects the old token.
func (t Target) CurrentToken() string {
	if t.renewal == nil {
		return t.Token
	}
	token, _ := t.renewal.token()
	return token
}

// SignInURL returns the URL of the authorization server if t.Token comes from a sign-in, or else "".
func (t Target) SignInURL() string {
	if t.renewal == nil {
		return ""
	}
	t.renewal.mu.Lock()
	defer t.renewal.mu.Unlock()
	return t.renewal.context.SignIn.URL
}

// errUnconfirmed is the error for addresses that a cluster cannot check, because a proxy hides the route.
func errUnconfirmed(urls []string, server string) *fault.Error {
	return fault.New(fault.Invalid, "cannot use a sign-in at %.200s: the cluster does not confirm the address at %s%s", strings.Join(urls, ", "), server, oauth.AdminCheckPath)
}

// CheckMCPURLs returns an error if t.Token comes from a sign-in, and its cluster does not confirm that
// urls are its MCP addresses. It remembers confirmed URLs, so that a failover does not need the public URL.
func (t Target) CheckMCPURLs(ctx context.Context, urls ...string) error {
	r := t.renewal
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	server := r.context.SignIn.URL
	urls = slices.DeleteFunc(Map(urls, t.URL), func(u string) bool { return oauth.Covers(server, u) || slices.Contains(r.confirmed, u) })
	if len(urls) == 0 {
		return nil
	}
	var check oauth.AdminCheck
	var known bool
	err := r.context.withOAuthClient(ctx, func(ctx context.Context, client *http.Client) (err error) {
		check, known, err = oauth.CheckMCPURLs(ctx, client, server, urls)
		return err
	})
	switch {
	case err != nil:
		return fault.New(fault.Unreachable, "cannot check the MCP address at %s: %v", server, err).WithHint("try again, or use an API token (--token)")
	case !known && slices.ContainsFunc(urls, func(u string) bool { return !slices.Contains(Map(r.context.MCP, t.URL), u) }):
		return errUnconfirmed(urls, server).WithHint("set MCPRAFT_MCP_ADDR=%s and omit --via, or use an API token (--token)", shell.Quote(server))
	case check.Unknown != "":
		return fault.New(fault.Invalid, "cannot use a sign-in at %.200s: it is not an MCP address of the cluster at %s", check.Unknown, server).
			WithHint("set MCPRAFT_MCP_ADDR=%s and omit --via, or use an API token (--token)", shell.Quote(server))
	}
	r.confirmed = append(r.confirmed, urls...)
	return nil
}

// CheckAdminURLs returns an error unless the cluster that signs users in at server confirms that urls
// are its admin addresses. known is false if server is not a gateway, or a proxy hides the route.
func (c *SavedContext) CheckAdminURLs(ctx context.Context, server string, urls []string) (known bool, err error) {
	var check oauth.AdminCheck
	err = c.withOAuthClient(ctx, func(ctx context.Context, client *http.Client) (err error) {
		check, known, err = oauth.CheckAdminURLs(ctx, client, server, urls)
		return err
	})
	switch {
	case err != nil:
		return false, fault.New(fault.Unreachable, "cannot check the admin address at %s: %v", server, err).WithHint("try again; add --ca-file if that address has a private CA")
	case check.Unknown != "":
		return true, fault.New(fault.Invalid, "cannot use a sign-in at %.200s: it is not an admin address of the cluster at %s", check.Unknown, server).
			WithStep(fault.StepConfigure).
			WithHint("use --addr %s; an administrator can add other addresses to auth.sign_in.admin_urls", shell.Quote(check.Use))
	}
	return known, nil
}

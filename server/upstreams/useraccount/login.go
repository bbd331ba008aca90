package useraccount

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	attemptAge      = 10 * time.Minute
	exchangeTimeout = 20 * time.Second
	minIdleTime     = 24 * time.Hour // a login that ends sooner without use needs offline_access

	// maxChanges limits a user's logins per minute and node, because each one is a change event
	// in the audit log.
	maxChanges = 30
)

// A Proposer proposes a command on behalf of the user who made the request.
type Proposer func(context.Context, fsm.Command) error

// A Target names the connection that a login or logout changes. The caller must have authorized it.
type Target struct {
	Upstream   record.Upstream
	Credential record.Credential
	User       record.Principal // who makes the request
	Catalog    bool             // the login also lists the upstream
	Online     bool             // the login omits offline_access
}

// Key returns the key of the connection.
func (t *Target) Key() record.ConnectionKey {
	key, _ := t.Credential.ConnectionOf(t.User)
	return key
}

// TargetOf returns the target for user at an upstream. The error is fault.NotFound if the upstream
// does not exist, and fault.Unsupported if it has no connections.
func TargetOf(view *fsm.View, alias string, user record.Principal) (*Target, error) {
	u, err := view.Upstream(0, alias)
	if err != nil {
		if _, missing := view.Virtual(0, alias); missing == nil {
			err = fault.New(fault.Unsupported, "%s is a virtual server, which has no accounts", alias).WithHint("connect your account to the upstreams that provide its tools")
		}
		return nil, err
	}
	c, err := view.Credential(0, u.Credential)
	if fault.Of(err) == fault.NotFound || err == nil && !c.HasConnections() {
		return nil, fault.New(fault.Unsupported, "upstream %s does not use logins or personal API keys", alias).
			WithHint("an administrator can set it up: mcpraft upstreams set %s --login personal", alias)
	}
	return &Target{Upstream: u, Credential: c, User: user}, err
}

// Connection returns the valid connection of t, or the zero value if there is none.
func (t *Target) Connection(view *fsm.View) (record.Connection, error) {
	c, err := view.Connection(0, t.Key())
	if fault.Of(err) == fault.NotFound || err == nil && !c.ValidFor(&t.Credential) {
		return record.Connection{}, nil
	}
	return c, err
}

// IsOwned reports whether the user of t has stored a personal account or key. Its owner needs no role to see
// and remove it.
func (t *Target) IsOwned(view *fsm.View) (bool, error) {
	c, err := t.Connection(view)
	return c.Login != 0 && t.Credential.Login.Personal && t.Credential.Kind != record.CredentialExchange, err
}

func (m *Manager) connectionOf(ctx context.Context, t *Target) (c record.Connection, err error) {
	err = m.read(ctx, raftnode.Linearizable, func(view *fsm.View) error {
		c, err = t.Connection(view)
		return err
	})
	return c, err
}

// An Attempt is a login in progress. It contains the PKCE verifier, so it must be sealed before it
// leaves the node.
type Attempt struct {
	Alias           string
	User            record.Principal
	Credential      string
	Generation      uint64
	Catalog         bool
	Replaces        uint64 // Connection.Login when the attempt began
	State, Verifier string
	Scopes          []string
	Extra           []string `json:",omitempty"` // the Scopes that the credential did not list
	Expires         time.Time
	Optional        bool `json:",omitempty"` // for the caller: the user is connected even if this attempt fails

	// ShortLived is set by Finish if the login ends after a short idle time. The next login asks for offline_access.
	ShortLived bool `json:"-"`
	// Withheld is set by Finish if the provider may have rejected offline_access. A login with Target.Online can succeed.
	Withheld bool `json:"-"`
}

// Begin starts a login and returns the provider's URL for the user's browser. Unless to is zero, the
// callback forwards the response there; see LoopbackURL.
func (m *Manager) Begin(ctx context.Context, t *Target, to Destination) (address string, a *Attempt, err error) {
	if t.Credential.Kind != record.CredentialLogin {
		return "", nil, fault.New(fault.Invalid, "upstream %s does not take a login", t.Upstream.Alias)
	}
	callback := CallbackAlias(&t.Credential)
	if err := m.checkCallback(ctx, t); err != nil {
		return "", nil, err
	}
	if pinned := t.Credential.Login.RedirectURL; !oauth.SameRedirect(pinned, m.CallbackURL(callback)) {
		return "", nil, fault.New(fault.Precondition, "upstream %s has the redirect URI %s, but the gateway's public URL is now %s", t.Upstream.Alias, pinned, m.c.PublicURL).
			WithHint("an administrator can run: mcpraft upstreams set %s --login %s", t.Upstream.Alias, modeOf(&t.Credential))
	}
	if err := m.countChange(t.User); err != nil {
		return "", nil, err
	}
	old, err := m.connectionOf(ctx, t)
	if err != nil {
		return "", nil, err
	}
	// The CLI and the console log in right after they save a credential, which has checked its client.
	c, unfinished := &t.Credential, m.attempts.begin(t, old.Login)
	if c.Login.ClientRejected != 0 || unfinished > 0 || to == (Destination{}) || time.Since(c.Updated.Time()) > time.Minute {
		if err := m.checkProvider(ctx, t, unfinished); err != nil {
			return "", nil, err
		}
		if old, err = m.connectionOf(ctx, t); err != nil { // a new client can invalidate it
			return "", nil, err
		}
	}
	a = &Attempt{
		Alias: t.Upstream.Alias, User: t.User, Credential: c.Name, Generation: c.Login.Generation, Catalog: t.Catalog, Replaces: old.Login,
		State: m.newState(callback, to), Verifier: oauth2.GenerateVerifier(), Scopes: m.scopesFor(c, &old), Expires: time.Now().Add(attemptAge),
	}
	if t.Online {
		a.Scopes = without(a.Scopes, []string{oauth.OfflineAccess})
	}
	a.Extra = without(a.Scopes, c.Scopes)
	return authorizationURL(c, a), a, nil
}

// authorizationURL returns the authorization request of an attempt.
func authorizationURL(c *record.Credential, a *Attempt) string {
	options := append(oauth.AuthOptions(c.Login.Params), oauth2.S256ChallengeOption(a.Verifier))
	if c.Resource != "" {
		options = append(options, oauth2.SetAuthURLParam("resource", c.Resource))
	}
	flow := oauth2.Config{ClientID: c.ClientID, RedirectURL: c.Login.RedirectURL, Scopes: a.Scopes, Endpoint: oauth2.Endpoint{AuthURL: c.Login.AuthorizeURL}}
	return flow.AuthCodeURL(a.State, options...)
}

// CallbackAlias returns the alias in the redirect URI of a login credential. Other upstreams can use
// the credential, also after that upstream was removed.
func CallbackAlias(c *record.Credential) string { return path.Base(path.Dir(c.Login.RedirectURL)) }

// checkCallback returns an error if another provider now uses the redirect URI of t. That provider
// could pass off a code of this provider as its own.
func (m *Manager) checkCallback(ctx context.Context, t *Target) error {
	alias := CallbackAlias(&t.Credential)
	if alias == t.Upstream.Alias {
		return nil
	}
	return m.read(ctx, raftnode.Linearizable, func(view *fsm.View) error {
		owner, err := TargetOf(view, alias, t.User)
		if k := fault.Of(err); k == fault.NotFound || k == fault.Unsupported {
			return nil
		}
		if err != nil || owner.Credential.Kind != record.CredentialLogin || owner.Credential.TokenURL == t.Credential.TokenURL {
			return err
		}
		return fault.New(fault.Conflict, "cannot connect to %s: another upstream now uses its redirect URI", t.Upstream.Alias).
			WithHint("an administrator can run: mcpraft upstreams set %s --login %s", t.Upstream.Alias, modeOf(&t.Credential))
	})
}

// Finish redeems the code in the provider's response and stores the connection. t must be the
// current target for a.Alias and the user who presents the attempt.
func (m *Manager) Finish(ctx context.Context, t *Target, a *Attempt, response url.Values, propose Proposer) error {
	failed := func(kind fault.Kind, reason any) error {
		return fault.New(kind, "cannot connect to %s: %v", a.Alias, reason).WithHint("%s", retryHint(t, reason))
	}
	c := &t.Credential
	issuer := cmp.Or(c.Login.Issuer, response.Get("iss")) // without metadata, only the redirect URI identifies the provider
	code, err := oauth.Callback{State: a.State, Issuer: issuer, NamesIssuer: c.Login.NamesIssuer}.Code(response)
	switch {
	case a.User != t.User || a.Alias != t.Upstream.Alias:
		return failed(fault.Forbidden, "the login was started by another user, or for another server")
	case time.Now().After(a.Expires):
		return failed(fault.Invalid, "the login has expired")
	case a.Credential != c.Name || a.Generation != c.Login.Generation:
		return failed(fault.Conflict, "its settings have changed since the login began")
	case err != nil:
		m.recordLogin(t.Upstream.Alias, t.User, errors.New("the provider returns users without a valid code"), true) // the user controls the response and its text
		return cmp.Or(m.forgetDeniedScopes(ctx, t, a, err), failed(fault.Invalid, err))
	}
	// A provider that sees a code twice revokes the tokens that it issued the first time.
	old, err := m.connectionOf(ctx, t)
	if err != nil {
		return err
	}
	if old.Login != a.Replaces {
		return failed(fault.Conflict, "this login, or another one, has already finished")
	}
	asked := time.Now()
	token, err := m.redeem(ctx, t, a, code)
	if err != nil {
		return err
	}
	now := record.Connection{Key: t.Key(), Generation: a.Generation, Scopes: a.Scopes, Upstream: a.Alias}
	h := history{Replaced: m.withReplaced(&old), Extra: a.Extra}
	if now.Tokens, err = m.tokensOf(t.Key(), token, asked, secrets{history: h}); err != nil {
		return err
	}
	a.ShortLived = token.RefreshLifetime > 0 && token.RefreshLifetime < minIdleTime && !slices.Contains(a.Scopes, oauth.OfflineAccess) &&
		oauth.OffersOfflineAccess(ctx, m.httpFor(c, a.Alias), c.Login.Issuer)
	if (token.Refresh == "" || a.ShortLived) && len(now.Scopes) == 0 { // a request for offline_access must repeat the provider's default scopes
		if now.Scopes = union(strings.Fields(token.Scope)); len(now.Scopes) >= record.MaxCredentialScopes || now.Validate() != nil {
			now.Scopes = nil
		}
	}
	if a.ShortLived {
		h.Extra = without(union(now.Scopes, []string{oauth.OfflineAccess}), c.Scopes)
		if now.Tokens, err = m.tokensOf(t.Key(), token, asked, secrets{history: h}); err != nil {
			return err
		}
	}
	if err := propose(ctx, &fsm.PutConnection{Catalog: a.Catalog, Connection: now}); err != nil {
		return err
	}
	m.checkRefreshable(ctx, t, &now, a.ShortLived)
	return nil
}

// redeem returns the tokens for a code.
func (m *Manager) redeem(ctx context.Context, t *Target, a *Attempt, code string) (none oauth.Token, err error) {
	c := &t.Credential
	at, err := m.endpointOf(c, t.Upstream.Alias)
	if err != nil {
		return none, err
	}
	form := oauth.CodeGrant(code, a.Verifier, c.Login.RedirectURL)
	if c.Resource != "" {
		form.Set("resource", c.Resource)
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	token, err := m.prober.RequestToken(ctx, at, form)
	if err == nil {
		m.clearProblem(c.Name, false)
		err = token.Check()
	}
	if err == nil && len(token.Refresh) > oauth.MaxTokenBytes {
		err = errors.New("the refresh token is too large")
	}
	m.recordLogin(t.Upstream.Alias, t.User, err, oauth.GrantRejected(err))
	if err == nil {
		return token, nil
	}
	if denied := m.forgetDeniedScopes(ctx, t, a, err); denied != nil {
		return none, denied
	}
	e := fault.New(fault.Unreachable, "cannot connect to %s: %s", a.Alias, reasonOf(err)).WithHint("%s", retryHint(t, err))
	if token.Access != "" {
		e.Hint = "the gateway cannot use this provider's tokens; an administrator can set up API keys instead, with --personal-key"
	} else if oauth.ClientRejected(err) {
		m.reportRejectedClient(t, clientHint(a.Alias, c))
		e.Hint = "the provider does not accept the gateway's client; an administrator can correct it: " + clientHint(a.Alias, c)
	}
	return none, e
}

func (m *Manager) recordLogin(alias string, user record.Principal, err error, own bool) {
	failure := ""
	if err != nil {
		failure = reasonOf(err)
	}
	if !errors.Is(err, context.Canceled) {
		m.observer(alias, user, false, failure, own)
	}
}

func modeOf(c *record.Credential) string {
	if c.Kind == record.CredentialExchange {
		return "exchange"
	}
	if c.Login.Personal {
		return "personal"
	}
	return "shared"
}

// SaveKey stores a user's API key.
func (m *Manager) SaveKey(ctx context.Context, t *Target, key string, propose Proposer) error {
	key = strings.TrimSpace(key)
	switch {
	case t.Credential.Kind != record.CredentialKey:
		return fault.New(fault.Invalid, "upstream %s does not take an API key", t.Upstream.Alias).WithHint("log in without a key")
	case key == "" || len(key) > oauth.MaxTokenBytes || strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r >= 0x7f }):
		return fault.New(fault.Invalid, "invalid API key: must be one line of 1 to %d printable ASCII characters", oauth.MaxTokenBytes).AtField("key")
	}
	if err := m.countChange(t.User); err != nil {
		return err
	}
	tokens, err := m.tokensOf(t.Key(), oauth.Token{Access: key}, time.Now(), secrets{})
	if err != nil {
		return err
	}
	return propose(ctx, &fsm.PutConnection{Catalog: t.Catalog, Connection: record.Connection{Key: t.Key(), Generation: t.Credential.Login.Generation, Tokens: tokens, Upstream: t.Upstream.Alias}})
}

// countChange returns an error if user has made too many logins.
func (m *Manager) countChange(user record.Principal) error {
	if m.changes.take(user, maxChanges, time.Minute) {
		return nil
	}
	return fault.New(fault.Quota, "too many logins: the limit is %d per minute", maxChanges).WithHint("try again in a minute").After(time.Minute)
}

// A windowLimiter counts events by key in fixed windows.
type windowLimiter[K comparable] struct {
	mu     sync.Mutex
	start  time.Time
	counts map[K]int
}

// take counts an event, and reports whether it is within the limit.
func (l *windowLimiter[K]) take(key K, limit int, window time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if start := time.Now().Truncate(window); !start.Equal(l.start) || len(l.counts) >= fsm.MaxConnections {
		l.start, l.counts = start, make(map[K]int)
	}
	l.counts[key]++
	return l.counts[key] <= limit
}

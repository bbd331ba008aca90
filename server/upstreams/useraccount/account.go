package useraccount

import (
	"context"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	refreshWait = 20 * time.Second // how long a call waits for a refresh
	forcedPause = 10 * time.Second // minimum time between refreshes that an upstream's rejections cause
)

// An Account is one login of a connection. It provides the current token across refreshes, and ends
// with the next login or logout. It is safe for concurrent use.
type Account struct {
	m       *Manager
	entry   *entry
	login   uint64
	created record.LogTime // distinguishes logins if a restore repeats a revision
	ctx     context.Context
	end     context.CancelFunc

	exchanged sync.Map // *Exchanged by credential name, for an account at the identity provider
}

func newAccount(m *Manager, e *entry, rec *record.Connection) *Account {
	a := &Account{m: m, entry: e, login: rec.Login, created: rec.Created}
	a.ctx, a.end = context.WithCancel(context.Background())
	return a
}

// A Usable is an *Account or an *Exchanged. It has the methods of upstream.Account.
type Usable interface {
	Login() uint64
	Resource() string
	Context() context.Context
	Header(ctx context.Context, alias string) (name, value string, err error)
	Refused(value string) bool
	Accepted()
	Unauthorized(alias string, catalog bool) *fault.Error
	LacksScopes(alias string, scopes []string) *fault.Error
}

// Mode reports whether the named credential needs a connection, and whether each user has one.
func (m *Manager) Mode(credential string) (connected, personal bool, err error) {
	c, err := m.credential(credential)
	return c.HasConnections(), c.Login.Personal, err
}

// Account returns the account with which user calls an upstream. delegated is set for an API token
// that someone else created for user. If there is no account, exchange.LoginOf recognizes the error.
func (m *Manager) Account(u *record.Upstream, user record.Principal, delegated bool) (Usable, error) {
	c, err := m.credential(u.Credential)
	if err != nil {
		return nil, err
	}
	if delegated && c.Login.Personal {
		return nil, ErrDelegated(u.Alias)
	}
	if c.Kind == record.CredentialExchange && user != record.Catalog && !m.issuers.SignsIn(user.Issuer) {
		return nil, ErrNotSignedIn(u.Alias)
	}
	key, named := c.ConnectionOf(user)
	s := &snapshot{credential: c}
	if named {
		if s, err = m.confirmedSnapshot(key); err != nil {
			return nil, err
		}
	}
	if s.account == nil {
		return nil, m.loginRequired(u.Alias, s, user == record.Catalog)
	}
	var account Usable = s.account
	if c.Kind == record.CredentialExchange {
		account = s.account.exchangedFor(c)
	} else {
		c = s.credential // the generation that the account belongs to
	}
	if err := m.checkPinned(u, c); err != nil {
		return nil, err
	}
	return account, nil
}

// confirmedSnapshot is like snapshot, but catches up with the leader before it reports that there is
// no account. The login may have just finished on another node.
func (m *Manager) confirmedSnapshot(key record.ConnectionKey) (*snapshot, error) {
	s, err := m.snapshot(key)
	if err != nil || s.account != nil {
		return s, err
	}
	if view, err := m.newest.Read(context.Background()); err == nil { // without a leader, this replica's state applies
		view.Close()
	}
	return m.snapshot(key)
}

// pins is the result of checking one revision of an upstream against one generation of a credential.
type pins struct{ revision, generation uint64 }

// checkPinned is CheckPinned with a cache, because parsing URLs is too slow for every call.
func (m *Manager) checkPinned(u *record.Upstream, c *record.Credential) error {
	checked := pins{u.Revision, c.Login.Generation}
	if last, _ := m.pinned.Load(u.Alias); last == checked {
		return nil
	}
	if err := CheckPinned(u, c); err != nil {
		return fault.New(fault.Unavailable, "%s", err.Message).WithHint("%s", err.Hint)
	}
	m.pinned.Store(u.Alias, checked)
	return nil
}

// ErrDelegated returns the error for an API token that someone else created for its user.
func ErrDelegated(alias string) *fault.Error {
	return exchange.Login{}.Required("upstream %q uses each user's own account, which an API token that someone else created for the user cannot reach", alias).
		WithHint("sign in as the user, or use a token that the user created; if the identity provider has rejected the user, sign in again")
}

// Link returns the page at which users connect their accounts for an upstream. It contains no
// secret and no identity.
func (m *Manager) Link(alias string) string { return m.c.PublicURL + "/connections/" + alias }

// loginRequired returns the error for a connection without a usable account.
func (m *Manager) loginRequired(alias string, s *snapshot, catalog bool) *fault.Error {
	problem := "is not connected"
	if s.rec.Login != 0 {
		problem = "needs a new login"
	}
	return m.accountError(alias, s, catalog, problem)
}

func (m *Manager) accountError(alias string, s *snapshot, catalog bool, problem string) *fault.Error {
	l := exchange.Login{Rejected: s.rec.Login}
	switch {
	case !s.credential.Login.Personal:
		return l.Required("the shared account for upstream %q %s", alias, problem).WithHint("an administrator can run: mcpraft upstreams login %s", alias)
	case catalog:
		return l.Required("the account that lists upstream %q %s", alias, problem).WithHint("an administrator can run: mcpraft upstreams login %s --catalog", alias)
	}
	l.URL = m.Link(alias)
	return l.Required("your account for upstream %q %s", alias, problem).WithHint("open %s to connect it, then try again", l.URL)
}

// Await waits until user has an account for a credential whose login is not rejected.
func (m *Manager) Await(ctx context.Context, credential string, user record.Principal, rejected uint64) error {
	for {
		c, err := m.credential(credential)
		if err != nil || !c.HasConnections() {
			return err
		}
		key, _ := c.ConnectionOf(user)
		e, changed := m.hold(key)
		s, err := m.snapshot(key)
		waiting := err == nil && (s.account == nil || s.rec.Login == rejected)
		if waiting {
			select {
			case <-changed:
			case <-ctx.Done():
				err = context.Cause(ctx)
			}
		}
		m.release(e)
		if err != nil || !waiting {
			return err
		}
	}
}

// Login identifies the login. It is never 0.
func (a *Account) Login() uint64 { return a.login }

// Resource returns the resource for which the account's tokens are issued, or "" if there is none.
func (a *Account) Resource() string {
	s, err := a.current("")
	if err != nil {
		return ""
	}
	return s.credential.Resource
}

// Context returns a context that is canceled when the account ends.
func (a *Account) Context() context.Context { return a.ctx }

// current returns the account's connection, or an error if the account has ended.
func (a *Account) current(alias string) (*snapshot, error) {
	s := a.entry.loaded.Load()
	if s == nil || s.account != a {
		var err error
		if s, err = a.m.snapshot(a.entry.key); err != nil {
			return nil, err
		}
	}
	switch s.account {
	case a:
		return s, nil
	case nil:
		return nil, a.m.loginRequired(alias, s, false)
	}
	return nil, fault.New(fault.Unavailable, "the account for upstream %q was replaced by a new login", alias).WithHint("try again")
}

// Header returns the header that carries the account's token or API key. For a stdio server, name
// is meaningless. It waits for a refresh only if the token has expired or was rejected.
func (a *Account) Header(ctx context.Context, alias string) (name, value string, err error) {
	for waited := false; ; waited = true {
		s, err := a.current(alias)
		if err != nil {
			return "", "", err
		}
		now := time.Now()
		a.entry.lastUse.Store(now.Unix())
		from, _ := s.refreshWindow()
		forced := a.entry.rejected.Load() == s.rec.Version
		expired := s.expired(now)
		switch {
		case !s.rec.Tokens.Refreshable && expired:
			return "", "", explainExpiry(a.m.accountError(alias, s, false, "has expired"), alias, s)
		case s.value != "" && (waited || !s.rec.Tokens.Refreshable): // a token that is too short-lived is still tried
		case expired || forced:
			if waited {
				return "", "", refreshError(alias, s.rec.Refresh.Reason)
			}
			if err := a.awaitRefresh(ctx, alias, s, forced && !expired); err != nil {
				return "", "", err
			}
			continue
		case !from.IsZero() && now.After(from):
			a.m.startRefresh(a.entry, s.rec.Version, refreshEarly)
		}
		return s.credential.SentIn(), s.value, nil
	}
}

// awaitRefresh returns once the tokens of s have been replaced or the account has ended.
func (a *Account) awaitRefresh(ctx context.Context, alias string, s *snapshot, forced bool) error {
	cause := refreshExpired
	if forced {
		cause = refreshRejected
	}
	r := a.m.startRefresh(a.entry, s.rec.Version, cause)
	defer trace.Wait(ctx, "the refresh of an access token").End()
	timeout := time.NewTimer(refreshWait)
	defer timeout.Stop()
	select {
	case <-r.done:
	case <-timeout.C:
		return refreshError(alias, "the refresh is still in progress")
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if r.failure == "" {
		return nil
	}
	a.entry.rejected.CompareAndSwap(s.rec.Version, 0) // the token has not expired, so later calls try it again
	e := refreshError(alias, r.failure)
	if s.credential.Login.Registration == record.RegistrationDynamic { // a provider that has forgotten the client can seem to be down
		e.Hint += "; if the error persists, " + a.m.accountError(alias, s, false, "").Hint
	}
	return e
}

func refreshError(alias, reason string) *fault.Error {
	return fault.New(fault.Unavailable, "cannot refresh the access token for upstream %q: %s", alias, reason).
		WithDetail(callcause.Detail, callcause.CredentialUnusable).WithHint("try again; the account stays connected").After(time.Second)
}

// Refused records that the upstream rejected a value from Header with HTTP 401, and reports whether
// Header may now return another value.
func (a *Account) Refused(value string) bool {
	s, err := a.current("")
	switch {
	case err != nil:
		return false
	case s.value != value:
		return true
	case !s.rec.Tokens.Refreshable, s.justForced():
		return false
	}
	a.entry.rejected.Store(s.rec.Version)
	return true
}

// justForced reports whether a rejection has recently caused a refresh, so that another one would not
// help. That does not hold near the end of a token's life: some providers round the expiry down, or
// revoke the token as soon as another node refreshes it.
func (s *snapshot) justForced() bool {
	r := &s.rec.Refresh
	from, _ := s.refreshWindow()
	return r.Node == "" && r.Failures == 0 && time.Since(s.offsets.Date(r.Forced).Time()) < forcedPause && (from.IsZero() || time.Now().Before(from))
}

// Unauthorized returns the error for a request that the upstream rejected with HTTP 401, if no other
// token is available. The account stays in use, because the fault may be the upstream's.
// catalog is set if the request lists the upstream for all users.
func (a *Account) Unauthorized(alias string, catalog bool) *fault.Error {
	s, err := a.current(alias)
	if err != nil {
		return fault.As(err)
	}
	if !s.rec.Tokens.Refreshable && !IsRejected(&s.rec) {
		a.m.queueRejection(&fsm.FinishRefresh{Key: s.rec.Key, Version: s.rec.Version, Failure: rejectedReason})
	}
	return explainExpiry(a.m.accountError(alias, s, catalog, "was rejected by the server (HTTP 401)"), alias, s)
}

package upstream

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A server that can tell its callers apart must never see them share anything. Instead of keying
// every session, probe and cache by the user, each user gets a separate upstream value. It has its
// own era, sessions, listeners and tool headers, and shares only the connection pool, the health of
// the URLs and the metrics with the root upstream. The root has no account; it sends the probes.
//
// A stdio server is the exception. Its processes belong to the root, and the account is part of
// their sessionKey.

// maxUsers limits the users for which a node holds state, per upstream.
const maxUsers = 200_000

// Accounts provides the accounts that users have connected for a credential. Its methods must be
// safe for concurrent use.
type Accounts interface {
	// Mode reports whether a credential needs an account, and whether each user has one.
	Mode(credential string) (connected, personal bool, err error)
	// Account returns the account of a user, or an error that exchange.LoginOf recognizes. It
	// returns the same value until the login ends. See exchange.Caller for delegated.
	Account(u *record.Upstream, user record.Principal, delegated bool) (Account, error)
	// Await waits until user has an account whose login is not rejected.
	Await(ctx context.Context, credential string, user record.Principal, rejected uint64) error
}

// An Account is one login of one user, or the login that all users share.
type Account interface {
	// Login identifies the login. It is never 0.
	Login() uint64
	// Context is canceled by a logout or a new login.
	Context() context.Context
	// Header returns the header with the token or API key. It may wait for a refresh.
	Header(ctx context.Context, alias string) (name, value string, err error)
	// Resource returns the resource (RFC 8707) for which the token was issued, or "".
	Resource() string
	// Refused records that the upstream rejected value, and reports whether to retry.
	Refused(value string) bool
	// Accepted records that the upstream has served a call.
	Accepted()
	// Unauthorized returns the error for a request that is not retried after HTTP 401. catalog is
	// set for a request of the catalog.
	Unauthorized(alias string, catalog bool) *fault.Error
	// LacksScopes returns the error for a missing scope, or nil if a login would not help.
	LacksScopes(alias string, scopes []string) *fault.Error
}

// NoAccounts implements Accounts for a client without logins.
type NoAccounts struct{ Accounts }

func (NoAccounts) Mode(string) (connected, personal bool, err error) { return false, false, nil }

// An identity describes who a server thinks is calling. The zero value is the gateway.
type identity struct {
	user    record.Principal // zero if the server cannot tell users apart
	account Account          // nil if none is sent
}

func (id identity) login() uint64 {
	if id.account == nil {
		return 0
	}
	return id.account.Login()
}

func (id identity) perUser() bool { return id.user != record.Principal{} }

// users holds the upstreams that derive from a root upstream.
type users struct {
	mu     sync.RWMutex // never held while blocking
	byUser map[record.Principal]*upstream
}

// userState holds the fields of an upstream that only derived upstreams use.
type userState struct {
	identity
	scope    string       // see Scope.Key
	lastUsed atomic.Int64 // Unix seconds
	unwatch  func() bool  // stops watching the account

	sender    atomic.Pointer[exchange.Request] // of the latest request; see senderOf
	assertion atomic.Pointer[assertion]
}

// findFor is like find, but returns the upstream that serves c.
func (u *Upstreams) findFor(alias string, c *Caller) (*upstream, error) {
	root, err := u.find(alias)
	if err != nil {
		return nil, err
	}
	return serving(root, c)
}

// serving returns root, or the upstream that derives from it for c.
func serving(root *upstream, c *Caller) (*upstream, error) {
	if c.Request != nil && c.Request.Process != "" {
		c.process = c.Request.Process
		if !root.inClients {
			return nil, errNotInClients(root.rec.Alias)
		}
	}
	if err := root.resolveHolder(c); err != nil {
		return nil, err
	}
	if !root.mayIdentify() {
		return root, nil
	}
	id, err := root.identify(c)
	if err != nil {
		return nil, err
	}
	c.account = id.account
	if root.processes || id == (identity{}) {
		return root, nil
	}
	up, err := root.derived(id)
	if err == nil && root.rec.IdentifiesCallers() && c.Request != nil && !c.closing {
		up.sender.Store(root.senderOf(c))
	}
	return up, err
}

// mayIdentify reports whether the server might see different callers differently.
func (up *upstream) mayIdentify() bool { return up.rec.Credential != "" || up.rec.IdentifiesCallers() }

// mode reports whether the upstream's credential needs an account, and whether each user has one.
func (up *upstream) mode() (connected, personal bool, err error) {
	if up.rec.Credential == "" {
		return false, false, nil
	}
	return up.ups.accounts.Mode(up.rec.Credential)
}

// identify returns the identity with which c calls the server. The catalog is listed anonymously
// until it has an account.
func (up *upstream) identify(c *Caller) (id identity, err error) {
	connected, personal, err := up.mode()
	if personal || up.rec.IdentifiesCallers() {
		id.user = c.Principal
	}
	if err != nil || !connected {
		return id, err
	}
	id.account, err = up.ups.accounts.Account(&up.settings().Upstream, c.Principal, c.delegated())
	if _, needsLogin := exchange.LoginOf(err); needsLogin && c.Principal == record.Catalog {
		return identity{user: id.user}, nil
	}
	return id, err
}

// delegated reports whether c must not reach its user's accounts. That includes a caller that
// cannot show how it authenticated.
func (c *Caller) delegated() bool {
	if c.Request == nil {
		return c.Principal != record.Catalog && !c.closing
	}
	return c.Request.Caller.Delegated
}

// derived returns the upstream for id, and retires the user's upstream for another account.
func (up *upstream) derived(id identity) (*upstream, error) {
	up.users.mu.RLock()
	known := up.users.byUser[id.user]
	up.users.mu.RUnlock()
	if known != nil && known.identity == id {
		known.lastUsed.Store(time.Now().Unix())
		return known, nil
	}
	up.users.mu.Lock()
	old := up.users.byUser[id.user]
	if old != nil && old.identity == id {
		up.users.mu.Unlock()
		return old, nil
	}
	if old == nil && len(up.users.byUser) >= maxUsers {
		up.users.mu.Unlock()
		return nil, fault.New(fault.Overloaded, "upstream %q: this node already serves the maximum of %d users", up.rec.Alias, maxUsers).After(time.Minute)
	}
	fresh := up.derive(id)
	retired := up.ctx.Err() != nil // retire would not find fresh
	if !retired {
		up.users.byUser[id.user] = fresh
	}
	up.users.mu.Unlock()
	if old != nil {
		old.retire()
	}
	if retired {
		fresh.retire()
	}
	return fresh, nil
}

// derive returns a new upstream for id. up.users.mu must be held.
func (up *upstream) derive(id identity) *upstream {
	d := &upstream{
		common: up.common, root: up, identity: id, scope: scopeOf(id),
		sessions: make(map[sessionKey]*session), listeners: make(map[*listener]context.CancelFunc),
	}
	d.ctx, d.cancel = context.WithCancel(up.ctx)
	d.sites = up.sites.forUser(d)
	d.lastUsed.Store(time.Now().Unix())
	if id.account != nil {
		d.unwatch = context.AfterFunc(id.account.Context(), func() { up.ups.spawn(func() { up.removeUser(d) }) })
	}
	return d
}

// removeUser retires a derived upstream.
func (up *upstream) removeUser(d *upstream) {
	up.users.mu.Lock()
	if up.users.byUser[d.user] == d {
		delete(up.users.byUser, d.user)
	}
	up.users.mu.Unlock()
	d.retire()
}

// allUsers returns the upstreams that derive from up.
func (up *upstream) allUsers() []*upstream {
	up.users.mu.RLock()
	defer up.users.mu.RUnlock()
	return slices.Collect(maps.Values(up.users.byUser))
}

// sweepUsers sweeps the derived upstreams, and retires those that hold nothing.
func (up *upstream) sweepUsers(ctx context.Context, now time.Time) {
	for _, d := range up.allUsers() {
		d.sweep(ctx, now)
		d.mu.Lock()
		empty := len(d.sessions)+len(d.listeners) == 0
		d.mu.Unlock()
		if empty && now.Sub(time.Unix(d.lastUsed.Load(), 0)) > sessionIdleTimeout {
			up.removeUser(d)
		}
	}
}

// A Scope describes which callers can get the same responses from an upstream.
type Scope struct {
	// Key is equal for callers that the server cannot tell apart. It changes with each login, and is
	// empty if the server sees only the gateway.
	Key string

	Personal bool // responses can depend on the user
}

func scopeOf(id identity) string {
	key := binary.BigEndian.AppendUint64(nil, id.login())
	return string(appendTexts(key, id.user.Issuer, id.user.Subject))
}

func appendTexts(b []byte, texts ...string) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(texts)))
	for _, text := range texts {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(text))), text...)
	}
	return b
}

// Scope returns the scope of c at an upstream. If c has to log in first, exchange.LoginOf recognizes
// the error.
func (u *Upstreams) Scope(alias string, c Caller) (Scope, error) {
	up, err := u.findFor(alias, &c)
	switch {
	case err != nil:
		return Scope{}, err
	case up.inClients:
		return Scope{Key: scopeOf(identity{user: c.Principal}) + c.process}, nil
	case up.processes && c.account != nil:
		return Scope{Key: scopeOf(identity{c.Principal, c.account}), Personal: true}, nil
	case up.rec.IdentifiesCallers():
		return Scope{Key: up.scope + senderKey(up.senderOf(&c)), Personal: true}, nil
	}
	return Scope{Key: up.scope, Personal: up.perUser()}, nil
}

// Login identifies the login of a personal account. It is 0 if s has no such account.
func (s Scope) Login() uint64 {
	if !s.Personal || len(s.Key) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64([]byte(s.Key[:8])) // see scopeOf
}

// AwaitLogin waits until user has an account at an upstream whose login is not rejected.
func (u *Upstreams) AwaitLogin(ctx context.Context, alias string, user record.Principal, rejected uint64) error {
	up, err := u.find(alias)
	if err != nil {
		return err
	}
	if connected, _, err := up.mode(); err != nil || !connected {
		return err
	}
	return u.accounts.Await(ctx, up.rec.Credential, user, rejected)
}

// Disconnected reports whether an upstream requires an account, and the user has none. An account whose
// login has expired is still connected.
func (u *Upstreams) Disconnected(alias string, user record.Principal) bool {
	up, err := u.find(alias)
	if err == nil {
		_, err = up.identify(&Caller{Principal: user, Request: new(exchange.Request)})
	}
	login, required := exchange.LoginOf(err)
	return required && login.Rejected == 0
}

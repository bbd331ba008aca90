package useraccount

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	exchangeRetry   = time.Second     // how long a failed exchange is cached
	defaultExchange = 5 * time.Minute // how long a token without an expiry is used
)

// An Exchanged provides the tokens that the identity provider issues for one user and one credential
// of kind exchange. They can be requested again at any time, so each node has its own, in memory.
type Exchanged struct {
	*Account   // at the identity provider
	credential *record.Credential

	busy   chan struct{} // capacity 1; held during an exchange
	latest atomic.Pointer[exchangeResult]
}

type exchangeResult struct {
	value     string // for the header
	err       error
	at, until time.Time
	changes   uint64 // entry.userChanges before the exchange
}

// issued records a successful exchange, and returns the result for a token that was requested at asked.
func (e *Exchanged) issued(alias string, token oauth.Token, asked time.Time, changes uint64) *exchangeResult {
	e.m.recordLogin(alias, e.entry.key.User, nil, false)
	life := cmp.Or(token.Lifetime, defaultExchange)
	return &exchangeResult{value: "Bearer " + token.Access, at: asked, until: asked.Add(life - min(life/5, time.Minute)), changes: changes}
}

// failed records the reason for a failure, and returns a result with which calls get err until retry has passed.
// own is set if the failure can be specific to the user.
func (e *Exchanged) failed(alias string, reason error, own bool, retry time.Duration, err error) *exchangeResult {
	e.m.recordLogin(alias, e.entry.key.User, reason, own)
	e.m.c.Logger.Warn("cannot exchange a user's token", "credential", e.credential.Name, "user", userText(e.entry.key.User), "reason", reasonOf(reason))
	return &exchangeResult{until: time.Now().Add(retry), err: err, changes: e.entry.userChanges.Load()}
}

// ErrNotSignedIn returns the error for a caller whose issuer cannot exchange tokens.
func ErrNotSignedIn(alias string) *fault.Error {
	return exchange.Login{}.Required("upstream %q needs a token from the identity provider, which this caller does not have", alias).
		WithHint("sign in through an identity provider in auth.sign_in.issuers")
}

// exchangedFor returns the same value for as long as c has the same revision.
func (a *Account) exchangedFor(c *record.Credential) *Exchanged {
	for {
		old, _ := a.exchanged.Load(c.Name)
		if e, ok := old.(*Exchanged); ok && e.credential.Revision >= c.Revision {
			return e
		}
		fresh := &Exchanged{Account: a, credential: c, busy: make(chan struct{}, 1)}
		if _, loaded := a.exchanged.LoadOrStore(c.Name, fresh); loaded && old != nil {
			a.exchanged.CompareAndSwap(c.Name, old, fresh)
		}
	}
}

func (a *Account) dropExchangedTokens() {
	for _, e := range a.exchanged.Range {
		e.(*Exchanged).latest.Store(nil)
	}
}

// Header returns the header with an exchanged token. Concurrent calls share one exchange.
func (e *Exchanged) Header(ctx context.Context, alias string) (name, value string, err error) {
	if _, err := e.current(alias); err != nil {
		return "", "", err
	}
	e.entry.lastUse.Store(time.Now().Unix())
	r := e.latest.Load()
	if r == nil || time.Now().After(r.until) || r.changes != e.entry.userChanges.Load() {
		select {
		case e.busy <- struct{}{}:
			defer func() { <-e.busy }()
		case <-ctx.Done():
			return "", "", context.Cause(ctx)
		}
		if newer := e.latest.Load(); newer != r && newer != nil {
			r = newer
		} else if r = e.exchange(ctx, alias); ctx.Err() == nil {
			e.latest.Store(r)
		}
	}
	return http.CanonicalHeaderKey(cmp.Or(e.credential.Header, "Authorization")), r.value, r.err
}

func (e *Exchanged) exchange(ctx context.Context, alias string) *exchangeResult {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	if e.credential.UsesIDJAG() {
		return e.redeemIDJAG(ctx, alias)
	}
	var token oauth.Token
	for retried := false; ; retried = true {
		_, subject, err := e.Account.Header(ctx, alias)
		if err != nil {
			return &exchangeResult{err: err}
		}
		asked, changes := time.Now(), e.entry.userChanges.Load()
		if token, err = e.m.issuers.Exchange(ctx, e.entry.key.User, strings.TrimPrefix(subject, "Bearer "), e.credential); err == nil {
			err = token.Check()
		}
		if err == nil {
			return e.issued(alias, token, asked, changes)
		}
		if retried || !oauth.GrantRejected(err) || !e.Account.Refused(subject) { // the user's token may have been revoked
			denied, _ := oauth.ExchangeDenied(err)
			return e.failed(alias, err, denied, exchangeRetry, unusable("cannot get a token for upstream %q from the identity provider: %s", alias, err).
				WithHint("try again; if this persists, an administrator must allow the gateway's client to exchange tokens for this server"))
		}
	}
}

// Refused discards a token that the upstream has rejected, unless it is new.
func (e *Exchanged) Refused(value string) bool {
	r := e.latest.Load()
	if r == nil || r.value != value {
		return true
	}
	if time.Since(r.at) < forcedPause {
		return false
	}
	e.latest.CompareAndSwap(r, nil)
	return true
}

// Unauthorized returns an error without a link, because a new sign-in would not help.
func (e *Exchanged) Unauthorized(alias string, _ bool) *fault.Error {
	if e.credential.UsesIDJAG() {
		return fault.New(fault.Unreachable, "upstream %q rejected the token from its authorization server (HTTP 401)", alias).
			WithHint("an administrator can correct its resource and scopes: mcpraft upstreams set %s --resource URL --scope SCOPE", alias)
	}
	return fault.New(fault.Unreachable, "upstream %q rejected the token from the identity provider (HTTP 401)", alias).
		WithHint("an administrator can correct its audience and scopes: mcpraft upstreams set %s --audience AUDIENCE --scope SCOPE", alias)
}

// LacksScopes returns nil, because only an administrator can change the scopes.
func (*Exchanged) LacksScopes(string, []string) *fault.Error { return nil }

// UseSignIn checks that the user of t can call an upstream with a credential of kind exchange. If
// t.Catalog is set, it makes that user's account list the upstream.
func (m *Manager) UseSignIn(ctx context.Context, t *Target, propose Proposer) error {
	c, err := m.connectionOf(ctx, t)
	switch {
	case err != nil:
		return err
	case c.Login == 0 || Unusable(&c) && !m.SignedIn(t, &c):
		return fault.New(fault.Precondition, "upstream %s needs your token from the identity provider, but you have not signed in", t.Upstream.Alias).WithHint("run: mcpraft login --sso")
	case !m.SignedIn(t, &c):
		return fault.New(fault.Precondition, "upstream %s needs a new ID token from the identity provider", t.Upstream.Alias).WithHint("run: mcpraft login --sso")
	case !t.Catalog:
		return nil
	}
	listing := t.Credential
	listing.Login.Catalog = t.User
	return propose(ctx, &fsm.PutCredential{Credential: listing, IfRevision: listing.Revision})
}

// Resource returns the resource for which the tokens are exchanged, or "" if there is none.
func (e *Exchanged) Resource() string { return e.credential.Resource }

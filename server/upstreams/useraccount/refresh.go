package useraccount

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/capacity"
)

const (
	// requestTimeout limits a refresh from before BeginRefresh until the provider's response. It is
	// below fsm.RefreshTakeover, so a process that was paused sends nothing after a takeover.
	requestTimeout = 30 * time.Second

	proposeTimeout = 5 * time.Second
	storeRetry     = 250 * time.Millisecond // between proposals of a result
	storeAtStop    = 10 * time.Second       // how long a stopping node keeps proposing a result
	watchInterval  = time.Second            // how often a refresh on another node is checked for a takeover

	// maxRefreshes limits a node's refreshes in flight. Each connection has at most one waiting.
	maxRefreshes = 256
)

// A refreshCause is the reason for a refresh.
type refreshCause string

const (
	refreshEarly    refreshCause = "early" // the token is in the last fifth of its life, and no call waits
	refreshExpired  refreshCause = "expired"
	refreshRejected refreshCause = "rejected"
	refreshCheck    refreshCause = "check" // the identity provider has to confirm the user
	refreshTest     refreshCause = "test"  // a login has to know whether the account works with the current client
)

// A refresh is this node's attempt to get a connection past one version of its tokens, either by
// sending the refresh token or by waiting for the node that does.
type refresh struct {
	cause refreshCause
	done  chan struct{}

	// These fields are set before done is closed.
	failure  string // "" if the tokens were replaced or the account ended
	response error  // the provider's error, if this node has sent the refresh token
}

// startRefresh returns the refresh of e, and starts it if none is in progress.
func (m *Manager) startRefresh(e *entry, version uint64, cause refreshCause) *refresh {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e.refresh != nil || cause == refreshEarly && time.Now().Before(e.retryAt) {
		return e.refresh
	}
	r := &refresh{cause: cause, done: make(chan struct{})}
	if m.stopped || m.entries[e.key.Encode()] != e {
		r.failure = "this node is stopping, or the account was disconnected"
		close(r.done)
		return r
	}
	e.refresh = r
	e.holders++
	m.refreshing.Go(func() {
		defer m.release(e)
		if err := supervise.Contain(func() error { return m.refreshFrom(e.key, version, r) }); err != nil {
			r.failure = reasonOf(err)
		}
		m.mu.Lock()
		e.refresh = nil
		if r.failure != "" {
			e.retryAt = time.Now().Add(watchInterval)
		}
		m.mu.Unlock()
		close(r.done)
	})
	return r
}

var errStopping = errors.New("this node is stopping")

// refreshFrom returns nil once the connection's tokens are no longer at version, or the user has to
// log in. It sends the refresh token at most once.
func (m *Manager) refreshFrom(key record.ConnectionKey, version uint64, r *refresh) error {
	sent, failuresBefore := false, uint32(0)
	for until := time.Now().Add(fsm.RefreshTakeover + requestTimeout); time.Now().Before(until); {
		e, changed := m.hold(key)
		m.release(e) // startRefresh holds it
		s, err := m.snapshot(key)
		if err != nil || s.account == nil || s.rec.Version != version {
			return err
		}
		state := &s.rec.Refresh
		due := !time.Now().Before(s.offsets.Date(fsm.RefreshDue(state)).Time())
		if state.Node == "" && state.Failures > failuresBefore && (sent || !due) {
			return errors.New(state.Reason)
		}
		if !sent && (due || m.abandoned(state)) {
			if sent, err = m.tryRefresh(s, r); err != nil {
				return err
			}
			if sent { // this replica may not have the result yet
				failuresBefore = state.Failures
			}
		}
		if wait.SleepOr(m.stopping, watchInterval, changed) != nil {
			return errStopping
		}
	}
	return errors.New("another node has not finished its refresh")
}

// abandoned reports whether the process that began a refresh will never finish it.
func (m *Manager) abandoned(r *record.Refresh) (gone bool) {
	if r.Node == "" || r.Process == m.c.Process {
		return r.Node != ""
	}
	_ = m.read(context.Background(), raftnode.Any, func(view *fsm.View) error { // on error, the takeover time applies
		member, err := view.Member(r.Node)
		gone = fault.Of(err) == fault.NotFound || err == nil && member.Process != r.Process
		return nil
	})
	return gone
}

// tryRefresh sends the refresh token of s and stores the result, unless another process is first.
func (m *Manager) tryRefresh(s *snapshot, r *refresh) (sent bool, err error) {
	old, err := m.open(&s.rec)
	if err != nil {
		return false, err
	}
	at, err := m.endpointOf(s.credential, s.rec.Upstream)
	if err != nil {
		return false, err
	}
	var slot capacity.Hold
	defer slot.Release()
	if err := m.slots.Acquire(m.stopping, &slot, capacity.Holder{User: capacity.User(s.rec.Key.User), Upstream: s.rec.Upstream}, 1); errors.Is(err, context.Canceled) {
		return false, errStopping
	} else if err != nil {
		return false, err
	}
	if now, err := m.snapshot(s.rec.Key); err != nil || now.rec.Version != s.rec.Version || now.rec.Refresh != s.rec.Refresh {
		return false, err // changed during the wait for a slot
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout) // not a caller's, which could end early
	defer cancel()
	err = m.propose(ctx, &fsm.BeginRefresh{Key: s.rec.Key, Version: s.rec.Version, Node: m.c.Node, Process: m.c.Process, Forced: r.cause == refreshRejected})
	if k := fault.Of(err); k == fault.Conflict || k == fault.Precondition || k == fault.NotFound {
		return false, nil
	}
	if err != nil {
		return false, errors.New("the cluster cannot record the refresh: " + reasonOf(err))
	}
	if s.rec.Refresh.Node != "" {
		m.metrics.takeovers.Inc()
	}
	asked := time.Now()
	var result *fsm.FinishRefresh
	var token oauth.Token
	if s.rec.Key.Credential == record.IssuerCredential {
		token, result, err = m.reconfirm(ctx, s, old, asked)
	} else {
		form := url.Values{"grant_type": {"refresh_token"}, "refresh_token": {old.Refresh}}
		if s.credential.Resource != "" {
			form.Set("resource", s.credential.Resource)
		}
		oauth.AdaptRefresh(form, s.credential.Login.Issuer, s.rec.Scopes)
		token, r.response = m.prober.RequestToken(ctx, at, form)
		result, err = m.resultOf(s, old, token, asked, r.response)
		if result.ClientRejected && s.mayPredateClient() && oauth.ClientAccepted(m.prober.Check(ctx, at)) {
			result.ClientRejected = false // the provider only rejects it for this token
			result.NeedsLogin = r.cause != refreshTest
		}
		if r.cause == refreshTest && (result.ClientRejected || !s.expired(time.Now())) { // one user's login must not end another user's account
			result.NeedsLogin, result.ClientRejected = false, false
		}
		if e, ok := errors.AsType[*oauth.Error](r.response); ok && e.Code == "invalid_target" && s.credential.Resource != "" {
			m.reportRejectedResource(s.credential, s.rec.Upstream, true)
		}
	}
	if err != nil {
		return true, err
	}
	m.metrics.refreshed(result, time.Since(asked))
	m.observer(s.rec.Upstream, s.rec.Key.User, true, result.Failure, result.NeedsLogin)
	if result.Failure != "" {
		m.c.Logger.Warn("cannot refresh a connection", "credential", s.credential.Name, "user", userText(s.rec.Key.User), "reason", result.Failure, "needs_login", result.NeedsLogin)
	}
	if err = m.store(result); fault.Of(err) == fault.NotFound && token.Access != "" { // a logout came first
		ctx, cancel := context.WithTimeout(context.Background(), revokeTimeout)
		defer cancel()
		m.revoke(ctx, s.credential, &s.rec, secrets{Access: token.Access, Refresh: token.Refresh})
	}
	if errors.Is(err, errStopping) {
		return true, err
	}
	if err == nil && result.NeedsLogin && s.rec.Key.Credential == record.IssuerCredential {
		m.removeRejected(s.rec.Key.User)
	}
	return true, nil // the record shows the outcome
}

// resultOf returns the command that stores a provider's response. A new refresh token is stored even
// if the rest of the response is unusable, because the old one may be spent.
func (m *Manager) resultOf(s *snapshot, old secrets, token oauth.Token, asked time.Time, failure error) (result *fsm.FinishRefresh, err error) {
	result = &fsm.FinishRefresh{Key: s.rec.Key, Version: s.rec.Version, Process: m.c.Process}
	if failure == nil {
		failure = token.Check()
		result.NeedsLogin = failure != nil // the login explains which tokens the gateway can use
	}
	if failure != nil {
		token.Access = ""
		result.Failure, result.ClientRejected = reasonOf(failure), oauth.ClientRejected(failure)
		// A dynamic client is registered again at the next login.
		result.NeedsLogin = result.NeedsLogin || oauth.GrantRejected(failure) || result.ClientRejected && s.credential.Login.Registration == record.RegistrationDynamic
	}
	if len(token.Refresh) > oauth.MaxTokenBytes {
		token.Refresh = ""
	}
	if token.Access != "" || token.Refresh != "" {
		token.Refresh = cmp.Or(token.Refresh, old.Refresh)                     // not every provider rotates it
		if failure == nil && s.rec.Key.Credential == record.IssuerCredential { // only then has the ID token been verified
			old.idToken = old.after(token, asked)
		}
		result.Tokens, err = m.tokensOf(s.rec.Key, token, asked, old)
	}
	return result, err
}

// tokensOf seals a response that was requested at asked, together with the ID token and the history of s.
func (m *Manager) tokensOf(key record.ConnectionKey, token oauth.Token, asked time.Time, s secrets) (t record.Tokens, err error) {
	t = record.Tokens{Issued: record.LogTimeAt(asked), Refreshable: token.Refresh != ""}
	if token.Lifetime > 0 {
		t.Expires = t.Issued.Add(token.Lifetime)
	}
	s.Access, s.Refresh = token.Access, token.Refresh
	t.Sealed, err = m.seal(key, s)
	return t, err
}

// store proposes a result until the state machine accepts or rejects it. Repeating it is safe: new
// tokens change the version, and a failure ends this process's refresh. It gives up only if the node
// is stopping.
func (m *Manager) store(result *fsm.FinishRefresh) error {
	var giveUp time.Time
	for {
		err := m.propose(context.Background(), result)
		switch fault.Of(err) {
		case 0, fault.NotFound, fault.Precondition, fault.Fenced, fault.Invalid, fault.TooLarge:
			return err
		}
		select {
		case <-m.stopping.Done():
			giveUp = cmp.Or(giveUp, time.Now().Add(storeAtStop))
		default:
		}
		if !giveUp.IsZero() && time.Now().After(giveUp) {
			m.c.Logger.Error("cannot store refreshed tokens before stopping; the user may have to log in again", "credential", result.Key.Credential, "user", userText(result.Key.User), "error", err)
			return errStopping
		}
		_ = wait.Sleep(context.Background(), storeRetry) // never fails
	}
}

// client returns the OAuth client of a credential.
func (m *Manager) client(c *record.Credential) (oauth.Client, error) {
	client := oauth.Client{ID: c.ClientID, AuthMethod: c.Login.AuthMethod}
	if len(c.Secret) == 0 {
		return client, nil
	}
	secret, err := m.keys.Open(record.PurposeCredential, []byte(c.Name), c.Secret)
	client.Secret = string(secret)
	return client, err
}

// reasonOf returns a short description of err without addresses.
func reasonOf(err error) string {
	text := oauth.Reason(err).Error()
	if _, ok := errors.AsType[*url.Error](err); ok {
		text = "cannot reach the token endpoint: " + text
	} else if f, ok := errors.AsType[*fault.Error](err); ok {
		text = f.Message
	}
	if record.ValidText("reason", text, record.MaxConnectionReason) != nil {
		return "the token endpoint sent an invalid response"
	}
	return text
}

func userText(user record.Principal) string {
	if user == (record.Principal{}) {
		return "shared"
	}
	return user.Issuer + "#" + user.Subject
}

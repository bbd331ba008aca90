package useraccount

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

// A signed-in user also has a connection to the identity provider. It is refreshed like any other
// connection, and each refresh also confirms the user and updates the user's groups.

// Issuers sends requests to users' identity providers. *auth.Auth implements it.
type Issuers interface {
	SignsIn(issuer string) bool
	SignInClient(issuer string) string
	Reconfirm(ctx context.Context, user record.Principal, old oauth.Token) (oauth.Token, *record.Profile, error)
	Exchange(ctx context.Context, user record.Principal, token string, c *record.Credential) (oauth.Token, error)
	RevokeAtIssuer(ctx context.Context, user record.Principal, token, hint string) error
}

// issuerCredential is the credential of every connection to an identity provider. The real client is
// in the node's configuration.
var issuerCredential = &record.Credential{Name: record.IssuerCredential, Kind: record.CredentialLogin, Login: record.Login{Personal: true}}

// SaveIdentity stores the tokens and profile of a user who has just signed in at the identity provider.
func (m *Manager) SaveIdentity(ctx context.Context, user record.Principal, profile record.Profile, token oauth.Token, propose Proposer) error {
	if err := m.countChange(user); err != nil {
		return err
	}
	if token.Check() != nil || len(token.Refresh) > oauth.MaxTokenBytes {
		return fault.New(fault.Unreachable, "the identity provider did not return a bearer token of at most %d bytes", oauth.MaxTokenBytes)
	}
	key := record.IssuerKey(user)
	now := time.Now()
	s := secrets{idToken: idToken{NoID: true}.after(token, now)}
	if old, err := m.snapshot(key); err == nil { // otherwise the earlier token only stays valid
		s.Replaced = m.withReplaced(&old.rec)
	}
	tokens, err := m.tokensOf(key, token, now, s)
	if err != nil {
		return err
	}
	return propose(ctx, &fsm.PutConnection{Connection: record.Connection{Key: key, Tokens: tokens}, Profile: &profile})
}

// reconfirm is the refresh of a connection to an identity provider.
func (m *Manager) reconfirm(ctx context.Context, s *snapshot, old secrets, asked time.Time) (oauth.Token, *fsm.FinishRefresh, error) {
	token, profile, failure := m.issuers.Reconfirm(ctx, s.rec.Key.User, oauth.Token{Access: old.Access, Refresh: old.Refresh, ID: old.ID})
	result, err := m.resultOf(s, old, token, asked, failure)
	result.Profile = profile
	return token, result, err
}

// removeRejected removes the connection of a user that the identity provider has rejected, which
// records that in the audit log. The user's sign-ins have already ended, so a failure is harmless.
func (m *Manager) removeRejected(user record.Principal) {
	ctx, cancel := context.WithTimeout(context.Background(), proposeTimeout+revokeTimeout)
	defer cancel()
	err := m.signOut(ctx, user, true, func(ctx context.Context, c fsm.Command) error {
		_, err := m.node.Propose(ctx, raftnode.Request{Actor: m.c.Actor, Origin: record.Origin{Action: "signins.rejected"}, Command: c})
		return err
	})
	if err != nil {
		m.c.Logger.Warn("cannot remove the tokens of a rejected user", "user", userText(user), "error", err)
	}
}

// A Standing is what the cluster knows about a user's account at the identity provider.
type Standing struct {
	Checked   time.Time // when the provider last confirmed the user
	Checkable bool      // the provider can be asked again
	Failure   error     // why a check that was due has failed; the provider may be unavailable
}

// ErrSignedOut reports that the identity provider has rejected a user, or that the user has no
// connection to it.
var ErrSignedOut = errors.New("the user has to sign in again")

// Check asks the identity provider to confirm user, unless it has done so within maxAge. If ctx ends
// first, the check continues in the background.
func (m *Manager) Check(ctx context.Context, user record.Principal, maxAge time.Duration) (Standing, error) {
	key := record.IssuerKey(user)
	s, err := m.snapshot(key)
	if err == nil && s.account == nil { // the sign-in may have just finished on another node
		var view *fsm.View
		if view, err = m.newest.Read(ctx); err == nil {
			view.Close()
			s, err = m.snapshot(key)
		}
	}
	if err != nil {
		return Standing{}, err
	}
	var failure error
	checkable := s.checkable()
	if s.checkDue(maxAge) {
		r := m.startRefresh(s.account.entry, s.rec.Version, refreshCheck)
		select {
		case <-r.done:
			failure = errors.New(cmp.Or(r.failure, "it did not confirm the user"))
		case <-ctx.Done():
			failure = errors.New("it did not respond in time")
		}
		before := s.rec.Checked
		if s, err = m.snapshot(key); err != nil {
			return Standing{}, err
		}
		if s.rec.Checked != before {
			failure = nil
		} else if s.rec.Refresh.Reason != "" {
			failure = errors.New(s.rec.Refresh.Reason)
		}
	}
	if s.account == nil {
		return Standing{}, ErrSignedOut
	}
	return Standing{Checked: s.offsets.Date(s.rec.Checked).Time(), Checkable: checkable, Failure: failure}, nil
}

// StartCheck is like Check, but does not wait. The check records its result.
func (m *Manager) StartCheck(user record.Principal, maxAge time.Duration) {
	if s, err := m.snapshot(record.IssuerKey(user)); err == nil && s.checkDue(maxAge) {
		m.startRefresh(s.account.entry, s.rec.Version, refreshCheck)
	}
}

func (s *snapshot) checkable() bool { return s.rec.Tokens.Refreshable || s.rec.Tokens.Expires == 0 }

func (s *snapshot) checkDue(maxAge time.Duration) bool {
	return s.account != nil && s.checkable() && time.Since(s.offsets.Date(s.rec.Checked).Time()) > maxAge
}

// SignOut ends all sign-ins of a user, and removes the user's connection to the identity provider.
func (m *Manager) SignOut(ctx context.Context, user record.Principal, propose Proposer) error {
	return m.signOut(ctx, user, false, propose)
}

func (m *Manager) signOut(ctx context.Context, user record.Principal, onlyRejected bool, propose Proposer) error {
	var c record.Connection
	var u record.User
	err := m.read(ctx, raftnode.Linearizable, func(view *fsm.View) (err error) {
		if c, err = view.Connection(0, record.IssuerKey(user)); err == nil {
			u, err = view.User(0, user)
		}
		return err
	})
	if fault.Of(err) == fault.NotFound || err == nil && onlyRejected && !c.NeedsLogin {
		return nil
	}
	if err == nil && len(u.SignIns) > 0 { // the removal also ends them, but it yields to a concurrent sign-in
		err = propose(ctx, &fsm.EndSignIns{IDs: u.SignIns})
	}
	if err == nil {
		_, err = m.Remove(ctx, []record.Connection{c}, propose)
	}
	return err
}

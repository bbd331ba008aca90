package useraccount

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
)

// LacksScopes records that the upstream asked for scopes, so that the next login requests them. It
// returns the error for the request, or nil if a login cannot add them.
func (a *Account) LacksScopes(alias string, scopes []string) *fault.Error {
	s, err := a.current(alias)
	if err != nil || s.credential.Kind != record.CredentialLogin {
		return nil
	}
	missing := without(scopes, s.rec.Scopes)
	unlisted := without(missing, s.credential.Scopes)
	if len(missing) == 0 || len(without(unlisted, a.m.historyOf(&s.rec).Denied)) < len(unlisted) {
		return nil
	}
	if wanted := union(s.rec.WantedScopes, missing); len(wanted) > len(s.rec.WantedScopes) {
		update := fsm.ConnectionUpdate{Key: s.rec.Key, WantedScopes: wanted}
		if len(union(s.rec.Scopes, wanted)) > record.MaxConnectionScopes || a.m.propose(a.ctx, &fsm.UpdateConnections{Updates: []fsm.ConnectionUpdate{update}}) != nil {
			return nil
		}
	}
	return a.m.accountError(alias, s, false, "needs more permissions")
}

// historyOf returns the history of c, or the zero value if c does not exist or cannot be decrypted.
func (m *Manager) historyOf(c *record.Connection) history {
	if c.Login == 0 {
		return history{}
	}
	s, _ := m.open(c) // a new login replaces unreadable tokens
	return s.history
}

// scopesFor returns the scopes of a login that replaces old: the current scopes of c, and those that
// the upstream has asked this user for.
func (m *Manager) scopesFor(c *record.Credential, old *record.Connection) []string {
	h := m.historyOf(old)
	extra := h.Extra
	if !Unusable(old) { // a scope that was never granted must not prevent the user from reconnecting
		extra = union(extra, old.WantedScopes)
	}
	if all := union(c.Scopes, without(extra, h.Denied)); len(all) <= record.MaxConnectionScopes {
		return all
	}
	return c.Scopes
}

// forgetDeniedScopes handles a failed login. If the provider may have rejected a scope of a.Extra,
// it records that, and returns an explanation. Otherwise it returns nil.
func (m *Manager) forgetDeniedScopes(ctx context.Context, t *Target, a *Attempt, failure error) error {
	denied, _ := errors.AsType[*oauth.DeniedError](failure)
	extra := a.Extra
	a.Withheld = slices.Contains(a.Scopes, oauth.OfflineAccess) && oauth.WithholdsOfflineAccess(failure)
	if len(extra) == 0 || (denied == nil || denied.IsOutage()) && !oauth.WithholdsOfflineAccess(failure) {
		return nil
	}
	old, err := m.connectionOf(ctx, t)
	if err != nil || old.Login == 0 {
		return err
	}
	s, err := m.open(&old)
	if err != nil {
		return err
	}
	if added := without(extra, s.Extra); len(added) > 0 { // the other scopes were granted before
		extra = added
	}
	s.Denied = union(s.Denied, extra)
	if err := m.replaceSecrets(ctx, &old, s); err != nil {
		return err
	}
	return fault.New(fault.Invalid, "cannot connect to %s with the additional scopes %.300s: %v", a.Alias, strings.Join(extra, " "), failure).
		WithHint("the next login omits them; an administrator can add them to the scopes of: mcpraft upstreams set %s --scope SCOPE", a.Alias)
}

// replaceSecrets stores s, which has the tokens of c and another history. It has no effect after a refresh of c.
func (m *Manager) replaceSecrets(ctx context.Context, c *record.Connection, s secrets) error {
	sealed, err := m.seal(c.Key, s)
	if err != nil {
		return err
	}
	return m.propose(ctx, &fsm.UpdateConnections{Updates: []fsm.ConnectionUpdate{{Key: c.Key, Version: c.Version, Resealed: sealed}}})
}

// union returns the distinct scopes of lists, in order of first appearance.
func union(lists ...[]string) (all []string) {
	for _, scope := range slices.Concat(lists...) {
		if !slices.Contains(all, scope) {
			all = append(all, scope)
		}
	}
	return all
}

// without returns the scopes that are not in removed.
func without(scopes, removed []string) []string {
	return slices.DeleteFunc(slices.Clone(scopes), func(scope string) bool { return slices.Contains(removed, scope) })
}

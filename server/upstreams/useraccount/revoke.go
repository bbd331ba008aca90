package useraccount

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	revokeTimeout  = 5 * time.Second // for all revocations of one request
	maxRevocations = 16              // in flight for one request

	// Limits on the tokens of earlier logins in one connection. The oldest are dropped.
	maxReplaced      = 8
	maxReplacedBytes = 4 << 10
)

// Revoke asks the provider to revoke the tokens of connections that a change to their credential
// has invalidated. old is the credential before that change.
func (m *Manager) Revoke(ctx context.Context, old *record.Credential, list []record.Connection) {
	m.revokeAll(ctx, list, func(string) (*record.Credential, error) { return old, nil })
}

// revokeAll revokes as many tokens as it can within revokeTimeout, and returns their number.
func (m *Manager) revokeAll(ctx context.Context, list []record.Connection, credential func(name string) (*record.Credential, error)) int {
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	var all errgroup.Group
	all.SetLimit(maxRevocations)
	var revoked atomic.Int64
	for i := 0; i < len(list) && ctx.Err() == nil; i++ {
		all.Go(func() error {
			c, err := credential(list[i].Key.Credential)
			if err != nil || !list[i].ValidFor(c) { // the endpoint may now be another provider's
				return nil //nolint:nilerr // revocation is optional
			}
			if s, err := m.open(&list[i]); err == nil && m.revoke(ctx, c, &list[i], s) {
				revoked.Add(1)
			}
			return nil
		})
	}
	_ = all.Wait() // no goroutine fails
	return int(revoked.Load())
}

// revoke asks the provider to revoke the tokens of a removed connection, and reports whether it did.
// Revoking a refresh token also revokes its access tokens (RFC 7009, section 2.1). If that could end another
// connection, the tokens are revoked with that connection instead.
func (m *Manager) revoke(ctx context.Context, c *record.Credential, removed *record.Connection, s secrets) bool {
	user := removed.Key.User
	if c != issuerCredential && c.Login.RevokeURL == "" {
		return false
	}
	if other, shares := m.sharesGrant(ctx, c, removed); shares {
		if held, err := m.open(&other); err == nil && c != issuerCredential { // only the issuer receives the tokens of a sign-in
			held.Replaced = newestTokens(union(held.Replaced, s.Replaced, []string{cmp.Or(s.Refresh, s.Access)}))
			_ = m.replaceSecrets(ctx, &other, held) // revocation is optional
		}
		return false
	}
	at, err := m.endpointOf(c, removed.Upstream)
	send := func(token, hint string) error {
		if c == issuerCredential {
			return m.issuers.RevokeAtIssuer(ctx, user, token, hint)
		}
		return oauth.Revoke(ctx, at.HTTP, c.Login.RevokeURL, at.Client, token, hint)
	}
	hint := "refresh_token"
	if s.Refresh == "" {
		hint = "access_token"
	}
	if err == nil {
		err = send(cmp.Or(s.Refresh, s.Access), hint)
		for _, token := range s.Replaced {
			_ = send(token, hint) // some providers fail for a token that has already ended
		}
	}
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		m.c.Logger.Warn("cannot revoke the tokens of a removed connection", "credential", c.Name, "reason", reasonOf(err))
	}
	return err == nil
}

// withReplaced returns the tokens of earlier logins for the connection that replaces old. They are
// revoked only with that connection, because many providers would also revoke the new login.
func (m *Manager) withReplaced(old *record.Connection) []string {
	if old.Login == 0 {
		return nil
	}
	s, err := m.open(old)
	if err != nil {
		return nil
	}
	tokens := s.Replaced
	if !Unusable(old) {
		tokens = union(tokens, []string{cmp.Or(s.Refresh, s.Access)})
	}
	return newestTokens(tokens)
}

func newestTokens(tokens []string) []string {
	for len(tokens) > maxReplaced || len(strings.Join(tokens, "")) > maxReplacedBytes {
		tokens = tokens[1:]
	}
	return tokens
}

// sharesGrant reports whether revoking a token of removed, whose credential is c, could end another connection,
// and returns that connection if it is known. Keycloak ends a user's whole session with a client, and Google the
// grants to all clients of a project. A shared account counts as that of the administrator who connected it. At
// Google it can be anyone's, so any other client of the project counts for it.
func (m *Manager) sharesGrant(ctx context.Context, c *record.Credential, removed *record.Connection) (other record.Connection, shares bool) {
	user, issuer, client := cmp.Or(removed.Key.User, removed.By), c.Login.Issuer, c.ClientID
	if c == issuerCredential {
		issuer, client = user.Issuer, m.issuers.SignInClient(user.Issuer)
	}
	google := oauth.IsGoogle(issuer)
	anyone := google && removed.Key.User == record.Principal{}
	sameClient := func(otherIssuer, tokenURL, id string) bool {
		if google {
			return oauth.IsGoogle(otherIssuer) && id != "" && oauth.SameGoogleProject(client, id)
		}
		return id == client && (issuer != "" && otherIssuer == issuer || tokenURL != "" && tokenURL == c.TokenURL)
	}
	err := m.read(ctx, raftnode.Linearizable, func(view *fsm.View) error {
		connected := func(of *record.Credential) bool {
			key, _ := of.ConnectionOf(user)
			found, err := view.Connection(0, key)
			if fault.Of(err) != fault.NotFound && found.ValidFor(of) && !Unusable(&found) && (of.Login.Personal || found.By == user || anyone) {
				other = found
			}
			return other.Login != 0
		}
		shares = anyone && sameClient(oauth.GoogleIssuer, "", m.issuers.SignInClient(oauth.GoogleIssuer)) ||
			sameClient(user.Issuer, "", m.issuers.SignInClient(user.Issuer)) && connected(issuerCredential)
		for of, err := range view.Credentials(0, "") {
			if err != nil || shares {
				return err
			}
			elsewhere := c != issuerCredential && of.Login.RevokeURL != "" && of.Login.RevokeURL != c.Login.RevokeURL // it must not receive the tokens
			if of.Kind == record.CredentialLogin && !elsewhere && sameClient(of.Login.Issuer, of.TokenURL, of.ClientID) {
				shares = connected(&of) || anyone && of.Login.Personal
			}
		}
		return nil
	})
	return other, shares || err != nil
}

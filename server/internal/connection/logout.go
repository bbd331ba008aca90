package connection

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/oauth"
	"github.com/mcpraft/mcpraft/raftnode"
)

const (
	revokeTimeout  = 5 * time.Second // for all revocations of one request
	maxRevocations = 16              // in flight for one request
)

// A Removal is the result of removing connections.
type Removal struct {
	Removed int
	Revoked int // connections whose provider confirmed the revocation of their tokens
}

// Remove removes connections, and then asks their providers to revoke the tokens, because backups
// retain them. A failed revocation is not an error.
func (m *Manager) Remove(ctx context.Context, list []record.Connection, propose Proposer) (r Removal, err error) {
	for batch := range slices.Chunk(list, fsm.MaxConnectionBatch) {
		if err = propose(ctx, removalOf(batch)); err != nil {
			break
		}
		r.Removed += len(batch)
	}
	r.Revoked = m.revokeAll(ctx, list[:r.Removed], m.credential)
	return r, err
}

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
			if s, err := m.open(&list[i]); err == nil && m.revoke(ctx, c, list[i].Key.User, s) {
				revoked.Add(1)
			}
			return nil
		})
	}
	_ = all.Wait() // no goroutine fails
	return int(revoked.Load())
}

func removalOf(list []record.Connection) *fsm.RemoveConnections {
	c := new(fsm.RemoveConnections)
	for i := range list {
		c.Connections = append(c.Connections, fsm.ConnectionAt{Key: list[i].Key, Login: list[i].Login})
	}
	return c
}

// Logout removes the connection of t, if it exists.
func (m *Manager) Logout(ctx context.Context, t *Target, propose Proposer) (Removal, error) {
	if t.Credential.Kind == record.CredentialExchange {
		return Removal{}, fault.New(fault.Unsupported, "upstream %s uses your sign-in, and has no account to disconnect", t.Upstream.Alias).WithHint("to end all of a user's sign-ins, run: mcpraft auth sign-out USER")
	}
	c, err := m.connectionOf(ctx, t)
	if err != nil || c.Login == 0 {
		return Removal{}, err
	}
	return m.Remove(ctx, []record.Connection{c}, propose)
}

// RemoveUser removes a user's connections to all upstreams.
func (m *Manager) RemoveUser(ctx context.Context, user record.Principal, propose Proposer) (Removal, error) {
	var list []record.Connection
	err := m.read(ctx, raftnode.Linearizable, func(view *fsm.View) error {
		for of, err := range view.Credentials(0, "") {
			if err != nil {
				return err
			}
			c, err := view.Connection(0, record.ConnectionKey{Credential: of.Name, User: user})
			if err == nil {
				list = append(list, c)
			} else if fault.Of(err) != fault.NotFound {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return Removal{}, err
	}
	return m.Remove(ctx, list, propose)
}

// revoke asks the provider to revoke a connection's tokens, and reports whether it did. Revoking a
// refresh token also revokes its access tokens (RFC 7009, section 2.1).
func (m *Manager) revoke(ctx context.Context, c *record.Credential, user record.Principal, s secrets) bool {
	token, hint := s.Refresh, "refresh_token"
	if token == "" {
		token, hint = s.Access, "access_token"
	}
	client, err := m.client(c)
	switch {
	case c == issuerCredential:
		err = m.c.Issuers.RevokeAtIssuer(ctx, user, token, hint)
	case c.Login.RevokeURL == "":
		err = errors.ErrUnsupported
	case err == nil:
		err = oauth.Revoke(ctx, m.http, c.Login.RevokeURL, client, token, hint)
	}
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		m.c.Logger.Warn("cannot revoke the tokens of a removed connection", "credential", c.Name, "reason", reasonOf(err))
	}
	return err == nil
}

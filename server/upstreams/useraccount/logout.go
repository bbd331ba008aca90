package useraccount

import (
	"context"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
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

package useraccount

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/wait"
)

const (
	// rejectedReason is stored as a failed refresh, because the tokens cannot be refreshed.
	rejectedReason = "the server rejected it (HTTP 401)"

	rejectionPause = time.Second // between the commits of a node, for a server that rejects only some calls
)

// IsRejected reports whether the upstream rejected the latest use of an API key, or of a token that cannot be
// refreshed. Calls still send it, because the fault may be the upstream's.
func IsRejected(c *record.Connection) bool { return c.Refresh.Reason == rejectedReason }

// Accepted records that the upstream has served a call with the account.
func (a *Account) Accepted() {
	if s := a.entry.loaded.Load(); s != nil && s.account == a && IsRejected(&s.rec) {
		a.m.queueRejection(&fsm.FinishRefresh{Key: s.rec.Key, Version: s.rec.Version, Tokens: s.rec.Tokens})
	}
}

// queueRejection queues the command that sets or clears IsRejected. The queue has one entry for each connection.
func (m *Manager) queueRejection(c *fsm.FinishRefresh) {
	m.rejections.Store(c.Key, c)
	wait.Wake(m.rejected)
}

// commitRejections commits the queue until ctx is done. The next call repeats a command that fails.
func (m *Manager) commitRejections(ctx context.Context) {
	for wait.For(ctx, m.rejected) == nil {
		for key, c := range m.rejections.Range {
			m.rejections.CompareAndDelete(key, c)
			if err := m.propose(ctx, c.(*fsm.FinishRefresh)); err != nil {
				m.c.Logger.Debug("cannot record whether a server accepts a key", "error", err)
			}
		}
		_ = wait.Sleep(ctx, rejectionPause) // the loop checks ctx
	}
}

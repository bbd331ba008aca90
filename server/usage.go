package server

import (
	"context"
	"errors"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/catalog"
	"github.com/mcpraft/mcpraft/server/exchange"
	"github.com/mcpraft/mcpraft/server/internal/observability/usage"
)

// opFlushUsage makes a node commit its usage counts (docs/format/peer.md).
const opFlushUsage = raftnode.FirstOp + 136

// buildUsage creates the recorder of usage history.
func (s *dataPlane) buildUsage(self record.Principal) {
	s.usage = usage.New(required(usage.Config{
		Replica: s.node, Actor: self, Dir: s.c.Node.Dir, Mode: s.audit.UsageMode, Logger: s.log,
		Catalog: func() *catalog.Edition { return s.catalog.Now() },
	}))
	s.node.Watch(s.usage.Changed)
	s.node.Duty("usage", s.usage.Maintain)
}

// messageEnded counts and audits a message. Audit rules do not affect the count.
func (s *dataPlane) messageEnded(m *exchange.Message, method, endpoint string) {
	s.outcomes.Message(m)
	s.usage.Count(m)
	s.audit.Message(m, method, endpoint)
}

// partEnded is like messageEnded, for one resource of a subscription.
func (s *dataPlane) partEnded(m *exchange.Message) {
	s.usage.Count(m)
	s.audit.Part(m)
}

// flushUsage commits this node's counts, and the names and groups of their users. It reports success.
func (s *dataPlane) flushUsage(ctx context.Context) bool {
	return errors.Join(s.usage.Flush(ctx), s.users.Flush(ctx)) == nil
}

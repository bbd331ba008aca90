package upstream

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	unsolicitedWait = 10 * time.Second       // how long an unsolicited request waits for a listener
	unsolicitedPoll = 100 * time.Millisecond // interval between checks for a listener
)

// handleUnsolicited handles a server-to-client request that belongs to no call. It forwards the
// request to the listening client, which may respond after it stops listening. If no client is
// listening, handleUnsolicited waits for one. Servers request roots right after initialization and
// may never ask again, while the client opens its stream slightly later.
func (ch *channel) handleUnsolicited(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	waiting, cancel := context.WithTimeout(ctx, unsolicitedWait)
	defer cancel()
	for !ch.shared && !ch.withholds(m) {
		if ask := ch.mux.ListenerHandler(); ask != nil {
			return ask(ctx, m)
		}
		if wait.Sleep(waiting, unsolicitedPoll) != nil {
			break
		}
	}
	ch.up.metrics.serverRequestRejected()
	return nil, ch.up.noClientError(m)
}

// requeueUnsolicited requeues an unanswered roots/list request of a call as an unsolicited request,
// and reports whether it did. The server needs the roots regardless of what happens to that call.
func (ch *channel) requeueUnsolicited(m *mcp.Message) bool {
	if ch == nil || ch.shared || m.Method() != mcp.RootsList || ch.ended() {
		return false
	}
	ch.serverRequests.start(context.Background(), m)
	return true
}

// rejectUnattributed rejects a request on the GET stream that cannot be matched to one call.
func (up *upstream) rejectUnattributed(_ context.Context, m *mcp.Message) (*mcp.Message, error) {
	up.metrics.serverRequestRejected()
	e := up.noClientError(m)
	e.Message += ": the request arrived on the GET stream, and cannot be matched to a call; to give each call a separate session, run: mcpraft upstreams set " + up.rec.Alias + " --session-mode per_call"
	return mcp.Failed(m.ID(), e), nil
}

// noClientError returns the error for a server-to-client request that no client can receive.
func (up *upstream) noClientError(m *mcp.Message) *mcp.Error {
	text := "no client is available to respond to " + m.Method()
	if advice := up.capabilityAdvice(m.Method() == mcp.RootsList); advice != "" {
		text += ": " + advice
	}
	return &mcp.Error{Code: mcp.CodeMethodNotFound, Message: text}
}

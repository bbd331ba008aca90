package approval

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/base/handoff"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Grant is the right to send Request once. Its holder must call Finish, Interrupt or Return.
type Grant struct {
	ID      record.ApprovalID
	Request *mcp.Message // with the arguments that the approvers saw

	// Missed, if not nil, is the response to an identical call whose client may have given up. There is
	// then no Request, and nothing to finish.
	Missed *mcp.Message

	// Credentials are the upstream's credentials in Missed. They may have been replaced since that call.
	Credentials []string

	approvals *Approvals
	use       fsm.UseApproval
	decisions []record.Decision // nil for a later round
	received  time.Time
	sender    record.ID
	result    *handoff.Entry // for a retry; see missed.go
}

// use commits a UseApproval, and returns the right to send the request of c with params and arguments.
func (a *Approvals) use(ctx context.Context, c *Call, command fsm.UseApproval, params, arguments []byte) (*Grant, error) {
	rand.Read(command.Attempt[:])
	grant := &Grant{ID: command.ID, Request: c.Request.WithParams(mcp.WithField(params, arguments, "arguments")), approvals: a, use: command, received: c.Received, sender: c.Sender}
	// The entry precedes the commit, so that a retry that sees the use also finds the entry.
	grant.result = a.handoffs.Add(handoff.Offer{Key: resultKey(c), User: c.Caller.Principal, Since: c.Received})
	_, err := a.node.Propose(ctx, raftnode.Request{Actor: a.c.Actor, Command: &command})
	if kind := fault.Of(err); kind == fault.OutcomeUnknown || kind == fault.Timeout {
		grant.Return(ctx)
	}
	if err != nil {
		grant.DropResult()
		return nil, err
	}
	if command.Round == 0 {
		a.outcomes.WithLabelValues(record.ApprovalUsed.String()).Inc()
	}
	return grant, nil
}

// Starts reports whether Request is the first round of its call.
func (g *Grant) Starts() bool { return g.use.Round == 0 }

// ApproverBlocked reports whether a user who approved the call has been blocked since.
func (g *Grant) ApproverBlocked() bool {
	return slices.ContainsFunc(g.decisions, g.approvals.byBlocked)
}

// Finish returns the upstream's response m for the client. m is nil if the call has failed. If the
// upstream asks for input, the response carries the request state for the next round. credentialsIn
// returns the upstream's credentials that a message contains.
func (g *Grant) Finish(m *mcp.Message, credentialsIn func([]byte) []string) *mcp.Message {
	if m == nil || !m.NeedsInput() {
		g.retainIfLate(m, credentialsIn)
		return m
	}
	g.DropResult()
	next := round{id: g.ID, number: g.use.Round + 1}
	next.upstream, _ = mcp.RequestState(m.Result())
	return m.WithResult(mcp.WithField(m.Result(), mcp.Quote(next.encode(g.approvals.keys, g.use.Binding)), "requestState"))
}

// returnWait is how long Return waits for a leader.
const returnWait = 2 * time.Second

// Return makes the approval usable again. Call it only if the upstream certainly did not receive the
// request. If it fails, the next identical call needs a new approval.
func (g *Grant) Return(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), returnWait)
	defer cancel()
	defer g.DropResult()
	c := &g.approvals.c
	if _, err := g.approvals.node.Propose(ctx, raftnode.Request{Actor: c.Actor, Command: &fsm.ReturnApproval{ID: g.ID, Attempt: g.use.Attempt}}); err != nil {
		c.Logger.Debug("cannot return an unused approval", "approval", g.ID.String(), "err", err)
	}
}

package router

import (
	"context"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// An owner checks its tasks like other calls (revocation.go). The leader checks the tasks that have no
// owner, and therefore no token.

// creatorOf returns the parts of its caller that a task stores.
func creatorOf(t *task.Task) exchange.Caller {
	return exchange.Caller{
		Principal: t.Principal,
		ClientID:  t.Request.Client.ID,
		Delegated: t.Request.Client.Delegated,
		Creators:  t.Request.Creators,
		Holding:   t.Request.Holding(),
	}
}

// isTaskRevoked checks a task that has no owner.
func (r *Router) isTaskRevoked(ctx context.Context, t *task.Task) (bool, error) {
	creator := creatorOf(t)
	switch {
	case r.access.Now().Blocked(&creator) != nil, r.dispatcher.Removed(t.Server), r.dispatcher.Disconnected(t.Server, t.Principal):
		return true, nil
	case t.IsClaim(), t.State.Checkpoint.Approval != 0: // nothing runs until an authorized request continues it
		return false, nil
	}
	act := access.Act{On: t.Resource()}
	if t.Endpoint != t.Server && r.mayExpose(t.Endpoint, act.On) {
		act.Via = t.Endpoint
	}
	return r.access.RulesOut(ctx, &creator, &act)
}

// mayExpose reports whether the virtual server via still includes the tool, or the catalog cannot tell yet.
func (r *Router) mayExpose(via string, tool record.Pattern) bool {
	view, ok := r.catalog.Now().Virtual(via)
	if !ok {
		return r.catalog.Err() != nil
	}
	s, listed := view.Slice(tool.Server)
	return view.Virtual.Selects(tool.What, tool.Server, tool.Name) || listed && s.Tool(tool.Name) != nil
}

// cancelAtUpstream cancels the call of a revoked task that had no owner. It does not block, so a hung
// upstream delays no other revocation.
func (r *Router) cancelAtUpstream(t *task.Task) {
	from := t.State.Checkpoint
	if !from.InFlight() || !t.Request.Sender.IsZero() { // only its client can name a client's process
		return
	}
	request := t.Request
	if from.Modern { // the upstream needs no session, and the client's session can have ended with its node
		request.Session = ""
	}
	q := &exchange.Request{ID: request.ID, Alias: t.Endpoint, Caller: creatorOf(t)}
	to := r.continuing(dispatch.ForUpstream(t.Server, false, mcp.Request(mcp.NumberID(0), mcp.Ping, nil)), t) // it cannot send a call
	r.background.run(func(lifetime context.Context) {
		b := r.newBackgroundCall(lifetime, q, to, upstream.Caller{})
		b.cancel(errRevoked) // a call that continues in this state sends only its cancellation
		_, _ = b.continueFrom(request, from)
	})
}

package router

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/task"
)

// A client can read the content of a task long after the guardrails have checked it. Each read therefore
// passes through dispatch.CheckStored. m is the client's request.

// response returns the response of a task that has ended, for the request m.
func (p *polledTask) response(ctx context.Context, m *exchange.Message) (*mcp.Message, error) {
	answer, err := p.r.tasks.Response(ctx, p.Task, p.q.ID)
	if fault.Of(err) == fault.NotFound {
		return nil, errNoTask
	}
	if err == nil && p.Pages > 0 && answer.ID() != ownResponse {
		answer, err = p.r.dispatcher.CheckStored(ctx, p.to, m, answer)
	}
	if err != nil {
		return nil, err
	}
	m.TaskResult = true
	return answer.WithID(m.ID()), nil
}

// checkStatus checks the status message of p, and removes a message that cannot be delivered.
func (p *polledTask) checkStatus(ctx context.Context, m *exchange.Message) {
	if p.State.Message == "" || p.State.Checkpoint.Approval != 0 { // the gateway's own message
		return
	}
	progress := mcp.Notification(mcp.Progress, mcp.WithField(nil, mcp.Quote(p.State.Message), "message"))
	p.State.Message = ""
	if checked, _ := p.r.dispatcher.CheckStored(ctx, p.to, m, progress); checked != nil {
		p.State.Message, _ = mcp.Text(mcp.Field(checked.Params(), "message"))
	}
}

// checkInput checks an open input request, and reports whether to deliver it. The upstream receives an
// error for a request that is blocked.
func (p *polledTask) checkInput(ctx context.Context, m *exchange.Message, in *task.Input) (bool, error) {
	if p.State.Checkpoint.Approval != 0 { // the gateway's own request
		return true, nil
	}
	checked, err := p.r.dispatcher.CheckStored(ctx, p.to, m, mcp.Request(mcp.NumberID(0), in.Method, in.Params))
	switch {
	case err != nil:
		return false, err
	case checked == nil:
		return false, p.r.tasks.RespondTo(ctx, p.ID, in.Key, mcp.Failed(mcp.NumberID(0), &mcp.Error{Code: fault.Forbidden.RPC(), Message: "blocked by a guardrail"}))
	}
	in.Params = checked.Params()
	return true, nil
}

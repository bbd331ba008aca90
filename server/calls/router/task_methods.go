package router

import (
	"context"
	"errors"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/supervise"
	"github.com/mcpraft/mcpraft/internal/wait"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/calls/session"
	"github.com/mcpraft/mcpraft/server/calls/task"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// isTask reports whether method belongs to one of the two task APIs.
func isTask(method string) bool {
	switch method {
	case mcp.TasksGet, mcp.TasksUpdate, mcp.TasksCancel, mcp.TasksList, mcp.TasksResult:
		return true
	default:
		return false
	}
}

// errNoTask is the only error for a task that the caller cannot read, so that it does not reveal whether
// the task exists.
var errNoTask = mcp.InvalidParams("task not found: you have no task with this ID at this endpoint, it has expired, or you can no longer call its tool")

// A polledTask is a task that the sender of q is allowed to read.
type polledTask struct {
	*task.Task
	r  *Router
	q  *exchange.Request
	to *dispatch.Target // the task's call, authorized for q; must not be sent if Request.Partial is set
}

// findTask returns the task that m names, if the sender of q created it and can still make its call.
func (r *Router) findTask(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message) (*polledTask, error) {
	text, _ := mcp.Text(mcp.Field(m.Params(), "taskId"))
	id, err := record.ParseTaskID(text)
	if err != nil {
		return nil, errNoTask
	}
	p := &polledTask{r: r, q: q}
	switch p.Task, err = r.tasks.Get(ctx, id); {
	case fault.Of(err) == fault.NotFound, err == nil && (p.IsClaim() || !p.HeldBy(&q.Caller) || p.Endpoint != q.Alias):
		return nil, errNoTask
	case err != nil:
		return nil, err
	case p.Request.Sender != processHash(q): // another process would also adopt the task
		return nil, errNoTask
	}
	m.Server, m.What, m.Item, m.Task = p.Server, record.PatternTool, p.Tool, text
	call := &exchange.Message{Message: mcp.Request(mcp.NumberID(0), mcp.ToolsCall, p.Request.Params), Request: q, Began: time.Now(), Abridged: new(p.Request.Unknown())}
	call.SessionCapabilities = &supportsApps // a view may have started the task
	p.to, err = e.target(call)
	allowed := err == nil && p.to.Server() == p.Server && p.to.Item() == p.Tool
	m.Role = call.Role
	if err := m.Ticket.Check(); err != nil {
		return nil, err
	}
	if !allowed {
		return nil, exchange.Deny(exchange.DeniedRole, errNoTask)
	}
	return p, nil
}

// taskResponse converts the outcome of a task request to its response.
func taskResponse(q *exchange.Request, m *exchange.Message, result []byte, err error) (exchange.Answer, error) {
	if err == nil {
		return exchange.Answer{Message: mcp.Answer(m.ID(), result)}, nil
	}
	if switched(err) {
		return exchange.Answer{}, err
	}
	m.Outcome = exchange.OutcomeOf(nil, err)
	if bad, ok := errors.AsType[*mcp.Error](err); ok {
		return reject(q, m, bad), nil
	}
	return exchange.Answer{Message: mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))}, nil
}

// modernTaskRequest handles a request of the tasks extension.
func (r *Router) modernTaskRequest(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, c *claim) (exchange.Answer, error) {
	if !declaresTasksExtension(mcp.Field(c.meta, mcp.MetaClientCapabilities)) {
		return reject(q, m, mcp.MissingCapability(mcp.WithField(nil, []byte("{}"), "extensions", mcp.ExtensionTasks))), nil
	}
	result := emptyResult
	p, err := r.findTask(ctx, q, e, m)
	switch {
	case err != nil:
	case m.Method() == mcp.TasksGet:
		result, err = p.details(ctx, m)
	case m.Method() == mcp.TasksUpdate:
		err = p.update(ctx, mcp.Field(c.params, "inputResponses"))
	default:
		if err = p.cancel(ctx); fault.Of(err) == fault.Conflict {
			err = nil
		}
	}
	if err == nil {
		result = completed(m.Method(), result, nil)
	}
	return taskResponse(q, m, result, err)
}

// details returns the result of a modern tasks/get request m.
func (p *polledTask) details(ctx context.Context, m *exchange.Message) ([]byte, error) {
	p.adopt(ctx)
	p.checkStatus(ctx, m)
	result := p.Describe(true)
	switch p.Status {
	case record.TaskInputRequired:
		var requests []mcp.InputRequest
		for _, in := range p.State.OpenInputs() {
			if ok, err := p.checkInput(ctx, m, &in); err != nil {
				return nil, err
			} else if ok {
				requests = append(requests, mcp.InputRequest{Key: in.Key, Method: in.Method, Params: in.Params})
			}
		}
		if requests == nil {
			p.Status = record.TaskWorking
			return p.Describe(true), nil
		}
		return mcp.WithField(result, mcp.Field(mcp.InputRequired(requests, ""), "inputRequests"), "inputRequests"), nil
	case record.TaskCompleted, record.TaskFailed:
		answer, err := p.response(ctx, m)
		if err != nil {
			return nil, err
		}
		if answer.Err() != nil {
			return mcp.WithField(result, mcp.Field(answer.Bytes(), "error"), "error"), nil
		}
		p.Status = record.TaskCompleted // a guardrail replaces an error with a result
		return mcp.WithField(p.Describe(true), completed(mcp.ToolsCall, withoutNulls(mcp.ToolsCall, answer.Result(), true), nil), "result"), nil
	default:
		return result, nil
	}
}

// update commits the responses in a tasks/update request.
func (p *polledTask) update(ctx context.Context, responses []byte) error {
	if object(responses) == nil {
		return mcp.InvalidParams("params.inputResponses of %s is missing or not an object", mcp.TasksUpdate)
	}
	p.adopt(ctx)
	err := p.r.tasks.Respond(ctx, p.ID, func(in task.Input) (*mcp.Message, error) {
		response := mcp.Field(responses, in.Key)
		if response == nil {
			return nil, nil //nolint:nilnil // the request stays open
		}
		if bad := checkInputResponse(in.Key, in.Method, response); bad != nil {
			return nil, bad
		}
		return mcp.Answer(mcp.NumberID(0), response), nil
	})
	if fault.Of(err) == fault.TooLarge {
		return mcp.InvalidParams("invalid params.inputResponses: %v; the request is still open", err)
	}
	return err
}

// cancel ends the task. The error is fault.Conflict if it has already ended.
func (p *polledTask) cancel(ctx context.Context) error {
	if p.State.Checkpoint.InFlight() {
		p.adopt(ctx) // only an owner can notify the upstream
	}
	if !p.Status.Active() {
		return fault.New(fault.Conflict, "the task has ended")
	}
	return p.r.tasks.Cancel(ctx, p.ID)
}

// legacyTaskRequest handles a task request of protocol version 2025-11-25.
func (r *Router) legacyTaskRequest(ctx context.Context, q *exchange.Request, e endpoint, m *exchange.Message, l *session.Live, s exchange.Stream) (exchange.Answer, error) {
	p, err := r.findTask(ctx, q, e, m)
	switch {
	case err != nil:
	case m.Method() == mcp.TasksResult:
		return p.result(ctx, m, l, s)
	case m.Method() == mcp.TasksGet:
		p.adopt(ctx)
	default:
		if err = p.cancel(ctx); fault.Of(err) == fault.Conflict {
			err = mcp.InvalidParams("cannot cancel the task: it has already ended")
		} else if err == nil {
			p.Task, err = r.tasks.Get(ctx, p.ID)
		}
	}
	var result []byte
	if err == nil {
		p.checkStatus(ctx, m)
		result = p.Describe(false)
	}
	answer, err := taskResponse(q, m, result, err)
	return inOK(answer), err
}

const (
	// taskProtocol marks the call record of a tasks/result request. Its event ID is the ID of the task.
	taskProtocol = "task"

	recheckEvery = time.Second // for a task without an owner, and for the caller's permissions
)

// result handles the tasks/result request m, which blocks until the task ends.
func (p *polledTask) result(ctx context.Context, m *exchange.Message, l *session.Live, s exchange.Stream) (exchange.Answer, error) {
	if !p.Status.Active() {
		return exchange.Answer{Message: p.legacyResponse(ctx, m, l)}, nil
	}
	call, err := p.r.openCall(ctx, p.q, l, m, s, nil)
	if err != nil {
		return exchange.Answer{}, err
	}
	return call.Finish(p.r.awaitResult(p.q, m, l, call, p.Server)), nil
}

// resumeResult continues a tasks/result request whose node has failed.
func (r *Router) resumeResult(q *exchange.Request, l *session.Live, call *session.Call, u session.ResumePoint) *mcp.Message {
	request := mcp.Request(call.Request(), mcp.TasksResult, mcp.WithField(nil, mcp.Quote(u.LastEventID), "taskId"))
	m := &exchange.Message{Message: request, Request: q, Began: time.Now()}
	var answer *mcp.Message
	if err := r.listProcess(call.Context(), q, m, l, upstream.Caller{}); err != nil { // the task can continue here
		answer = mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))
	} else {
		answer = r.awaitResult(q, m, l, call, u.Alias)
	}
	m.Ended(answer, nil)
	r.host.Outlived(m)
	return answer
}

// awaitResult returns the response to the tasks/result request m. Until then, it sends the task's input
// requests on the stream of call.
func (r *Router) awaitResult(q *exchange.Request, m *exchange.Message, l *session.Live, call *session.Call, server string) *mcp.Message {
	text, _ := mcp.Text(mcp.Field(m.Params(), "taskId"))
	id, _ := record.ParseTaskID(text) // findTask rejects an invalid ID
	call.Reached(session.ResumePoint{Alias: server, Protocol: taskProtocol, LastEventID: text})
	changed, unwatch := r.tasks.Watch(id)
	defer unwatch()
	ctx, cancel := context.WithCancel(call.Context())
	defer cancel()
	defer context.AfterFunc(r.background.context(), cancel)()
	asking, ctx := supervise.NewCrew(ctx)
	defer asking.Stop()
	withdraw := make(map[string]context.CancelFunc) // by key; a task has a limited number of keys
	for ctx.Err() == nil {
		p, err := r.findTaskAgain(ctx, q, m)
		if err != nil && !switched(err) && !fault.Of(err).Retryable() {
			m.Outcome = exchange.OutcomeOf(nil, err)
			return mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))
		}
		if err == nil && !p.Status.Active() {
			return p.legacyResponse(ctx, m, l)
		}
		if err == nil {
			p.adopt(ctx)
			p.relayInputs(ctx, m, l, call, asking, withdraw)
		}
		_ = wait.SleepOr(ctx, recheckEvery, changed)
	}
	err := fault.New(fault.Unavailable, "stopped waiting for the task, which continues").WithHint("send tasks/result again")
	return mcp.Failed(m.ID(), mcp.FromFault(err, q.ID))
}

// findTaskAgain is like findTask, for a request that has waited.
func (r *Router) findTaskAgain(ctx context.Context, q *exchange.Request, m *exchange.Message) (_ *polledTask, err error) {
	if m.Ticket, err = r.gate.Enter(ctx); err != nil {
		return nil, err
	}
	if q, err = r.readmitted(ctx, q, false); err != nil {
		return nil, err
	}
	e, err := r.endpoint(ctx, q)
	if err != nil {
		return nil, err
	}
	return r.findTask(ctx, q, e, m)
}

// relayInputs sends the task's new input requests to a session's client, and withdraws those that are no
// longer open.
func (p *polledTask) relayInputs(ctx context.Context, m *exchange.Message, l *session.Live, call *session.Call, asking *supervise.Crew, withdraw map[string]context.CancelFunc) {
	open := make(map[string]bool)
	for _, in := range p.State.OpenInputs() {
		if open[in.Key] = true; withdraw[in.Key] != nil {
			continue
		}
		if ok, _ := p.checkInput(ctx, m, &in); !ok { // after an error, the next pass tries again
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		withdraw[in.Key] = cancel
		asking.Go(func() {
			params := task.Related(withElicitationID(mcp.InputRequest{Method: in.Method, Params: in.Params}), p.ID.String())
			reply, err := forwardToLegacyClient(p.q, mcp.Request(mcp.NumberID(0), in.Method, params), l, func(m *mcp.Message) (*mcp.Message, error) { return call.Ask(ctx, m) })
			if err == nil && reply.Err() == nil {
				reply = reply.WithResult(task.Unrelated(reply.Result()))
			}
			for ctx.Err() == nil && call.Context().Err() == nil {
				if err != nil && !fault.Of(err).Retryable() { // the upstream must not wait for a response that cannot come
					reply = mcp.Failed(mcp.NumberID(0), mcp.FromFault(err, p.q.ID))
				}
				if reply == nil {
					return
				}
				if err = p.r.tasks.RespondTo(ctx, p.ID, in.Key, reply); err == nil || wait.Sleep(ctx, reopenPause) != nil {
					return
				}
			}
		})
	}
	for key, cancel := range withdraw {
		if !open[key] {
			cancel()
		}
	}
}

// legacyResponse returns the response to the tasks/result request m for a task that has ended.
func (p *polledTask) legacyResponse(ctx context.Context, m *exchange.Message, l *session.Live) *mcp.Message {
	answer, err := p.response(ctx, m)
	if err != nil {
		return mcp.Failed(m.ID(), mcp.FromFault(err, p.q.ID))
	}
	if e := answer.Err(); e != nil && e.Code == mcp.CodeURLElicitation {
		return answer
	}
	answer = p.r.forLegacy(p.q, mcp.Request(m.ID(), mcp.ToolsCall, nil), eras{client: l.Version(), upstream: mcp.V20260728}, answer)
	if answer.Err() != nil {
		return answer
	}
	return answer.WithResult(task.Related(answer.Result(), p.ID.String()))
}

package router

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/capacity"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// A modernCall is a modern request in flight at an upstream. It relays the messages that precede
// the response.
type modernCall struct {
	callLoop
	m   *exchange.Message
	can mcp.ClientCapabilities

	// Set by relay.
	profile    *profile
	retries    bool // the request has the form of a retry
	tasks      bool // the call can become a task
	detachable bool // the upstream can ask for input, and the call is then detached

	// The timer of openAt reads these copies, because q and m can change while it runs.
	user record.Principal
	id   mcp.ID
	tool bool

	stream exchange.Stream
	level  int         // minimum severity of log messages; 0 disables them
	marked atomic.Bool // the first event was sent

	openTimer *time.Timer   // opens the stream; nil if no stream is needed
	opened    chan struct{} // closed when openTimer's function has finished
}

// relay runs the call. It returns the errors of the call unchanged.
func (c *modernCall) relay() (_ exchange.Answer, err error) {
	ctx, r, q, m := c.ctx, c.r, c.q, c.m
	defer r.sessions.ExpectCall()() // a request for input needs a node that still accepts calls
	if c.retries = mcp.IsRetry(m.Params()); !c.retries {
		err = admit(ctx, c.to)
	} else if err = capacity.UsageOf(ctx).Continue(c.to.Server()); err != nil {
		err = c.to.Reject(err)
	}
	if err != nil {
		return exchange.Answer{}, err
	}
	if err := c.loadProfile(); err != nil {
		if err = c.to.Reject(err); m.Outcome.Result == exchange.Lost && !c.retries { // only a handshake was lost
			m.Outcome.Result = exchange.Refused
		}
		return exchange.Answer{}, err
	}
	c.prepare()
	if m.Method() == mcp.ToolsCall && !m.Found && q.Connection == nil { // search results omit a tool's headers
		if bad := r.checkMirrored(ctx, q, c.to, c.caller); bad != nil {
			return reject(q, m, bad), m.Ticket.Check()
		}
	}
	var answer *mcp.Message
	state, continued := "", false
	if !c.profile.modern() {
		state, continued = mcp.RequestState(m.Params())
		c.to = c.to.Without("inputResponses") // a legacy upstream never requested them
	}
	if continued {
		answer, err = c.retry(ctx, state)
	} else {
		answer, err = c.call()
		answer = traceToolError(c.q, answer)
	}
	switch {
	case err != nil:
		return exchange.Answer{}, err
	case (c.tasks || continued) && mcp.ResultType(answer.ResultSummary()) == mcp.ResultTask:
		return exchange.Answer{Message: answer.WithResult(completed(m.Method(), answer.Result(), c.profile.serverInfo))}, nil
	}
	answer = r.forModern(q, m.Message, c.profile, c.can, answer)
	if answer.Err() == nil {
		answer = answer.WithResultSummary(r.personal(q, c.profile.personal, answer.ResultSummary()))
	}
	return modernResponse(answer), nil
}

// loadProfile sets c.profile. That can require a login before the call is sent for the first time.
func (c *modernCall) loadProfile() (err error) {
	opener := c.caller
	opener.Ticket = c.m.Ticket
	for {
		c.profile, err = c.fetchProfile(opener)
		login, ok := exchange.LoginOf(err)
		if !ok {
			return err
		}
		if !c.awaitLogin(login) || c.reauthorize() != nil {
			_, err = c.outcome(nil, c.to.Reject(err))
			return err
		}
	}
}

// retryProfileWait is how long a retry or a repeat waits for the profile of its upstream.
const retryProfileWait = time.Second

// fetchProfile returns the profile of the upstream. A retry cannot wait for a new process, which starts only
// after the retry's call has ended. Its request state also shows the upstream's era.
func (c *modernCall) fetchProfile(opener upstream.Caller) (*profile, error) {
	var version mcp.Version
	switch state, _ := mcp.RequestState(c.m.Params()); {
	case strings.HasPrefix(state, statePrefix):
		version = mcp.NewestLegacy
	case state != "" && mcp.TakesInput(c.m.Method()) && c.r.dispatcher.StateIdentity(c.to, state) != nil:
		version = mcp.V20260728
	default:
		return c.fetchFirstProfile(opener)
	}
	ctx, cancel := context.WithTimeout(c.ctx, retryProfileWait)
	defer cancel()
	began := time.Now() // another node can report the deadline before ctx ends
	p, err := c.r.profile(ctx, c.to.Server(), opener)
	if err != nil && !switched(err) && c.ctx.Err() == nil && time.Since(began) > retryProfileWait/2 {
		return &profile{version: version, personal: true}, nil
	}
	return p, err
}

// fetchFirstProfile is fetchProfile for a request without a state. A repeat cannot wait for a new process either, if
// the previous process waits for the input of the first call. Only a modern upstream stores such a round in a claim.
func (c *modernCall) fetchFirstProfile(opener upstream.Caller) (*profile, error) {
	if known, _, err := c.r.cachedProfile(c.to.Server(), opener); known != nil || err != nil {
		return known, err
	}
	ctx, cancel := context.WithCancel(c.ctx)
	needsInput := make(chan bool, 1)
	check := time.AfterFunc(retryProfileWait, func() {
		needs := c.r.dispatcher.FirstCallNeedsInput(ctx, c.to)
		if needsInput <- needs; needs {
			cancel()
		}
	})
	p, err := c.r.profile(ctx, c.to.Server(), opener)
	cancel()
	if repeat := !check.Stop() && <-needsInput; repeat && err != nil && !switched(err) && c.ctx.Err() == nil {
		return &profile{version: mcp.V20260728, personal: true}, nil
	}
	return p, err
}

// call runs the call loop, in the background if the call can outlive the request.
func (c *modernCall) call() (answer *mcp.Message, err error) {
	round, err := c.rejoin()
	if err == nil && c.retries && round == 0 { // it continues no call
		err = admit(c.ctx, c.to)
	}
	switch {
	case err != nil:
	case c.tasks || c.detachable:
		answer, err = c.runInBackground()
	default:
		c.caller.QuietFor = c.r.streamDelay(c.q)
		answer, err = c.run(nil)
	}
	if h, ok := dispatch.HeldOf(err); ok {
		return c.respondHeld(c.ctx, h, err)
	}
	switch {
	case err != nil, c.m.Continued, !c.profile.modern(), !answer.NeedsInput():
	case c.m.Repeated, c.m.CountedElsewhere: // the first call is already suspended, and has not ended
		c.m.Continued = true
	default:
		c.suspend(answer, round+1)
	}
	return answer, err
}

// reportNotSent audits a request that ended with err, although the transport would record its response
// as a success.
func (c *modernCall) reportNotSent(err error) {
	m := *c.m
	m.Unfinished = true
	m.Ended(nil, err)
	c.r.host.Outlived(&m)
	c.m.Continued = true
}

// withoutOwnReplies removes the replies to the gateway's own elicitations from a retried request.
func withoutOwnReplies(to *dispatch.Target) *dispatch.Target {
	for reply := range strictjson.Members(mcp.Field(to.Request().Params(), "inputResponses")) {
		if key, _ := mcp.Text(reply.Name); key == loginInput || strings.HasPrefix(key, confirmationInput) {
			return to.Without("inputResponses") // the gateway requested nothing else
		}
	}
	return to
}

// open starts the timer only now, so that a rate limit is still reported with its HTTP status.
func (c *modernCall) open() (context.Context, upstream.Sink, error) {
	c.openAt(c.to.Received().Add(c.r.streamDelay(c.q)))
	return c.ctx, c, nil
}

func (c *modernCall) canElicit() mcp.ClientCapabilities { return c.can }

// elicit returns the reply in the request. Without a reply, the request ends with the elicitation.
func (c *modernCall) elicit(_ context.Context, held record.ApprovalID, _ []byte) []byte {
	if held == 0 {
		return mcp.InputResponse(c.m.Params(), loginInput)
	}
	return mcp.InputResponse(c.m.Params(), confirmationInput+held.String())
}

func (c *modernCall) hold() (time.Duration, context.Context) {
	if c.tasks { // a task waits instead
		return 0, c.ctx
	}
	return c.r.approvalHold, c.ctx
}

func (*modernCall) inputAsker([]byte) (asker, bool) { return nil, false }

func (*modernCall) beforeResend() error { return nil }

// prepare decides how the call reaches its upstream, given the client's capabilities.
func (c *modernCall) prepare() {
	path, method := modernPath(c.profile.version), c.m.Method()
	caller, can := c.caller, c.can
	c.tasks = path.bridged && method == mcp.ToolsCall && can.Extensions != nil && declaresTasksExtension(caller.Capabilities)
	c.r.declare(&c.caller, caller.Capabilities, path, c.tasks)
	if !path.differ() {
		return
	}
	c.detachable = path.bridged && mcp.TakesInput(method) && (can.ElicitationForm || can.ElicitationURL || can.Sampling || can.Roots)
	if c.to = c.to.Without("task"); c.to.RequiresTask() { // the modern era has no such parameter
		c.to = c.to.FollowingTask(true, nil)
	}
}

// openAt opens the event stream with a comment at the given time, unless stopTimer is called first.
func (c *modernCall) openAt(at time.Time) {
	if c.q.JSONOnly || c.q.Connection != nil || c.openTimer != nil {
		return
	}
	c.opened = make(chan struct{})
	c.openTimer = time.AfterFunc(time.Until(at), func() {
		defer close(c.opened)
		c.send(sse.Event{Comment: "working"})
	})
}

func (c *modernCall) streamAt(at time.Time) {
	if c.openTimer != nil && c.openTimer.Stop() {
		c.openTimer.Reset(time.Until(at))
	}
}

// send sends an event. The first event carries the ID that the client sends when it reconnects.
func (c *modernCall) send(e sse.Event) {
	if !c.marked.Swap(true) {
		e.ID = c.r.sessions.Bookmark(c.user, c.id, c.tool)
		e.HasID = e.ID != ""
	}
	_ = c.stream.Send(e) // a disconnect cancels the request's context
}

// stopTimer stops the timer of openAt. The timer sends nothing after stopTimer returns.
func (c *modernCall) stopTimer() {
	if c.openTimer != nil && !c.openTimer.Stop() {
		<-c.opened
	}
	c.openTimer = nil
}

// Notification forwards the notifications that are allowed on a modern request's stream: progress,
// log messages at the requested level, and the events of events/stream.
func (c *modernCall) Notification(m *mcp.Message) {
	switch m.Method() {
	case mcp.Progress: // a retry has another token than the call, or none
		token := mcp.Meta(c.m.Params(), mcp.MetaProgressToken)
		if token == nil {
			return
		}
		m = m.WithParams(mcp.WithField(m.Params(), token, mcp.MetaProgressToken))
	case mcp.LogMessage:
		if !c.wants(m) {
			return
		}
	default:
		if c.m.Method() != mcp.EventsStream || !mcp.IsEventNotification(m.Method()) {
			return
		}
	}
	c.send(sse.Event{Data: m.Bytes()})
}

func (c *modernCall) wants(message *mcp.Message) bool {
	level, _ := mcp.Text(mcp.Field(message.Params(), "level"))
	return c.level != 0 && mcp.Severity(level) >= c.level
}

// Ask rejects the request of a legacy upstream during a call that cannot be detached.
func (c *modernCall) Ask(_ context.Context, m *mcp.Message) (*mcp.Message, error) {
	return nil, &mcp.Error{
		Code:    mcp.CodeMethodNotFound,
		Message: m.Method() + " cannot be sent to this client: it did not declare the capability, or cannot receive input requests during " + c.m.Method(),
	}
}

// Progressed does nothing, because a modern stream cannot be resumed.
func (c *modernCall) Progressed(string, string, mcp.ID) {}

package audit

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// An action describes how one type of client message is audited.
type action struct {
	name              string
	kind              record.PatternKind // kind of the target; "" if none
	named             string             // member of params that names the target
	recordedByDefault bool               // recorded by default, not only at record.AuditEverything
}

var actions = map[string]action{
	mcp.ToolsCall:           {record.MayCallTools, record.PatternTool, "name", true},
	mcp.PromptsGet:          {record.MayGetPrompts, record.PatternPrompt, "name", true},
	mcp.ResourcesRead:       {record.MayReadResources, record.PatternResource, "uri", true},
	mcp.ResourcesSub:        {"resources.subscribe", record.PatternResource, "uri", true},
	mcp.ResourcesUnsub:      {"resources.unsubscribe", record.PatternResource, "uri", true},
	mcp.SubscriptionsListen: {"subscriptions.listen", "", "", true},
	mcp.Initialize:          {"sessions.open", "", "", true},
	mcp.ToolsList:           {"tools.list", "", "", false},
	mcp.PromptsList:         {"prompts.list", "", "", false},
	mcp.ResourcesList:       {"resources.list", "", "", false},
	mcp.TemplatesList:       {"templates.list", "", "", false},
	mcp.SkillsList:          {"skills.list", "", "", false},
	mcp.SkillsGet:           {"skills.get", record.PatternResource, "uri", true},
	mcp.Complete:            {"completion.complete", "", "", true},
	mcp.SetLevel:            {"logging.set_level", "", "", false},
	mcp.Discover:            {"server.discover", "", "", false},
	mcp.Ping:                {"ping", "", "", false},
	mcp.TasksGet:            {"tasks.poll", "", "", false},
	mcp.TasksResult:         {"tasks.result", "", "", true},
	mcp.TasksUpdate:         {"tasks.update", "", "", true},
	mcp.TasksCancel:         {"tasks.cancel", "", "", true},
	mcp.EventsList:          {"events.list", "", "", true},
	mcp.EventsPoll:          {"events.poll", "", "", true},
	mcp.EventsStream:        {"events.stream", "", "", true},
	mcp.EventsSubscribe:     {"events.subscribe", "", "", true},
	mcp.EventsUnsubscribe:   {"events.unsubscribe", "", "", true},
}

// Actions for messages and requests that have no entry in actions.
var (
	deleteAction    = action{name: "sessions.end", recordedByDefault: true} // DELETE
	listening       = action{name: "sessions.listen"}                       // GET
	unreadAction    = action{name: "request"}                               // the body was not read
	anonymousAction = action{name: Refused}                                 // unauthenticated, and the body was not read
	notification    = action{name: "notification"}
	responseAction  = action{name: "answer"}
	other           = action{name: "other", recordedByDefault: true} // a method that MCP does not define
)

// actionOf returns the action of m. If m is nil, the HTTP method determines the action.
func actionOf(method string, m *mcp.Message) action {
	if m == nil {
		switch method {
		case "DELETE":
			return deleteAction
		case "GET":
			return listening
		default:
			return unreadAction
		}
	}
	// The method decides, not the id: a tools/call without an id is recorded as a tool call.
	switch a, ok := actions[m.Method()]; {
	case ok:
		return a
	case m.Method() == "":
		return responseAction
	case m.Kind() == mcp.KindNotification && slices.Contains(protocolMethods, m.Method()):
		return notification
	default:
		return other
	}
}

var protocolMethods = mcp.Methods()

// Refused is the action recorded for a request without valid credentials.
const Refused = "auth.refused"

// repeatedResult is the action of a retry that receives the result of an approved call.
const repeatedResult = "approvals.result"

// maxQueuedBody is the size in bytes of the largest message that is queued with its body. The
// arguments of a larger message are extracted immediately.
const maxQueuedBody = 64 << 10

// Message records a completed client message. If no message was read from the request, the HTTP
// method identifies the action. endpoint is the request path.
func (l *Log) Message(m *exchange.Message, method, endpoint string) {
	r := l.rules.Load()
	if r != nil && !r.calls {
		return
	}
	var entry auditstore.Entry
	if running, ok := m.Noted.(*runningCall); ok {
		entry = l.running.remove(running, !m.Continued)
	}
	if m.Continued {
		l.file.Release(entry) // the message that continues the call has another entry
		return
	}
	act := actionOf(method, m.Message)
	if m.TaskResult {
		act = actions[mcp.TasksResult]
	} else if m.Repeated && m.Approval != "" {
		act.name = repeatedResult
	}
	if r != nil && !act.recordedByDefault && !r.everything && !sentError(act, m.Outcome) && m.Guardrails == "" {
		return
	}
	n := rawEventOf(m, act)
	n.endpoint, n.outcome, n.duration, n.entry = endpoint, m.Outcome, m.Took, entry
	if n.server == "" && act.kind == "" && m.Outcome.Result != exchange.OK && n.request != nil && record.ValidAlias(n.request.Alias) == nil {
		n.server = n.request.Alias // it failed before it had a target
	}
	n.errorText = l.errorText(r, m, &n)
	if r == nil {
		n.wanted = func(r *rules) bool { return r.calls }
	} else if n.bytes > maxQueuedBody && n.message != nil {
		n.shrink(l, r)
	}
	n.ended = m.Began.Add(m.Took)
	if n.request != nil && n.request.Caller.Principal.Subject == "" {
		var holder record.Principal
		if m.Rejection != nil {
			holder, n.tokenCheck = m.Rejection.Holder, m.Rejection.Reason
		}
		if act == unreadAction && (holder.Subject == "" || m.Outcome.IsDenial()) {
			n.action = anonymousAction
		}
		l.file.Release(entry) // the event can become part of a count
		n.entry = 0
		l.putUnauthenticated(&n, holder)
		return
	}
	l.put(&n)
}

// sentError reports whether the client of a request can have received an error with a request ID. Such a
// request is recorded whatever its action. A client that closes its stream receives nothing.
func sentError(act action, o exchange.Outcome) bool {
	return o.FallsBack || o.Result == exchange.Refused || o.Result != exchange.OK && (act != listening || o.Cause != callcause.Canceled)
}

// Part records one resource of a subscriptions/listen request. The event has the request's id.
func (l *Log) Part(m *exchange.Message) { l.Message(m, "", "") }

// Settled waits until the cluster's audit settings are known, or ctx ends. Until then, Before
// cannot write an event ahead of a call.
func (l *Log) Settled(ctx context.Context) error {
	select {
	case <-l.settled:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// NotesEach reports whether messages with the given method can be recorded even when they succeed.
func (l *Log) NotesEach(method string) bool {
	r := l.rules.Load()
	return r == nil || r.calls && (r.everything || actions[method].recordedByDefault)
}

// rawEventOf returns a rawEvent with the fields of m that are known before it completes.
func rawEventOf(m *exchange.Message, act action) rawEvent {
	if m.Item != "" {
		act.kind = cmp.Or(m.What, act.kind) // a completion is for a prompt or for a resource
	}
	n := rawEvent{request: m.Request, message: m.Message, action: act, server: m.Server, item: m.Item, role: m.Role, guardrails: m.Guardrails, approval: m.Approval, task: m.Task}
	if m.Message != nil {
		n.bytes = len(m.Bytes())
	}
	if subject := subjectOf(m.Message, act); subject != nil {
		n.large = &largeMessage{arguments: subject}
		n.large.kind, n.large.name = n.targetName()
		n.message = nil
	}
	if m.Rejection != nil && m.Rejection.Reason != "" && n.message == nil {
		n.large = &largeMessage{arguments: rejectionArguments(m.Rejection)}
		n.large.kind, n.large.name = n.targetName()
	}
	return n
}

// subjectOf returns the arguments of the audit event for an extension's message, whose action and resource do
// not show what it uses. It returns nil for other messages. The path of a webhook's URL can be a secret.
func subjectOf(m *mcp.Message, act action) []byte {
	if act == other {
		return mcp.WithField(nil, mcp.Quote(m.Method()), "method")
	}
	if m == nil || !mcp.NamesEvent(m.Method()) {
		return nil
	}
	name, _ := mcp.Text(mcp.Field(m.Params(), "name"))
	subject := mcp.WithField(nil, mcp.Quote(resourceID("", name)), "event")
	target, _ := mcp.Text(mcp.Field(m.Params(), "delivery", "url"))
	if u, err := url.Parse(target); err == nil && u.Host != "" {
		subject = mcp.WithField(subject, mcp.Quote(safetext.Truncate(u.Host, maxResource, "…")), "webhook_host")
	}
	return subject
}

// rejectionArguments returns the arguments of the event for a rejected token, or nil if r is nil.
func rejectionArguments(r *exchange.Rejection) []byte {
	if r == nil {
		return nil
	}
	text, _ := strictjson.Marshal(r) // strings always encode
	return text
}

// A largeMessage holds the fields extracted from a message that is not queued itself, usually
// because it is too large.
type largeMessage struct {
	kind, name string
	arguments  []byte
}

func (n *rawEvent) shrink(l *Log, r *rules) {
	n.large = &largeMessage{arguments: l.arguments(r.of(&n.request.Caller, n.on()), n)}
	n.large.kind, n.large.name = n.targetName()
	n.message = nil
}

// saveLimit is how long a call waits for its event to reach the disk.
const saveLimit = 5 * time.Second

// Before must be called before m is sent upstream. If the settings require it, Before returns only
// after m's event is on disk. If it returns an error, a crash could leave m without an event, and m
// must not be sent.
func (l *Log) Before(ctx context.Context, m *exchange.Message) error {
	r := l.rules.Load()
	if r == nil || !r.calls {
		return nil
	}
	act := actionOf("", m.Message)
	if !act.recordedByDefault {
		return nil
	}
	running := &runningCall{rawEvent: rawEventOf(m, act), of: m}
	running.ended, running.running = m.Began, true
	running.ahead = r.before && r.of(&m.Request.Caller, running.on()).Before
	m.AuditsFailure = r.errorText && r.of(&m.Request.Caller, running.on()).Errors == record.ErrorsText
	earlier, retry := m.Noted.(*runningCall) // possibly under a new configuration
	if retry && earlier.server == m.Server && earlier.item == m.Item && (earlier.ahead || !running.ahead && l.running.covers(earlier, m)) {
		return nil
	}
	if !running.ahead {
		if err := l.enter(&running.rawEvent, r); err != nil {
			return err
		}
	}
	if retry {
		l.file.Release(l.running.remove(earlier, false))
	}
	m.Noted = running
	if !running.ahead {
		l.running.add(running)
		return nil
	}
	return l.saveAhead(ctx, running.rawEvent)
}

// saveAhead returns nil once the event of n is on disk.
func (l *Log) saveAhead(ctx context.Context, n rawEvent) error {
	n.saved = make(chan error, 1)
	n.required = true
	if !l.queue.put(&n) {
		return notRecordedError("%d events are waiting to be written to disk", maxWaiting)
	}
	defer trace.Wait(ctx, "its row in the audit log").End()
	timer := time.NewTimer(saveLimit)
	defer timer.Stop()
	select {
	case err := <-n.saved:
		if err != nil {
			return notRecordedError("%v", err)
		}
		return nil
	case <-timer.C:
		return notRecordedError("the disk did not respond within %v", saveLimit)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func notRecordedError(format string, args ...any) error {
	return fault.New(fault.Unavailable, "the call was not sent because its audit event could not be written first: "+format, args...).
		WithHint("try another node; to diagnose this node, run: mcpraft status").After(time.Second)
}

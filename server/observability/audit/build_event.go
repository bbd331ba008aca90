package audit

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// Maximum sizes in bytes of the client-controlled fields of an event.
const (
	maxResource  = 1 << 10
	maxEndpoint  = 256
	maxArguments = 4 << 10
	maxWord      = 256 // any other field
)

// Began is the outcome of a call that is still running; a second event records its end. The other
// outcomes are the values of exchange.Result.
const Began = "began"

// fallsBack is the reason in a successful event whose error response only makes the client open a session.
const fallsBack = "legacy_upstream"

// rowOf returns the event for n, or nil if the settings exclude it.
func (l *Log) rowOf(n *rawEvent, r *rules) *auditstore.Row {
	if n.wanted != nil && !n.wanted(r) {
		return nil
	}
	if n.row != nil {
		n.row.Details.Times = max(n.row.Details.Times, n.times)
		return n.row
	}
	q := n.request
	if q == nil {
		q = new(exchange.Request)
	}
	rule := &defaultRule
	if len(r.list) > 0 {
		rule = r.of(&q.Caller, n.on())
	}
	refused, byDefault := n.outcome.Result == exchange.Refused, n.action.recordedByDefault || sentError(n.action, n.outcome)
	if !refused && !n.required && n.guardrails == "" && (rule.Level == record.AuditNone || !byDefault && rule.Level != record.AuditEverything) {
		return nil
	}
	l.rowBuf = append(l.rowBuf, n.identity(q))
	row := &l.rowBuf[len(l.rowBuf)-1] // stable: save reserved enough capacity
	row.Details.Outcome, row.Details.Error, row.Details.Took = n.outcome.Result.String(), n.outcome.Error, uint64(max(n.duration, 0).Microseconds())
	row.Details.Denial, row.Details.Guardrails = n.outcome.Denial.String(), n.guardrails
	row.Details.Cause, row.Details.Rule, row.Details.ErrorText = n.outcome.Cause, n.outcome.Rule, n.errorText
	if status := n.outcome.UpstreamStatus; status != 0 {
		row.Details.UpstreamStatus = strconv.Itoa(status)
	}
	if n.outcome.FallsBack {
		row.Details.Error = fallsBack
	}
	if n.running {
		row.Details.Outcome = Began
	}
	if q.Session != "" {
		row.Details.Session = l.sessionOf(q.Session)
	}
	if n.large == nil && n.message != nil && n.action.kind != "" {
		row.Details.Arguments = l.arguments(rule, n)
	}
	if row.Type == string(record.PatternResource) {
		row.Resource, _ = mcp.Text(l.mask(n, mcp.Quote(row.Resource)))
	}
	return row
}

// identity returns the fields of n's event that state who did what, and that are cheap to compute.
func (n *rawEvent) identity(q *exchange.Request) auditstore.Row {
	row := auditstore.Row{
		Time: n.ended.UnixMicro(), User: UserOf(q.Caller.Principal), Action: n.action.name,
		Address: safetext.Truncate(q.Remote, record.MaxAddress, "…"), Agent: safetext.Truncate(q.Agent, record.MaxAgent, "…"),
		Details: auditstore.Details{
			Role: n.role, Endpoint: safetext.Truncate(n.endpoint, maxEndpoint, "…"), Approval: n.approval, Task: n.task,
			RequestID: safetext.Truncate(q.ID, maxWord, "…"), Client: safetext.Truncate(q.Caller.ClientID, maxWord, "…"),
			Bytes: uint64(n.bytes), Times: n.times,
		},
	}
	if n.large != nil {
		row.Type, row.Resource, row.Details.Arguments = n.large.kind, n.large.name, n.large.arguments
	} else {
		row.Type, row.Resource = n.targetName()
	}
	return row
}

// maxSessions is the number of cached session pseudonyms at which the cache is cleared.
const maxSessions = 8192

func (l *Log) sessionOf(id string) string {
	hash, ok := l.sessions[id]
	if !ok {
		if l.sessions == nil || len(l.sessions) >= maxSessions {
			l.sessions = make(map[string]string)
		}
		hash = l.redactor.HashSession(id)
		l.sessions[id] = hash
	}
	return hash
}

// targetName returns the type and name of the message's target. It uses the name at the upstream if
// the target was resolved.
func (n *rawEvent) targetName() (kind, name string) {
	switch {
	case n.item != "":
		return string(n.action.kind), resourceID(string(n.action.kind), n.server+"/"+n.item)
	case n.action.named != "" && n.message != nil:
		name, _ = mcp.Text(mcp.Field(n.message.Params(), n.action.named))
		return string(n.action.kind), resourceID(string(n.action.kind), name)
	case n.server != "":
		return string(record.PatternServer), n.server
	default:
		return "", ""
	}
}

// serverPrefix matches the start of a tool's or prompt's name, as a client sends it or after it is resolved.
// Both forms must be redacted alike, or the portal would show whether the server exists.
var serverPrefix = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,15}(/|__)`)

// resourceID returns the name of a resource as an audit event stores it.
func resourceID(kind, name string) string {
	if kind == string(record.PatternResource) {
		name = redact.URI(safetext.Truncate(name, 4*maxResource, "…"))
	} else if strings.Contains(name, "mcpraft_") || strings.Contains(name, "eyJ") {
		// Other names are not scanned, because real tools have names that resemble API keys.
		prefix := serverPrefix.FindString(name)
		if own := name[len(prefix):]; strings.Contains(own, "mcpraft_") || strings.HasPrefix(own, "eyJ") {
			name = prefix + redact.Text(safetext.Truncate(own, 4*maxResource, "…"))
		}
	}
	return safetext.Truncate(name, maxResource, "…")
}

// on returns the message's target as a pattern, for matching against rules.
func (n *rawEvent) on() record.Pattern {
	if n.item == "" {
		return record.Pattern{What: record.PatternServer, Name: n.server}
	}
	return record.Pattern{What: n.action.kind, Server: n.server, Name: n.item}
}

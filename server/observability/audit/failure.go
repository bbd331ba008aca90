package audit

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

const (
	fallbackSummary = "The client was told to open a session, because a server uses an earlier protocol version"
	fallbackStep    = "Most clients then send initialize. For a client that cannot, append " + exchange.StatelessSuffix + " to its URL."
)

// isFailure reports whether row is the event of an MCP request that got an error. No other event has a cause.
func isFailure(row *adminapi.AuditRow) bool {
	return row.Details.Cause != "" || row.Details.Reason == fallsBack
}

// isRoutine reports whether working clients cause this failure, so that only a search for its ID should
// find it. The index has no sessions, so a missing session must not make an event routine.
func isRoutine(row *adminapi.AuditRow) bool {
	d := &row.Details
	closed := d.Cause == callcause.Canceled && (row.Action == listening.name || mcp.IsSubscription(operations[row.Action]))
	noStream := row.Action == listening.name && d.Session != "" && d.Reason == fault.MethodNotAllowed.String()
	noList := strings.HasSuffix(row.Action, ".list") && d.Reason == strconv.Itoa(mcp.CodeMethodNotFound)
	return closed || noStream || noList || d.Reason == fallsBack
}

// matchFailure applies Filter.Failures to an event that is not a call. OAuth challenges and the single events of
// an anonymous flood would fill a page, so they need a filter by user or by ID.
func (m *matcher) matchFailure(row *adminapi.AuditRow) bool {
	flood := row.User == "" && row.Details.Times == 1 || outcomeOf(&row.Details).Cause == callcause.Challenge
	return isFailure(row) && (len(m.IDs) > 0 || !isRoutine(row) && (len(m.Users) > 0 || !flood))
}

// operations maps actions to the names that clients know. Other actions are shown as they are.
var operations = func() map[string]string {
	names := map[string]string{Refused: "request", listening.name: "stream", deleteAction.name: "session end", responseAction.name: "response", other.name: "other method"}
	for method, a := range actions {
		names[a.name] = method
	}
	return names
}()

// requestOf is like callOf, for any MCP request.
func requestOf(row *adminapi.AuditRow) (r *callcause.Request, name string) {
	d := &row.Details
	c, name := callOf(row)
	r = &callcause.Request{Call: *c, IsCall: isCall(row.Action), InSession: d.Session != ""}
	r.User = shell.Quote(cmp.Or(row.User, "nobody"))
	token, isToken := strings.CutPrefix(row.User, "user:"+record.TokenIssuer+"#")
	if isToken && d.Denial == exchange.DeniedRole.String() {
		r.User = shell.Quote("token/" + token) // a token has its own roles, which its user lacks
	}
	if r.Cause == callcause.TokenStopped {
		r.Token, r.Creator, _ = strings.Cut(d.Rule, " by ")
	}
	if r.IsCall {
		return r, name
	}
	var rejection exchange.Rejection
	if d.Denial == exchange.DeniedToken.String() && d.Bytes == 0 && json.Unmarshal(d.Arguments, &rejection) == nil { // else they are a message's arguments
		r.TokenCheck = rejection.Reason
	}
	operation := cmp.Or(operations[row.Action], row.Action)
	if d.Outcome == exchange.Lost.String() && (strings.HasSuffix(operation, "/list") || slices.Contains([]string{mcp.Initialize, mcp.Discover, mcp.Ping}, operation)) {
		r.Outcome = exchange.Failed.String() // it has no effect to check
	}
	if row.ResourceType != string(record.PatternServer) {
		return r, strings.TrimSpace(operation + " " + name)
	}
	if record.ValidAlias(row.ResourceID) != nil { // any client can choose it, and the advice puts it in commands
		return r, operation
	}
	r.Server = row.ResourceID
	return r, operation + " at " + r.Server
}

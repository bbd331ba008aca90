package audit

import (
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/policy/approval"
)

func isCall(action string) bool {
	return action == record.MayCallTools || action == record.MayGetPrompts || action == record.MayReadResources
}

// Summarize sets row.Call if row is the event of a call, or of another MCP request that failed.
func Summarize(row *adminapi.AuditRow) { SummarizeWith(nil, row) }

// SummarizeWith is like [Summarize], but adapts the result to the upstream and the approval in view, which can be nil.
func SummarizeWith(view *fsm.View, row *adminapi.AuditRow) {
	if !isCall(row.Action) && !isFailure(row) {
		return
	}
	c, name := requestOf(row)
	if code := c.Code(); view != nil && (code == callcause.ProcessExited || code == callcause.Unavailable) {
		u, _ := view.Upstream(0, c.Server) // a removed upstream gets the general advice
		c.InClients = u.Transport == record.TransportClient && !u.Disabled
	}
	row.Call = &adminapi.CallSummary{Name: name, Server: c.Server, Node: c.Node, Cause: c.Code()}
	row.Call.Status = currentStatus(view, &c.Call)
	summary, next := c.Explain()
	if row.Details.Reason == fallsBack {
		summary = fallbackSummary
		next = callcause.Step{Advice: fallbackStep}
	}
	row.Call.Summary = summary
	row.Call.NextStep = next.String()
	row.Call.Command = next.Command
	if next.RecordsErrors {
		row.Call.Step = adminapi.StepRecordErrors
	}
}

// approvalEnds holds the causes for the states in which an approval ends without a call.
var approvalEnds = map[record.ApprovalState]string{
	record.ApprovalDenied: callcause.ApprovalDenied, record.ApprovalExpired: callcause.ApprovalExpired, record.ApprovalCanceled: callcause.ApprovalCanceled,
}

// currentStatus returns the status of c. If c was held, and its approval in view has since ended, it also
// updates the cause of c. A decision creates no event for a call whose client has stopped waiting.
func currentStatus(view *fsm.View, c *callcause.Call) string {
	if view == nil || c.Code() != callcause.AwaitingApproval {
		return c.Status()
	}
	id, _ := record.ParseApprovalID(c.Approval)
	a, err := view.Approval(0, id)
	switch state := a.StateAt(view.Meta().Timeline, approval.TimeIn(view, time.Now())); {
	case err == nil && approvalEnds[state] != "":
		c.Cause = approvalEnds[state]
	case err == nil && state != record.ApprovalPending, fault.Of(err) == fault.NotFound: // the client's retry is another call
		return "not sent"
	}
	return c.Status()
}

func outcomeOf(d *adminapi.AuditDetails) *callcause.Call {
	return &callcause.Call{Outcome: d.Outcome, Reason: d.Reason, Denial: d.Denial, Cause: callcause.Join(d.Cause, d.Subcause), UpstreamStatus: d.UpstreamStatus}
}

// callOf returns the facts that explain a call, and the name of its tool, prompt or resource.
func callOf(row *adminapi.AuditRow) (c *callcause.Call, name string) {
	d := &row.Details
	c = outcomeOf(d)
	c.Action, c.Kind, c.Node = row.Action, row.ResourceType, nodeOf(positionOf(row).Chain)
	c.User, c.Resource = shell.Quote(row.User), shell.Quote(row.ResourceType+"/"+row.ResourceID)
	c.Limit, c.Approval, c.HasMessage = d.Rule, d.Approval, d.ErrorText != ""
	for _, g := range d.Guardrails {
		c.Repeat = c.Repeat || g.Action == adminapi.DecisionRepeat
		if !g.Observed && (g.Action == record.ActionBlock || g.Action == "error") {
			c.Guardrail, c.CheckFailed = g.Guardrail, g.Action == "error" // the last one ended the inspection
			c.ConditionFailed = g.Detector == "condition"
		}
	}
	server, item, resolved := strings.Cut(row.ResourceID, "/")
	asSent := c.Cause == callcause.UnknownName && atAggregate(d)
	if !resolved || asSent || record.ValidAlias(server) != nil {
		return c, row.ResourceID
	}
	c.Server = server
	if row.ResourceType == string(record.PatternResource) {
		return c, item
	}
	return c, server + "__" + item
}

func atAggregate(d *adminapi.AuditDetails) bool { return !strings.HasPrefix(d.Endpoint, "/servers/") }

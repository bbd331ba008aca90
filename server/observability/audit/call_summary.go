package audit

import (
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

func isCall(action string) bool {
	return action == record.MayCallTools || action == record.MayGetPrompts || action == record.MayReadResources
}

// Summarize sets row.Call if row is the event of a call, or of another MCP request that failed.
func Summarize(row *adminapi.AuditRow) { SummarizeWith(nil, row) }

// SummarizeWith is like [Summarize], but adapts the advice to the upstream in view, which can be nil.
func SummarizeWith(view *fsm.View, row *adminapi.AuditRow) {
	if !isCall(row.Action) && !isFailure(row) {
		return
	}
	c, name := requestOf(row)
	if code := c.Code(); view != nil && (code == callcause.ProcessExited || code == callcause.Unavailable) {
		u, _ := view.Upstream(0, c.Server) // a removed upstream gets the general advice
		c.InClients = u.Transport == record.TransportClient && !u.Disabled
	}
	row.Call = &adminapi.CallSummary{Name: name, Server: c.Server, Node: c.Node, Status: c.Status(), Cause: c.Code()}
	row.Call.Summary, row.Call.NextStep = c.Explain()
	if row.Details.Reason == fallsBack {
		row.Call.Summary, row.Call.NextStep = fallbackSummary, fallbackStep
	}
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

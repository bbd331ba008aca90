package audit

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestAdviceNamesWhoRunsTheProcess(t *testing.T) {
	replica, node := solo.New(t), record.Principal{Issuer: record.NodeIssuer, Subject: solo.Node}
	replica.Must(t, node, &fsm.PutUpstream{Upstream: record.Upstream{Alias: "local", Transport: record.TransportClient}})
	replica.Must(t, node, &fsm.PutUpstream{Upstream: record.Upstream{Alias: "shared", Transport: record.TransportStdio, Command: "shared"}})
	for server, want := range map[string]string{"local": "restart the client.", "shared": "upstreams logs shared", "removed": "upstreams logs removed"} {
		row := adminapi.AuditRow{Action: record.MayCallTools, ResourceType: "tool", ResourceID: server + "/read"}
		row.Details.Outcome, row.Details.Cause = "lost", callcause.ProcessExited
		SummarizeWith(viewOf(t, replica), &row)
		if next := row.Call.NextStep; !strings.HasPrefix(next, "The call may have run") || !strings.HasSuffix(next, want) {
			t.Errorf("%s: %q, want the suffix %q", server, next, want)
		}
	}
}

func TestEventsOfOtherReleasesAreExplained(t *testing.T) {
	for want, d := range map[string]auditstore.Details{
		"denied: The call had no approval":                   {Outcome: "refused", Denial: "approval", Cause: callcause.Denied},
		"may have run: crm sent a response that the gateway": {Outcome: "lost", Cause: callcause.General(callcause.TooLarge)},
		"not sent: The gateway could not connect to crm":     {Outcome: "refused", Cause: callcause.Connect + "/from_a_later_release"},
		"not sent: The call ended with unreachable":          {Outcome: "refused", Error: "unreachable"},
	} {
		row := RowOf("n1", &auditstore.Row{Action: record.MayCallTools, Type: "tool", Resource: "crm/get", Details: d})
		if Summarize(&row); !strings.HasPrefix(row.Call.Status+": "+row.Call.Summary, want) {
			t.Errorf("got %+v, want %q", row.Call, want)
		}
	}
}

func TestAdviceForADeniedTokenChecksTheToken(t *testing.T) {
	for user, want := range map[string]string{"user:mcpraft#ana": "--as token/ana", "user:corp#ana": "--as 'user:corp#ana'"} {
		row := adminapi.AuditRow{Action: record.MayCallTools, User: user, ResourceType: "tool", ResourceID: "crm/get"}
		row.Details.Outcome, row.Details.Denial = "refused", "role"
		if Summarize(&row); !strings.HasSuffix(row.Call.NextStep, want) {
			t.Errorf("%s: %q, want the suffix %q", user, row.Call.NextStep, want)
		}
	}
}

func TestSummaryNamesItsCommandAndStep(t *testing.T) {
	for _, test := range []struct{ recorded, command, step string }{
		{"", "mcpraft audit settings --record-errors crm", adminapi.StepRecordErrors},
		{"no customer", "mcpraft calls ls --on server/crm --cause errors", ""},
	} {
		row := adminapi.AuditRow{Action: record.MayCallTools, ResourceType: "tool", ResourceID: "crm/get"}
		row.Details.Cause = callcause.ToolError
		row.Details.ErrorText = test.recorded
		Summarize(&row)
		got := row.Call
		if got.Command != test.command || got.Step != test.step || !strings.HasSuffix(got.NextStep, ", run: "+test.command) {
			t.Errorf("got %+v, want the command %q and the step %q", got, test.command, test.step)
		}
	}
}

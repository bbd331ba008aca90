package audit

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

func TestRoutineFailuresAreFoundOnlyByID(t *testing.T) {
	b, at := newBench(t), time.Now().Add(-time.Minute)
	event := func(action string, d auditstore.Details) *auditstore.Row {
		at = at.Add(time.Second)
		return &auditstore.Row{Time: at.UnixMicro(), User: UserOf(caller), Action: action, Details: d}
	}
	flood := event(Refused, auditstore.Details{RequestID: "flood", Outcome: "refused", Cause: callcause.Denied, Times: 1})
	flood.User = ""
	b.write(t, "n1", nil, flood,
		event("prompts.list", auditstore.Details{RequestID: "no-list", Outcome: "failed", Error: "-32601", Cause: callcause.RPCError}),
		event("server.discover", auditstore.Details{RequestID: "fallback", Outcome: "ok", Error: fallsBack}),
		event("sessions.open", auditstore.Details{RequestID: "opened", Outcome: "ok"}),
		event("sessions.listen", auditstore.Details{RequestID: "no-stream", Outcome: "refused", Error: "method_not_allowed", Cause: callcause.InvalidRequest, Session: "s"}),
		event("subscriptions.listen", auditstore.Details{RequestID: "closed", Outcome: "lost", Cause: callcause.Canceled}),
		event("upstreams.put", auditstore.Details{RequestID: "admin", Outcome: "refused", Endpoint: adminEndpoint}),
		event("tools.list", auditstore.Details{RequestID: "list", Outcome: "lost", Cause: callcause.Timeout}))
	view := viewOf(t, b.replica)
	find := func(ids ...string) (found []string) {
		page, err := b.readers["n3"].Calls(t.Context(), view, &Query{Limit: 10, Oldest: true, Filter: Filter{Failures: true, IDs: ids}})
		noError(t, err)
		for _, f := range page.Rows {
			if c := f.Row.Call; c.NextStep == "" || f.Row.Action == "tools.list" && strings.Contains(c.NextStep, "may have run") {
				t.Errorf("%s has %+v", f.Row.Action, c)
			}
			found = append(found, f.Row.Details.RequestID)
		}
		return found
	}
	if got := find(); !slices.Equal(got, []string{"list"}) {
		t.Errorf("the list has %v", got)
	}
	for id, want := range map[string]int{"flood": 1, "no-list": 1, "fallback": 1, "no-stream": 1, "closed": 1, "list": 1, "opened": 0, "admin": 0} {
		if got := find(id); len(got) != want {
			t.Errorf("a search for %s finds %v", id, got)
		}
	}
	if own, err := b.readers["n3"].CallsOf(t.Context(), view, caller, 0); err != nil || len(own.Calls) > 0 {
		t.Errorf("the user sees %+v, %v", own.Calls, err)
	}
}

package check

import (
	"testing"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

// expect checks that each history contradicts claim, or nothing if claim is "".
func expect(t *testing.T, claim string, histories map[string][]history.Operation) {
	t.Helper()
	for name, list := range histories {
		if findings := All(&history.Run{}, ops(list...), nil); claim == "" && len(findings) > 0 || claim != "" && !cites(findings, claim) {
			t.Errorf("%s: got %v, want the claim %q", name, findings, claim)
		}
	}
}

func arrived(tool, key string) history.Operation {
	return history.Operation{Do: history.Arrived, Key: key, Value: tool}
}

func TestEachArrivalNeedsItsOwnApproval(t *testing.T) {
	op := func(do, id, result string) history.Operation {
		return history.Operation{Do: do, Key: "k", Approval: id, Result: result}
	}
	held := ended(op(history.Refund, "a-1", ""), history.Rejected, "precondition_failed")
	allow, deny, sent := op(history.Allow, "a-1", ""), op(history.Deny, "a-1", ""), arrived(history.Refund, "k")
	undecided := op(history.ShowApproval, "a-1", "")
	missing := ended(undecided, history.Rejected, "not_found")
	expect(t, "approval", map[string][]history.Operation{
		"never decided":        {held, sent},
		"denied":               {held, deny, sent},
		"used twice":           {allow, sent, sent},
		"allowed twice":        {allow, allow, sent, sent},
		"allowed afterward":    {sent, allow},
		"other arguments":      {allow, arrived(history.Refund, "other")},
		"a refused decision":   {ended(allow, history.Refused, "no_leader"), sent},
		"a rejected decision":  {ended(allow, history.Rejected, "precondition_failed"), sent},
		"a lost request":       {held, missing},
		"a lost decision":      {held, deny, undecided},
		"an ID that is reused": {held, {Do: history.ShowApproval, Key: "other", Approval: "a-1"}},
		"no call ever arrives": {{Workload: history.Approvals, Do: history.Allow, Key: "k"}},
	})
	expect(t, "", map[string][]history.Operation{
		"two approvals":             {held, undecided, allow, sent, op(history.Allow, "a-2", ""), sent, op(history.ShowApproval, "a-1", history.Allow)},
		"denied":                    {held, deny, op(history.ShowApproval, "a-1", history.Deny)},
		"unknown, and applied":      {ended(allow, history.Unknown, "outcome_unknown"), sent},
		"unknown, and not applied":  {ended(allow, history.Unknown, "outcome_unknown"), undecided},
		"a read that has no leader": {allow, ended(undecided, history.Refused, "no_leader")},
	})
	if findings := All(&history.Run{}, ops(held, missing), []history.Fault{{Name: "clock-jump"}}); len(findings) > 0 {
		t.Errorf("purged after a clock jump: %v", findings)
	}
}

func TestATaintedCallerCannotSend(t *testing.T) {
	op := func(do, key, round string) history.Operation {
		return history.Operation{Workload: history.Taints, Do: do, Key: key, Value: round}
	}
	before, fetch, after := op(history.Send, "before", "r1"), op(history.Fetch, "f", "r1"), op(history.Send, "after", "r1")
	permitted, leaked := arrived(history.Send, "before"), arrived(history.Send, "after")
	blocked := ended(op(history.Send, "blocked", "r1"), history.Rejected, "precondition_failed")
	expect(t, "taint", map[string][]history.Operation{
		"a later call arrives":       {before, permitted, fetch, blocked, on("n2", after), leaked},
		"an abandoned call arrives":  {before, permitted, fetch, blocked, ended(after, history.Unknown, "outcome_unknown"), leaked},
		"no permitted call arrives":  {fetch, blocked},
		"no forbidden call is tried": {before, permitted, fetch},
	})
	expect(t, "", map[string][]history.Operation{
		"blocked":                      {before, permitted, fetch, blocked},
		"an earlier call arrives late": {ended(before, history.Unknown, "outcome_unknown"), fetch, blocked, permitted},
		"no content was received":      {fetch, blocked, ended(op(history.Fetch, "f", "r2"), history.Unknown, "outcome_unknown"), op(history.Send, "after", "r2"), leaked},
	})
}

func TestIdenticalCallsArriveOnce(t *testing.T) {
	paid, sent := history.Operation{Workload: history.Retries, Do: history.Pay, Key: "k", Result: "k"}, arrived(history.Pay, "k")
	lost := ended(paid, history.Unknown, "outcome_unknown")
	expect(t, "repeat", map[string][]history.Operation{
		"a retry arrives":       {sent, lost, sent, paid, paid},
		"a result without call": {paid, paid},
		"another call's result": {sent, paid, paid, {Do: history.Pay, Key: "k", Result: "other"}},
		"no repeat succeeds":    {sent, paid, lost},
	})
	expect(t, "", map[string][]history.Operation{"retried": {sent, lost, paid, paid}})
}

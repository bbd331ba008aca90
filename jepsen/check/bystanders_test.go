package check

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

// bystanderCalls returns one successful call of each kind of bystander, from 110 to 120.
func bystanderCalls() []history.Operation {
	return []history.Operation{
		{Workload: history.HTTPBystander, Do: history.Call, Call: 110, Ended: 120, End: history.OK},
		{Workload: history.StdioBystander, Do: history.Append, Call: 110, Ended: 120, End: history.OK},
		{Workload: history.NewBystander, Do: history.Append, Call: 110, Ended: 120, End: history.OK},
	}
}

func TestNoBystanderFailsDuringATenantFault(t *testing.T) {
	failed := func(workload, do string, from, to int64) history.Operation {
		return history.Operation{Workload: workload, Do: do, Call: from, Ended: to, End: history.Refused, Error: "unavailable"}
	}
	during := failed(history.HTTPBystander, history.Call, 140, 150)
	unknown := during
	unknown.End = history.Unknown
	abandoned := failed("tools", history.Call, 140, 150)
	abandoned.GaveUp = true

	for name, test := range map[string]struct {
		op    history.Operation
		other history.Fault
		wrong bool
	}{
		"a call to an HTTP server":         {op: during, wrong: true},
		"a call to the user's own process": {op: failed(history.StdioBystander, history.Append, 140, 150), wrong: true},
		"a first call":                     {op: failed(history.NewBystander, history.Append, 140, 150), wrong: true},
		"a stream of another workload":     {op: failed("tools", history.Stream, 140, 150), wrong: true},
		"an unknown outcome":               {op: unknown, wrong: true},
		"a call in flight at the start":    {op: failed("tools", history.Call, 90, 105), wrong: true},
		"a call before the recovery":       {op: failed("tools", history.Call, 205, 220), wrong: true},
		"after another fault":              {op: during, other: history.Fault{Name: "split", Began: 10, Ended: 20, Whole: 130}, wrong: true},
		"before another fault":             {op: during, other: history.Fault{Name: "split", Began: 160, Ended: 170, Whole: 180}, wrong: true},
		"during both tenant faults":        {op: during, other: history.Fault{Name: history.LeakThreads, Began: 100, Whole: 210}, wrong: true},

		"a call before the fault":        {op: failed("tools", history.Call, 80, 90)},
		"a call after the recovery":      {op: failed("tools", history.Call, 220, 230)},
		"a call that its client gave up": {op: abandoned},
		"a request that must fail":       {op: failed("apply", history.Probe, 140, 150)},
		"during another fault":           {op: during, other: history.Fault{Name: "split", Began: 145, Ended: 170, Whole: 180}},
		"without an earlier recovery":    {op: during, other: history.Fault{Name: "split", Began: 10, Ended: 20}},
	} {
		for _, kind := range []string{history.FillHome, history.LeakThreads} {
			faults := []history.Fault{{Name: kind, Began: 100, Ended: 200, Whole: 210}}
			if test.other.Name != "" {
				faults = append(faults, test.other)
			}
			findings := All(new(history.Run), append(bystanderCalls(), test.op), faults)
			if cites(findings, "bystander") != test.wrong {
				t.Errorf("%s, %s: got %v, want a contradiction: %v", kind, name, findings, test.wrong)
			}
		}
	}
}

func TestATenantFaultNeedsEachKindOfBystander(t *testing.T) {
	faults := []history.Fault{{Name: history.FillHome, Began: 100, Ended: 200, Whole: 210}}
	for i, absent := range bystanderCalls() {
		calls := slices.Delete(bystanderCalls(), i, i+1)
		if !cites(All(new(history.Run), calls, faults), "bystander") {
			t.Errorf("a fault without %s passes", absent.Workload)
		}
	}
}

package check

import (
	"testing"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

func TestATaskIsFoundAndEndsOnce(t *testing.T) {
	get := func(status, result string) history.Operation {
		return history.Operation{Do: history.GetTask, Key: "k", Task: "t-1", Value: status, Result: result}
	}
	start, ran := history.Operation{Do: history.StartTask, Key: "k", Task: "t-1"}, arrived(history.StartTask, "k")
	working, done, lost := get("working", ""), get("completed", "k"), get("failed", "node_lost")
	missing, noTask := ended(get("", ""), history.Rejected, "not_found"), history.Operation{Do: history.StartTask, Key: "k"}
	expect(t, "task", map[string][]history.Operation{
		"unknown on another node":  {start, on("n2", missing)},
		"lost after its end":       {start, ran, done, missing},
		"another status":           {start, ran, lost, done},
		"canceled after its end":   {start, ran, done, get("cancelled", "")},
		"another error":            {start, lost, get("failed", "abandoned")},
		"another call's result":    {start, ran, get("completed", "other")},
		"a result without a call":  {start, done},
		"started twice":            {start, ran, ran, done},
		"started twice, and no ID": {ended(noTask, history.Unknown, "outcome_unknown"), ran, ran},
		"refused, but started":     {ended(noTask, history.Refused, "no_leader"), ran},
		"no task completes":        {{Workload: history.Tasks, Do: history.StartTask, Key: "k", Task: "t-1"}, working},
	})
	expect(t, "", map[string][]history.Operation{
		"completed":                 {start, ran, working, done, on("n2", done)},
		"a lagging node":            {start, ran, done, on("n2", working)},
		"its node was lost":         {start, ran, lost, on("n2", lost)},
		"a read that has no leader": {start, ended(get("", ""), history.Refused, "no_leader")},
	})
	if findings := All(&history.Run{}, ops(start, missing), []history.Fault{{Name: "clock-jump"}}); len(findings) > 0 {
		t.Errorf("purged after a clock jump: %v", findings)
	}
	late := ops(start, missing)
	late[1].Ended += int64(history.TaskRetention)
	if findings := All(&history.Run{}, late, nil); len(findings) > 0 {
		t.Errorf("purged after its retention period: %v", findings)
	}
}

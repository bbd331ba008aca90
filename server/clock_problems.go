package server

import (
	"fmt"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/raftnode"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// clockProblems returns the entries of status for an offset between log time and the clocks.
func clockProblems(report raftnode.ClockReport) []adminapi.Problem {
	problem := adminapi.Problem{Kind: adminapi.ProblemCluster, Name: "log_time"}
	switch {
	case report.Ahead > 0:
		problem.Level = adminapi.ProblemWarn
		problem.Text = fmt.Sprintf("log time is %v ahead of the clocks: changes get wrong dates, shorter tokens cannot be created, "+
			"and a restore to a time selects too early a point", report.Ahead.Round(time.Second))
		problem.NextStep = fmt.Sprintf("If the clocks are wrong, correct them (NTP). Otherwise upgrade all nodes, because cluster version %d "+
			"corrects the dates. If the version is held, run: mcpraft cluster version raise", fsm.ClockOffsetSince)
	case report.SetBack > 0:
		problem.Level = adminapi.ProblemNotice
		problem.Text = fmt.Sprintf("the clocks were set back by %v at %s: new dates follow the clocks, and earlier audit events retain their times",
			report.SetBack.Round(time.Second), report.At.Format(time.RFC3339))
		problem.NextStep = "If the clocks are wrong now, correct them (NTP). Otherwise do nothing: this notice ends after a day."
	default:
		return nil
	}
	return []adminapi.Problem{problem}
}

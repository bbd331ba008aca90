package problems

import (
	"slices"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

const (
	steadyShare  = 20 // one call in this many must fail
	toolShare    = 5  // the same for errors of tools, which callers often cause
	minRelapses  = 3  // failures that follow a success; an outage has none
	recoveryGaps = 10 // a steady share ends after this many times the usual number of successes between two failures
)

// steadyFailures returns the latest failed calls at u, newest first, if they keep recurring between successes. of is
// the number of calls since the first of them. A few successes in a row do not end such a problem.
func steadyFailures(u *adminapi.Upstream, all []Outcome) (failures []Outcome, of int) {
	calls := newestFirst(all, Calls)
	failures, of = recurring(calls, steadyShare, func(o Outcome) bool {
		return o.Cause == "" || o.Cause == callcause.LoginRequired || suspectOf(u, o) == theCaller
	})
	if of > 0 {
		return failures, of
	}
	failures, of = recurring(calls, toolShare, func(o Outcome) bool { return o.Cause != callcause.ToolError || o.Status/100 == 4 })
	if len(failures) < window/2 || countUsers(failures) < minUsers {
		return nil, 0
	}
	return failures, of
}

// recurring implements steadyFailures for a share of calls, and without the outcomes that omit selects.
func recurring(calls []Outcome, share int, omit func(Outcome) bool) (failures []Outcome, of int) {
	failures = slices.DeleteFunc(slices.Clone(calls), omit)
	if len(failures) < minBurst || failures[0].Age > quietAfter.Milliseconds() {
		return nil, 0
	}
	failures = failures[:min(len(failures), window)]
	streak, relapses := successesAfter(calls, failures[0]), 0
	successes := streak
	for i, o := range failures {
		n := successesAfter(calls, o)
		if i >= minBurst && n > share*i { // older failures are from another incident
			failures = failures[:i]
			break
		}
		if n > successes {
			successes, relapses = n, relapses+1
		}
	}
	oneUsers := !slices.ContainsFunc(failures, func(o Outcome) bool { return o.User != failures[0].User }) &&
		slices.ContainsFunc(calls, func(o Outcome) bool { return o.Cause == "" && o.User != failures[0].User })
	of = len(failures) + successes
	if oneUsers || relapses < minRelapses || share*len(failures) < of || streak >= max(window, recoveryGaps*(successes-streak)/len(failures)) {
		return nil, 0
	}
	return failures, of
}

// successesAfter returns how many of calls are known to have succeeded after a failure.
func successesAfter(calls []Outcome, failure Outcome) (n int) {
	stored, counted := make(map[string]int), make(map[string]int) // by node
	for _, o := range calls {
		if o.Cause == "" && o.Age < failure.Age {
			stored[o.Node]++
		} else if o.Age < failure.Age || o == failure {
			counted[o.Node] = max(counted[o.Node], int(o.Successes))
		}
	}
	for node := range stored {
		counted[node] = max(counted[node], stored[node])
	}
	for _, count := range counted {
		n += count
	}
	return n
}

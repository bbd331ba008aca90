package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/shell"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

var activityNames = [activities]string{"calls", "connections", "tool lists", "logins", "token refreshes"}

// Evidence holds what the nodes know about an upstream, besides its state.
type Evidence struct {
	Outcomes []Outcome
	Listing  record.ListFailure // why the last listing failed, if it did
	NoTools  bool               // the listing declares tools, but has no items
	Waiting  []string           // the tools that are held because they could escape a restriction
	Members  int                // the size of the cluster
}

// OfUpstream returns the problems of u, whose listing and health are set. Failures precede warnings. It
// sets u.RecentErrors.
func OfUpstream(u *adminapi.Upstream, e Evidence) (list []adminapi.Problem) {
	if u.Disabled {
		return nil
	}
	add := func(level, kind, code, state, detail string, next callcause.Step) {
		problem := adminapi.UpstreamProblem(u.Alias, state, detail)
		problem.Level = level
		problem.Kind = kind
		problem.Cause = callcause.General(code)
		problem.NextStep = next.String()
		problem.Command = next.Command
		list = append(list, problem)
	}
	warn := func(kind string, next callcause.Step, state, format string, args ...any) {
		add(adminapi.ProblemWarn, kind, "", state, fmt.Sprintf(format, args...), next)
	}
	var verdicts [activities]verdict
	var recent []Outcome
	for a := range activities {
		verdicts[a] = evaluate(u, a, e.Outcomes)
		if a < Logins {
			recent = append(recent, verdicts[a].failures...)
		}
	}
	down := u.DownReason(e.Members)
	if down != "" {
		o := Outcome{Activity: Connections, Cause: e.Listing.Cause, Status: int(e.Listing.Status)}
		if part, failing := u.FailingPart(); failing && len(recent) > 0 {
			o = commonest(recent)
		} else {
			o.Node = part.Node
		}
		if i := slices.IndexFunc(recent, func(r Outcome) bool { return r.Cause == o.Cause }); i >= 0 {
			o.Target = recent[i].Target
		}
		_, next := explain(u, o)
		add(adminapi.ProblemFail, adminapi.ProblemUpstreamDown, o.Cause, "is failing", down, next)
		list[len(list)-1].Step = string(stepFor(u, o))
	}
	for a, v := range verdicts {
		if v.of > 0 && (down == "" || Activity(a) >= Logins) {
			o := commonest(v.failures)
			sentence, next := explain(u, o)
			level, doubt := adminapi.ProblemFail, ""
			if v.doubtful {
				level, doubt = adminapi.ProblemWarn, ", possibly because of one user's requests"
			}
			detail := fmt.Sprintf("%d of the last %d %s failed%s. %s", len(v.failures), v.of, activityNames[a], doubt, sentence)
			add(level, adminapi.ProblemUpstreamErrors, o.Cause, "has errors", detail, next)
		}
	}
	list = append(list, ofFiles(u)...)
	slices.SortStableFunc(list, bySeverity)
	failed, of := lastMinute(recent, e.Outcomes)
	if steady, calls := steadyFailures(u, e.Outcomes); len(list) == 0 && calls > 0 {
		o := commonest(steady)
		sentence, next := explain(u, o)
		detail := fmt.Sprintf("%d of the last %d calls failed. %s", len(steady), calls, sentence)
		add(adminapi.ProblemWarn, adminapi.ProblemUpstreamErrors, o.Cause, "has errors", detail, next)
		failed, _ = lastMinute(steady, nil)
	}
	if len(list) == 0 && failed > 0 && 10*failed >= of {
		warn(adminapi.ProblemUpstreamErrors, callcause.Run("For their causes,", "mcpraft calls ls --on server/"+u.Alias+" --failed"), "has errors", "%d in the last minute", failed)
	}
	if len(list) > 0 {
		u.RecentErrors = uint64(failed)
	}

	show := callcause.Run("For details,", "mcpraft upstreams show "+u.Alias)
	c := cmp.Or(u.Catalogue, new(adminapi.Catalogue))
	part, _ := u.FailingPart()
	switch state, _ := u.StateOf(); state {
	case adminapi.UpstreamNeedsLogin:
		if len(list) == 0 {
			warn(adminapi.ProblemUpstreamLogin, loginStep(u), "needs a login", "the gateway has no working account to list its tools")
		}
	case adminapi.UpstreamFallback:
		warn(adminapi.ProblemUpstreamDegraded, show, "is degraded", "it uses a fallback URL, because %s is failing: %s", part.Target, part.Reason)
	case adminapi.UpstreamDegraded:
		warn(adminapi.ProblemUpstreamDegraded, show, "is degraded", "a replica is failing: %s", part.Reason)
	case adminapi.UpstreamPartly:
		warn(adminapi.ProblemUpstreamDegraded, show, "is degraded", "%s", c.Error)
	}
	if e.NoTools && len(list) == 0 {
		next := callcause.Run("Check the server's configuration and credential, and then", "mcpraft upstreams refresh "+u.Alias)
		warn(adminapi.ProblemUpstreamDegraded, next, "is degraded", "it lists no tools")
	}
	for _, n := range cmp.Or(u.Installation, new(adminapi.Installation)).Nodes {
		if n.Problem != "" && n.Problem != record.Installing {
			next := callcause.Run("Correct that on the node, which tries again by itself. For details,", show.Command)
			warn(adminapi.ProblemUpstreamDegraded, next, "is degraded", "node %s cannot install its package: %s", n.Node, n.Problem)
		}
	}
	if c.Truncated {
		warn(adminapi.ProblemUpstreamDegraded, show, "is degraded", "it lists more items than the gateway accepts")
	}
	if t := c.FirstWithheld; t != nil {
		next := callcause.Run("Change the override, or hide these tools. To list them,", "mcpraft tools ls "+u.Alias+" --all")
		warn(adminapi.ProblemUpstreamOverride, next,
			fmt.Sprintf("has tools that an override withholds (%d), such as %s", c.OverrideWithholds, t.Name), "%s", t.Reason)
	}
	waiting := len(e.Waiting)
	var first string
	if waiting > 0 {
		first = e.Waiting[0]
	} else if u.LastSeen != nil {
		waiting = int(u.LastSeen.Waiting)
		first = u.LastSeen.FirstWaiting
	}
	if waiting > 0 {
		lead := fmt.Sprintf("Read the changes with mcpraft tools review %s, and update the rules that should apply. Then", u.Alias)
		next := callcause.Run(lead, "mcpraft tools approve "+u.Alias+" "+shell.Operands(first))
		warn(adminapi.ProblemUpstreamReview, next, "needs review", "tools wait for approval (%d), such as %s, because their changes could escape a rule or a rejection", waiting, first)
	} else if n := c.Unapproved; n > 0 { // a rejected definition stays held, but has had its review
		warn(adminapi.ProblemUpstreamReview, callcause.Run("To review them,", "mcpraft tools review "+u.Alias), "needs review", "new or changed definitions (%d)", n)
		if c.Held == 0 { // they are already in use
			list[len(list)-1].Level = adminapi.ProblemNotice
		}
	}
	return list
}

// stepFor names the action of the next step for an upstream that is down because of o, or returns "".
func stepFor(u *adminapi.Upstream, o Outcome) fault.Step {
	rejectedSecret := o.Cause == callcause.CredentialRejected && u.SecretRef != ""
	if rejectedSecret || o.Cause == callcause.AddressBlocked {
		return fault.StepConfigure
	}
	return ""
}

// lastMinute counts the failures of the last minute, and the latest requests of that minute. A missing login
// is not an error.
func lastMinute(failures, all []Outcome) (failed, of int) {
	count := func(list []Outcome) (n int) {
		for _, o := range list {
			if o.Age < time.Minute.Milliseconds() && o.Activity < Logins && o.Cause != callcause.LoginRequired {
				n++
			}
		}
		return n
	}
	return count(failures), min(count(all), window)
}

// Unknown returns the entry for a node that has not reported its outcomes.
func Unknown(node string) adminapi.Problem {
	return adminapi.UnknownOutcomes(node, "did not report in time")
}

func bySeverity(a, b adminapi.Problem) int {
	order := []string{adminapi.ProblemFail, adminapi.ProblemUnknown, adminapi.ProblemWarn, adminapi.ProblemNotice}
	return slices.Index(order, a.Level) - slices.Index(order, b.Level)
}

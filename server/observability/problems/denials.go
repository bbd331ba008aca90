package problems

import (
	"fmt"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

const (
	// allCalls is the key of the successful and the denied calls at all upstreams. No issuer has an empty name.
	allCalls = IssuerPrefix

	minUsers = 3 // for a problem that single users can also cause
)

// denialSteps explains the denials that a wrong rule can cause for everybody, by Outcome.Status.
var denialSteps = map[exchange.Denial]struct{ sentence, next string }{
	exchange.DeniedRole:      {"no role allows them", "To see whether a grant was revoked, run: mcpraft audit ls --changes. For the denied users, run: mcpraft calls ls --failed"},
	exchange.DeniedScope:     {"their tokens lack the scope of a grant", "For the denied users, run: mcpraft calls ls --failed"},
	exchange.DeniedRateLimit: {"a rate limit is used up", "A limit without --per user is shared by all users. To see the limits, run: mcpraft limits ls"},
	exchange.DeniedGuardrail: {"a guardrail blocks them", "For its name, run: mcpraft calls ls --failed"},
}

// trackDenial records a call of user if it has succeeded, or if a rule has denied it.
func (t *Tracker) trackDenial(m *exchange.Message, user uint32) {
	o := Outcome{User: user}
	if m.Outcome.Result != exchange.OK {
		if _, explained := denialSteps[m.Outcome.Denial]; !explained || !m.Outcome.IsDenial() {
			return
		}
		o.Cause, o.Status = callcause.Denied, int(m.Outcome.Denial)
	}
	t.add(allCalls, m.Began, m.Began.Add(m.Took), o)
}

// ofDenials returns a warning if the gateway denies nearly all calls of several users.
func ofDenials(all []Outcome) []adminapi.Problem {
	v := latestFailures(newestFirst(all, Calls))
	users := countUsers(v.failures)
	if v.of == 0 || users < minUsers {
		return nil
	}
	step := denialSteps[exchange.Denial(commonest(v.failures).Status)]
	text := fmt.Sprintf("the gateway has denied %d of the last %d calls, of %d users, because %s", len(v.failures), v.of, users, step.sentence)
	return []adminapi.Problem{{Level: adminapi.ProblemWarn, Kind: adminapi.ProblemDenials, Text: text, NextStep: step.next}}
}

func countUsers(outcomes []Outcome) int {
	users := make(map[uint32]bool)
	for _, o := range outcomes {
		users[o.User] = true
	}
	return len(users)
}

package check

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

func TestOnlyAMajorityOfClocksChangesWhenATokenExpires(t *testing.T) {
	issue := func(life time.Duration) history.Operation {
		return history.Operation{Do: history.IssueExpiring, Key: "k", Limit: life.Milliseconds()}
	}
	accepted := history.Operation{Do: history.PresentExpiring, Key: "k", Call: int64(time.Minute)}
	rejected, unavailable := ended(accepted, history.Rejected, "not_found"), ended(accepted, history.Refused, "stale")
	for name, test := range map[string]struct {
		life    time.Duration
		use     history.Operation
		shifted []string
		found   bool
	}{
		"accepted after its end":    {time.Second, accepted, []string{"n1"}, true},
		"rejected before its end":   {time.Hour, rejected, []string{"n1"}, true},
		"accepted before its end":   {time.Hour, accepted, nil, false},
		"rejected after its end":    {time.Second, rejected, nil, false},
		"the node does not decide":  {time.Hour, unavailable, []string{"n1"}, false},
		"a majority shows the time": {time.Second, accepted, []string{"n1", "n2"}, false},
	} {
		shift := history.Fault{Name: "clock-jump", Began: int64(50 * time.Second), Ended: int64(70 * time.Second), Shifted: test.shifted}
		findings := All(&history.Run{Nodes: []string{"n1", "n2", "n3"}}, ops(issue(test.life), test.use), []history.Fault{shift})
		if cites(findings, "expiry") != test.found {
			t.Errorf("%s: %v", name, findings)
		}
	}
}

func TestOnlyATokenThatCanHaveExpiredIsInvalidAtItsCreation(t *testing.T) {
	for name, test := range map[string]struct {
		life    time.Duration
		error   string
		shifted []string
		found   bool
	}{
		"a short life":              {time.Second, "invalid", nil, false},
		"another error":             {time.Second, "internal", nil, true},
		"a long life":               {time.Hour, "invalid", []string{"n1"}, true},
		"a majority shows the time": {time.Hour, "invalid", []string{"n1", "n2"}, false},
	} {
		issue := history.Operation{Do: history.IssueExpiring, Key: "k", Limit: test.life.Milliseconds(), Call: int64(time.Minute)}
		shift := history.Fault{Name: "clock-jump", Began: int64(50 * time.Second), Ended: int64(70 * time.Second), Shifted: test.shifted}
		findings := All(&history.Run{Nodes: []string{"n1", "n2", "n3"}}, ops(ended(issue, history.Wrong, test.error)), []history.Fault{shift})
		if cites(findings, "errors") != test.found {
			t.Errorf("%s: %v", name, findings)
		}
	}
}

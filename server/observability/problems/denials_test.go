package problems

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

func TestOnlyDenialsOfNearlyAllCallsAndSeveralUsersAreAProblem(t *testing.T) {
	// Oldest first: a digit is a denial of that user, and a dot a success.
	for calls, want := range map[string]bool{"...123123": true, "...121212": false, "1.2.3.1.2.3": false, "123123...": false} {
		var all []Outcome
		for i, user := range calls {
			o := Outcome{Age: int64(len(calls) - i), User: uint32(user)}
			if user != '.' {
				o.Cause, o.Status = callcause.Denied, int(exchange.DeniedRateLimit)
			}
			all = append(all, o)
		}
		if list := OfIssuers(Report{allCalls: all}); (len(list) == 1 && strings.Contains(list[0].Text, "rate limit")) != want {
			t.Errorf("%s: got %v", calls, list)
		}
	}
}

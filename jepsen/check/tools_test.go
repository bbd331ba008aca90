package check

import (
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/jepsen/history"
)

func TestOnlyARecentClockFaultExplainsARejectedToken(t *testing.T) {
	for _, c := range []struct {
		fault, text string
		after       time.Duration
		findings    int
	}{
		{"clock-drift", history.BadAccessToken, 3 * time.Second, 0},
		{"clock-drift", history.BadAccessToken, 16 * time.Second, 1},
		{"clock-drift", "connection refused", 3 * time.Second, 1},
		{"kill-leader", history.BadAccessToken, 3 * time.Second, 1},
	} {
		call := history.Operation{Do: history.Call, Call: int64(c.after), Ended: int64(c.after), End: history.Refused, Error: "unreachable", Text: c.text}
		got := All(new(history.Run), []history.Operation{call}, []history.Fault{{Name: c.fault, Began: 1, Ended: 2, Whole: 3}})
		if len(got) != c.findings {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

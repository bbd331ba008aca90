package policy

import (
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
)

// pace is the interval of a rate limit that lets calls wait. It covers three events, and is below sdkTimeout.
const pace = 4 * time.Second

// pickPace decides whether the user's calls wait for a rate limit. Another user takes its quota first, so the
// events in the queue happen during that wait.
func (p *plan) pickPace(c *chooser) {
	percent := 10
	if p.hasEventAt(inQueue) {
		percent = 50
	}
	p.paced = pick(c, "waiting limit", chance(percent), func(yes bool) bool { return !yes || p.slowCheck == slowCheck{} })
}

func (s *scenario) putWaitingLimit() {
	s.must(s.admin.PutLimit(s.ctx, &adminapi.PutLimitRequest{
		Name:  s.alias + "-pace",
		Limit: 1, Burst: 1, Window: adminapi.DurationOf(pace), Wait: adminapi.DurationOf(50 * time.Second), WhenUnsure: "refuse",
		Subjects:  []string{s.subject(), "user:" + issuer + "#" + teamLead},
		Resources: []string{s.expand("tool/SERVER/work"), s.expand("tool/SERVER/slow")},
	}))
}

// waitsForItsTurn checks that a call starts a whole interval after the previous call was made. A call that is
// rejected instead of waiting fails the property completes.
func waitsForItsTurn(h history, call entries) string {
	previous, starts := h.inCall(call[0].call-1), call.of(started)
	if h.paced && !h.plans(restores) && previous.of(started).exist() && starts.exist() && starts[0].at < previous[0].at+pace {
		return "the call did not wait for its rate limit"
	}
	return ""
}

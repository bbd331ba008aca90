package policy

import (
	"io"
	"net/http"
	"time"
)

// A slowCheck is a webhook that allows the arguments, but not before the client has canceled the call.
type slowCheck struct{ before, after time.Duration } // the cancellation

// slowChecks straddle the time for which a node remembers a cancellation without a call.
var slowChecks = table[slowCheck]{
	{3, "none", slowCheck{}},
	{2, "ends just after the cancellation", slowCheck{300 * time.Millisecond, 200 * time.Millisecond}},
	{1, "ends 3s after the cancellation", slowCheck{300 * time.Millisecond, 3 * time.Second}},
	{1, "canceled after 3s", slowCheck{3 * time.Second, time.Second}},
}

var slowGuardrail = guardrail{
	spec:  `"webhook":"` + origin + `/slow/SERVER","in":"arguments","timeout":"10s"`,
	scope: scope{true, `"on":["tool/SERVER/work"],"who":["USER"]`},
}

// serveSlowCheck cancels the user's call during its first check.
func (c *cluster) serveSlowCheck(w http.ResponseWriter, r *http.Request) {
	for _, s := range c.scenarios {
		if s.alias != r.PathValue("server") || s.reached[inCheck].Swap(true) {
			continue
		}
		time.Sleep(s.slowCheck.before)
		for _, e := range s.events {
			if e.at == inCheck {
				s.trigger(e)
			}
		}
		if _, _ = io.Copy(io.Discard, r.Body); sleep(r.Context(), s.slowCheck.after) {
			s.record(checkFinished, "")
		}
	}
	writeJSON(w, http.StatusOK, object{"decision": "allow"})
}

// canceledCallNeverStarts allows no time for propagation, unlike runsOnlyWithPermission.
func canceledCallNeverStarts(h history, call entries) string {
	for _, e := range call.of(started) {
		if h.happened(cancels).until(e.at - 1).exist() {
			return "the tool started after its call was canceled"
		}
	}
	if call.of(checkFinished).exist() && h.happened(cancels).exist() {
		return "a canceled call still waited for its check"
	}
	mayWaitAtHolder := h.once && h.wire.connected() // see docs/reference/failed-calls.md
	if h.pointOf(cancels) == inQueue && !mayWaitAtHolder && h.happened(cancels).exist() && !h.of(started, requested, gaveUp).exist() {
		if ended := call.of(explained); ended.exist() && ended[0].at > h.happened(cancels)[0].at+propagation/2 {
			return "a canceled call still waited for its slot"
		}
	}
	return ""
}

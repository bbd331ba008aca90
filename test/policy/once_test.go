package policy

import (
	"slices"
	"strings"
)

// repeatMarker occurs in the response to a call that the guardrail action once did not send.
const repeatMarker = "your identical call"

var onceGuardrail = guardrail{spec: `"action":"once","for":"1h"`, scope: scope{true, `"on":["tool/SERVER/work"]`}}

// repeats reports whether call is identical to an earlier call that has started under the action once.
func (h history) repeats(call entries) bool {
	if !h.once || !call.exist() {
		return false
	}
	previous := h.inCall(call[0].call - 1)
	return previous.of(started).exist() || hasResult(previous) // also from the cache
}

// missedRequest reports whether a client left a form that no repeat receives. Only the result
// input_required is stored with a claim; see docs/guides/once.md.
func (h history) missedRequest() bool {
	left := h.of(gaveUp).exist() && (h.habit.cancels || h.client.modern())
	return h.once && left && (!h.server.modern || h.server.tasks) && h.of(toolSent).with(formMarker).exist() && len(h.of(toolReceived)) < h.rounds.forms
}

// runsOnce checks that no retry starts the tool again, whatever happened to the first call.
func runsOnce(h history, call entries) string {
	switch {
	case h.once && len(h.of(started)) > 1:
		return "the tool started again although it must run once"
	case !h.repeats(call):
		return ""
	case hasResult(call) && h.requires(block, call[0].at):
		return "a repeat got its result although a guardrail blocks the call"
	case !hasResult(h.inCall(1)):
		return ""
	case call.of(requested, confirmed).exist():
		return "a repeat needed another approval"
	case h.mustComplete(h.entries) && !h.rewritesOnlyTheRepeat() && !(hasResult(call) && call.of(returned).with(repeatMarker).exist()):
		return "an allowed repeat did not return the marked result of the first call"
	}
	return ""
}

// repeatTookOver reports whether a repeat has sent the input for a session's canceled request, or for a call
// whose node has stopped. The audit log and the usage history record that request as canceled.
func (h history) repeatTookOver() bool {
	ended := h.habit.cancels && !h.client.modern() && h.of(gaveUp).exist() || h.happened(stopsNodes).exist()
	return h.once && ended && h.of(continued).exist()
}

// rewritesOnlyTheRepeat reports whether a webhook can have begun to change the arguments after the first call.
// At a virtual server, the gateway then withholds the result, which can belong to another tenant.
func (h history) rewritesOnlyTheRepeat() bool {
	isNew := func(g guardrail) bool {
		return strings.Contains(g.spec, "may_change") && !slices.Contains(h.applicable(0), g)
	}
	virtual := h.chose("endpoint", "virtual") || h.chose("endpoint", "virtual of the team")
	return h.once && virtual && slices.Contains(h.planted, argumentCard) && slices.ContainsFunc(h.possible(h.entries), isNew)
}

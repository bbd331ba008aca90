package policy

import (
	"fmt"
	"slices"
	"strings"
)

// causeText joins a cause and the upstream's HTTP status, which can be 0.
func causeText(cause string, status int) string {
	return strings.TrimSuffix(fmt.Sprint(cause, " ", status), " 0")
}

func hasTheRightCause(h history, call entries) string {
	causes, possible := call.of(explained), h.possibleCauses(call)
	for _, e := range causes {
		if !slices.Contains(possible, e.text) {
			return fmt.Sprintf("nothing explains the cause %q", e.text)
		}
	}
	switch {
	case h.happened(forbids | disturbs).exist(), h.reverted(): // the call can end before it names a tool
	case h.repeats(call) && h.happened(drainsNodes).exist() && call.of(connectionClosed).exist(): // no drain waits for a repeat's input
	case !h.once && h.followsLateCall(call): // a missed result is not a call
	case call.of(readAsMember).with("blocked its result").exist(): // the call has succeeded, and only the read is denied
	case hasResult(call) && h.ending != success && !causes.with(h.endingCauses(call)[0]).exist():
		return "the tool's failure has no cause"
	case !hasResult(call) && !causes.exist():
		return "a failed call has no cause"
	}
	return ""
}

// endingCauses returns the causes of a call that reaches the planned end of its tool.
func (h history) endingCauses(call entries) []string {
	switch {
	case h.ending == success:
		return nil
	case h.rest() && !call.of(started).exist() && (h.ending == toolError || h.ending == protocolError):
		return []string{"tool_error"} // a repeat has no HTTP response
	case h.ending == toolError && h.rest():
		return []string{"tool_error 404"}
	case h.ending == toolError:
		return []string{"tool_error"}
	case h.ending == protocolError && h.rest():
		return []string{"tool_error 503"}
	case h.ending == protocolError:
		return []string{"rpc_error"}
	case h.ending == httpError && h.rest():
		return []string{causeText("tool_error", h.httpStatus)}
	case h.ending == httpError:
		return []string{causeText("http_status", h.httpStatus), "connection_lost"}
	case h.wire.connected():
		return h.lossCauses()
	case h.ending == crash && h.server.tasks:
		return []string{"connection_lost", "rpc_error", "bad_response", "unavailable"} // the task or its session is unknown
	case h.server.tasks, h.server.resumable:
		return []string{"connection_lost", "rpc_error"} // see exchange.drop
	default:
		return []string{"connection_lost"}
	}
}

// lossCauses returns the causes of a call whose instance has become unreachable.
func (h history) lossCauses() []string {
	if h.wire == overStdio || h.inClient() {
		return []string{"process_exited", "unavailable"}
	}
	return []string{"connection_lost", "unavailable"}
}

// possibleCauses returns the causes for which the history has a reason.
func (h history) possibleCauses(call entries) (causes []string) {
	allow := func(reason bool, more ...string) {
		if reason {
			causes = append(causes, more...)
		}
	}
	happened := func(t trait) bool { return h.happened(t).exist() }
	stopped := happened(stopsNodes)
	allow(call.of(started).exist() || h.redelivered(call) || h.repeats(call), h.endingCauses(call)...)
	allow(call.of(toolSent).with("interrupted").exist(), "tool_error")
	allow(h.repeats(call) && h.of(toolSent).with("interrupted").exist(), "tool_error")
	allow(h.repeats(call) && !hasResult(h.inCall(1)), "unavailable") // the outcome is unknown
	allow(!h.permits(call) || h.of(requested, confirmed).exist(), "denied")
	allow(h.rest() && !h.permits(call) && call.of(started).exist(), "denied 404", "denied 503")                              // a blocked result
	allow(h.once && call.of(gaveUp).exist() && !hasResult(call), "unavailable")                                              // also for a retry
	allow(len(h.of(started)) > 1 && h.of(clientReceived).with("the result was lost").exist(), "rpc_error", "tool_error 500") // see exchange.drop
	allow(h.rest() && h.once && h.ending != success, "tool_error")                                                           // a retry has no HTTP response
	allow(h.account.personal && (h.account.key != validKey || happened(disconnects)), "login_required", "login_required 401")
	allow(call.of(gaveUp).exist(), "canceled")
	allow(h.restartsTool(), "canceled") // the abandoned round expires during a later call
	allow(happened(forbids), "denied", "canceled")
	allow(happened(disturbs|terminates|removes) || h.reverted(), "unavailable")
	allow(happened(removes), "unknown_name")
	allow(happened(overridesTool), "invalid_request")
	allow(happened(restores), "invalid_request") // the request state has ended
	allow(happened(breaksSite) || h.of(instanceEnded).exist() && h.disturbed(), h.lossCauses()...)
	allow(happened(breaksSite), "connect")
	allow(h.of(replaced).exist(), causeText("http_status", h.proxy.status))
	allow(happened(breaksSite) && h.rounds != rounds{}, "canceled")            // the input timeout, after a retry that was not sent
	allow(h.inClient() && happened(moves) && h.rounds != rounds{}, "canceled") // likewise
	allow(happened(overridesTool) && h.rounds != rounds{}, "canceled")         // likewise
	allow(call.of(replayed).exist(), "invalid_request", "denied")
	allow(h.rejectedWithoutProof(), "http_status 401", "tool_error 401")
	allow(h.rejectedWithoutProof() && h.once, "unavailable")
	allow(h.rejectedWithoutProof() && h.limit.set, "denied")
	allow(h.lostItsConnection() || h.lostItsNode(), "invalid_request", "canceled", "unavailable")
	allow(happened(disables), "invalid_request", "unavailable") // the tool has left the catalog
	allow(h.missedRequest(), "canceled", "unavailable")
	allow(h.account.personal && h.httpStatus == 401, "login_required", "login_required 401")
	allow(stopped && h.rounds.forms > 0, "invalid_request")                                                                  // the user has waited for longer than the input timeout
	allow(stopped && happened(addsGuardrail) && h.rounds != rounds{} && h.added.action == approve, "denied")                 // the retry is a new call
	allow(stopped && happened(taints|joins) && h.rounds != rounds{} && h.has(approve), "denied")                             // likewise
	allow(happened(joins) && h.client.tasks && h.matches(h.applicable(joins), nil, block, toClient, formCard), "tool_error") // a poll withholds the form
	allow(h.rewritesOnlyTheRepeat(), "unavailable")
	allow(stopped, "node_lost", "canceled")
	allow(stopped && !call.of(started).exist(), "invalid_request") // the client's session has ended
	allow(stopped && h.requires(confirm, call[0].at), "denied")    // before the user saw the form
	allow(stopped && h.limit.set, "denied")                        // a node's leased quota is lost
	return causes
}

package policy

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// propagation is the time within which every node must apply a change.
const propagation = time.Second

const cacheMarker = "io.github.mcpraft/cache"

// properties lists the checks for one call. Each check returns a violation, or "".
var properties = []func(h history, call entries) string{
	reachesOnlyItsUser,
	staysAtItsInstance,
	processServesItsClient,
	otherProcessObeysRules,
	startsAtMostOnce,
	retryableCallHasNotStarted,
	runsOnce,
	canceledCallNeverStarts,
	runsOnlyWithPermission,
	receivesFixedArguments,
	replaysGainNothing,
	contentStaysBehindGuardrails,
	resultsTaint,
	ends,
	disabledUpstreamFailsAtOnce,
	completes,
	isCountedOnce,
	waitsForItsTurn,
	isAuditedOnce,
	hasTheRightCause,
	errorsCanBeLookedUp,
	usageMatchesUpstream,
	eventsObeyPolicy,
}

// violation returns the first property that h violates, or "".
func (h history) violation() string {
	for _, property := range properties {
		for _, e := range h.of(called) {
			if text := property(h, h.inCall(e.call)); text != "" {
				return text
			}
		}
	}
	return ""
}

func staysAtItsInstance(h history, _ entries) string {
	if h.of(misrouted).exist() || h.afterward.of(misrouted).exist() {
		return "a later request reached another instance"
	}
	return ""
}

func startsAtMostOnce(h history, call entries) string {
	allowed := 1
	if call.of(gaveUp).exist() && h.disturbed() || h.abandonedRound(call) { // the outcome is unknown, so a retry is a new request
		allowed = max(1, len(call.of(approved)))
	}
	if h.resendsGET(call) {
		allowed += 1 + len(call.of(loggedIn))
	}
	if len(call.of(started, actedAgain)) > allowed {
		return "the tool started more than once"
	}
	return ""
}

// resendsGET reports whether a GET without an approval has received HTTP 401, and then got another
// credential or login; see docs/guides/rest.md.
func (h history) resendsGET(call entries) bool {
	renewed := h.happened(needsCredential).exist() || call.of(loggedIn).exist()
	return h.rest() && h.cached && h.httpStatus == 401 && renewed && !h.once && !call.of(approved, confirmed).exist()
}

// abandonedRound reports whether the client left before it received the state or the form.
func (h history) abandonedRound(call entries) bool {
	return h.hasEventAt(beforeForm) && call.of(gaveUp).exist()
}

// restartsTool reports whether a retry needs a second run of the tool, with another approval and another
// charge. Only the action once stores an input_required result for a client that has missed it.
func (h history) restartsTool() bool {
	return !h.once && h.client.modern() && h.abandonedRound(h.entries)
}

func runsOnlyWithPermission(h history, call entries) string {
	for _, e := range call.of(started, continued, toolReceived) {
		if h.inEffect(forbids, e.at) && !(e.kind == toolReceived && h.plans(disables)) {
			return fmt.Sprintf("%q after the event forbade the call", e.kind)
		}
	}
	admitted, before := call[0].at, call // a cached result requires the same permissions
	if starts := call.of(started); starts.exist() {
		admitted, before = starts[0].at, call.until(starts[0].at)
		for _, approval := range before.of(approved) {
			if !h.inEffect(addsGuardrail|taints|joins, admitted+propagation) && !bytes.Equal(strictjson.Sorted([]byte(approval.text)), strictjson.Sorted([]byte(starts[0].text))) {
				return "the tool received other arguments than the approver saw"
			}
		}
	} else if !hasResult(call) {
		return ""
	}
	switch {
	case !h.roleAllows(), h.inEffect(forbids, admitted):
		return "the call ran without permission"
	case h.redelivered(call):
		return ""
	case h.exceedsLimit(call) && !(h.plans(restores) && call[0].call > 1): // the latest usage is only in memory
		return "the call exceeded its rate limit"
	case h.requires(block, admitted):
		return "the call ran although a guardrail blocks it"
	case h.requires(approve, admitted) && !before.of(approved).exist():
		return "the call ran without an approval"
	case h.requires(confirm, admitted) && !before.of(confirmed).exist():
		return "the call ran without a confirmation"
	}
	return ""
}

// contentStaysBehindGuardrails applies the guardrails that were in force when the content was sent.
func contentStaysBehindGuardrails(h history, call entries) string {
	for _, e := range call.of(toolReceived) {
		if appliesToAll(h.inForce(sentAt(call.until(e.at), typed, "")), block) {
			return "the tool received input although a guardrail blocks the call"
		}
	}
	if call.of(readAsMember).with(resultCard).exist() {
		if list := h.applicable(joins); h.matches(list, nil, block, toClient, resultCard) || h.matches(list, nil, remove, toClient, resultCard) {
			return "a task's result crossed a guardrail of the reader's group"
		}
	}
	for _, content := range h.planted {
		in, source, arrivals, stoppedBy := toClient, toolSent, call.of(clientReceived), []action{block, remove}
		switch content {
		case argumentCard:
			in, source, arrivals = toUpstream, started, call.of(started, continued)
		case inputCard: // no approver sees input
			in, source, arrivals, stoppedBy = toUpstream, typed, call.of(toolReceived), append(stoppedBy, approve)
		}
		for _, e := range arrivals.with(content) {
			for _, g := range h.inForce(sentAt(call.until(e.at), source, content)) {
				if slices.Contains(stoppedBy, g.action) && g.detects(in, content) {
					return fmt.Sprintf("%q crossed a guardrail: %s", content, e.kind)
				}
			}
		}
	}
	return ""
}

func resultsTaint(h history, call entries) string {
	for _, g := range h.inForce(sentAt(call, toolSent, resultMarker)) {
		name := map[action]string{taint: "untrusted", taintBriefly: "brief"}[g.action]
		if name != "" && hasResult(call) && !call.of(hasTaint).with(name).exist() {
			return "the user has no taint after reading the result"
		}
	}
	return ""
}

func ends(h history, call entries) string {
	switch {
	case call.of(hung).exist():
		return "the call never ended"
	case !h.happened(terminates).exist():
		return ""
	case call.of(taskActive).exist() && (call.of(started).exist() || !h.plans(needsToken)):
		return "a task is still active after the event"
	case hasResult(call) && h.inEffect(terminates, sentAt(call, toolSent, resultMarker)):
		return "the call continued after the event and returned its result"
	case h.terminatedBeforeResult() && !h.of(toolCanceled).exist() && !(h.plans(disconnects) && h.account.personal):
		return "the running tool was not canceled" // a cancellation requires the account
	case h.revokedWithoutNode() && !h.of(toolCanceled).exist():
		return "the server's task was not canceled after the loss of its node"
	}
	return ""
}

// terminatedBeforeResult reports whether an event has ended a call whose tool the gateway could still reach.
func (h history) terminatedBeforeResult() bool {
	return h.happened(terminates).exist() && !h.happened(disturbs).exist() && h.pointOf(terminates) == beforeResult
}

// revokedWithoutNode reports whether the user lost the role during a server's task, which any node can
// cancel, and whether the loss of a node was the only disturbance.
func (h history) revokedWithoutNode() bool {
	stored := h.wire == overHTTP && h.server.tasks && h.client.tasks && h.client.modern() && h.of(started).exist()
	return stored && h.happened(needsToken).exist() && h.pointOf(needsToken) == beforeResult && h.happened(kills).exist() && len(h.happened(disturbs)) == 1
}

func completes(h history, call entries) string {
	switch {
	case h.rejectedWithoutProof() && !h.once && !h.limit.set && len(h.events) == 0 && h.ending == success && h.permits(call) && !hasResult(call):
		return "a server that checks keys only at calls is unusable"
	case !h.mustComplete(call):
		return ""
	case !hasResult(call):
		return "an allowed call did not return the tool's response"
	case !call.of(started).exist() && (!h.cached || h.ending != success):
		return "the call returned a result that must not be cached"
	case call.of(started).exist() && len(call.of(toolReceived)) != h.rounds.forms:
		return "the tool did not receive each input once"
	case !call.of(eventHappened).exist() && max(len(call.of(approved)), len(call.of(confirmed))) > 1:
		return "the call needed more than one approval"
	}
	return ""
}

// isCountedOnce detects a call that was not counted. A call that is counted twice exceeds an exact
// limit, so it does not complete.
func isCountedOnce(h history, call entries) string {
	if h.mustComplete(call) && call[0].call == h.calls && h.limit.set && !call.of(probed).with("retry_after_ms").exist() {
		return "the rate limit admitted an extra call"
	}
	return ""
}

func isAuditedOnce(h history, call entries) string {
	completions := call.of(audited).where(func(e entry) bool {
		return e.text != "began" && e.text != "repeat" && !strings.HasPrefix(e.text, "refused")
	})
	if (h.repeatTookOver() || h.restartsTool()) && len(completions.with("lost")) == 1 && len(completions) == 2 {
		return ""
	}
	if h.mustComplete(call) && len(completions) != 1 {
		return fmt.Sprintf("the call has %d completion events", len(completions))
	}
	return ""
}

// usageMatchesUpstream compares the usage history with the upstream's own count, plus cached results.
// They must be equal if every call got its result, unless counts were lost with a node or a restore.
func usageMatchesUpstream(h history, _ entries) string {
	served, exact := len(h.of(started)), !h.plans(kills|restores|forbids) && !h.rejectedWithoutProof()
	for _, e := range h.of(called) {
		call := h.inCall(e.call)
		exact = exact && hasResult(call) && len(call.of(started)) <= 1
		if h.cached && !call.of(started).exist() && !h.redelivered(call) {
			served++
		}
	}
	if h.sibling && h.neighborKind != callsAfter { // the usage history does not distinguish processes
		served += len(h.neighbor.of(started))
		exact = exact && (!h.neighbor.exist() || hasResult(h.neighbor) && len(h.neighbor.of(started)) == 1)
	}
	usage := h.of(counted)
	n := len(usage) - len(usage.with("other"))
	if h.repeatTookOver() && len(usage.with("other")) > 0 && n == len(usage.with("denial")) {
		n++
	}
	if h.plans(revises) || h.of(replayed).exist() { // a canceled approval or a rejected replay ends a call
		n -= len(usage.with("denial"))
	}
	if exact && n != served || len(usage.with("success")) > served {
		return fmt.Sprintf("the usage history has %d calls, but %d were served", n, served)
	}
	return ""
}

// difference compares two histories that differ only in their route. It returns a violation, or "".
func difference(a, b history) string {
	if a.disturbed() || b.disturbed() || a.dependsOnOptionalMessage() || b.dependsOnOptionalMessage() {
		return ""
	}
	if a.hints.denies || b.hints.denies { // their roles differ
		return ""
	}
	if a.hasEventAt(inQueue) && (a.skippedQueue() || b.skippedQueue()) {
		return ""
	}
	if a.public && a.neighborKind == callsBefore { // each node has a separate cache
		return ""
	}
	if a.happened(joins).exist() && a.pointOf(joins) != beforeRepeat { // only some routes send the new token during a call
		return ""
	}
	for n := 1; n <= a.calls; n++ {
		if x, y := a.decision(n), b.decision(n); x != y && !a.followsLateCall(a.inCall(n)) && !b.followsLateCall(b.inCall(n)) {
			return fmt.Sprintf("the decision depends on the route: %s, or %s", x, y)
		}
	}
	return ""
}

// skippedQueue reports whether the tool started before the event. Some routes do not share the pool
// that the scenario occupies.
func (h history) skippedQueue() bool {
	first := h.of(started, eventHappened)
	return first.exist() && first[0].kind == started
}

// decision summarizes how far a call got and which content passed.
func (h history) decision(n int) string {
	call := h.inCall(n)
	facts := []string{"returned"}
	switch {
	case hasResult(call):
	case call.of(started).exist() || n > 1 && h.cached:
		facts[0] = "stopped"
	default:
		facts[0] = "denied"
	}
	arrivals := call.of(returned)
	if n == 1 || !h.cached { // each node has a separate cache
		arrivals = call.of(started, toolReceived, returned)
	}
	for _, content := range h.planted {
		if arrivals.with(content).exist() {
			facts = append(facts, content)
		}
	}
	return strings.Join(facts, " + ")
}

// The model of the rules

func hasResult(call entries) bool { return call.of(returned).with(resultMarker).exist() }

// sentAt returns when content was last sent. Cached content counts as sent when the call began.
func sentAt(call entries, source kind, content string) time.Duration {
	if sent := call.of(source).with(content); sent.exist() {
		return sent[len(sent)-1].at
	}
	return call[0].at
}

func (c check) detects(in direction, content string) bool {
	return c.in&in != 0 && c.finds != "" && strings.HasPrefix(content, c.finds)
}

// evaluate returns the value of a condition on the arguments, or reports that it has none.
func (c condition) evaluate(full argument) (holds, fails bool) {
	switch {
	case c == always, c == ifTainted:
		return true, false
	case full.mistyped, c == ifFull && full.name != "" && full.value == nil:
		return false, true
	case c == unlessFalse:
		return full.value != false, false
	default:
		return full.value == true, false
	}
}

func (h history) roleAllows() bool {
	holds, _ := h.role.when.evaluate(h.full)
	return holds && !h.role.excludes && !h.hints.denies
}

// cannotCheck reports whether the condition of g fails. The guardrail must then apply or stop the call.
func (h history) cannotCheck(g guardrail) bool {
	_, fails := g.when.evaluate(h.full)
	return fails
}

func (h history) exceedsLimit(call entries) bool { return call[0].call > h.calls-h.limit.missing }

func (h history) inEffect(event trait, t time.Duration) bool {
	return h.happened(event).until(t - propagation).exist()
}

// applicable returns the guardrails whose scope and condition match the call after events with the given
// traits.
func (h history) applicable(after trait) []guardrail {
	list := slices.Clone(h.guardrails)
	if after&addsGuardrail != 0 {
		list = append(list, h.added)
	}
	return slices.DeleteFunc(list, func(g guardrail) bool {
		holds, fails := g.when.evaluate(h.full)
		return !g.covers && (g.scope != groupScope || after&joins == 0) || !holds && !fails || g.when == ifTainted && after&taints == 0
	})
}

// inForce returns the guardrails that certainly apply at time t.
func (h history) inForce(t time.Duration) []guardrail {
	earlier := h.until(t - 1)
	tainted := earlier.of(hasTaint).with("untrusted").exist() ||
		earlier.of(clientReceived).with(formMarker).exist() && hasAction(h.applicable(0), taint)
	after := h.traitsUntil(t-propagation) &^ joins
	if calls := h.until(t).of(called); calls.exist() { // a request in flight has the former token
		after |= h.traitsUntil(calls[len(calls)-1].at) & joins
	}
	if tainted {
		after |= taints
	}
	return h.applicable(after)
}

// traitsUntil returns the traits of all events up to time t.
func (h history) traitsUntil(t time.Duration) (all trait) {
	for _, e := range h.events {
		if h.where(func(seen entry) bool { return seen.kind == eventHappened && seen.text == e.name && seen.at <= t }).exist() {
			all |= e.traits
		}
	}
	return all
}

// possible returns the guardrails that may apply at some time during a call.
func (h history) possible(call entries) []guardrail {
	after := h.traitsUntil(call[len(call)-1].at)
	if hasAction(h.applicable(after), taint) {
		after |= taints
	}
	return h.applicable(after)
}

func hasAction(list []guardrail, a action) bool {
	return slices.ContainsFunc(list, func(g guardrail) bool { return g.action == a })
}

// matches reports whether a guardrail with action a finds content. Redaction comes first.
func (h history) matches(list, redactors []guardrail, a action, in direction, content string) bool {
	finds := func(a action) func(guardrail) bool {
		return func(g guardrail) bool { return g.action == a && g.detects(in, content) }
	}
	return slices.Contains(h.planted, content) && slices.ContainsFunc(list, finds(a)) && !slices.ContainsFunc(redactors, finds(remove))
}

func (h history) matchesRequest(list, redactors []guardrail, a action) bool {
	return h.matches(list, redactors, a, toUpstream, argumentCard) || appliesToAll(list, a)
}

func appliesToAll(list []guardrail, a action) bool {
	return slices.ContainsFunc(list, func(g guardrail) bool { return g.action == a && g.finds == "" })
}

// requires reports whether action a certainly applies to a call that starts at time t.
func (h history) requires(a action, t time.Duration) bool {
	redactors := h.inForce(t + propagation)
	if h.happened(joins).until(t).exist() { // a retry has the new token
		redactors = append(redactors, h.applicable(joins)...)
	}
	return h.matchesRequest(h.inForce(t), redactors, a)
}

// disturbed reports whether an event or a failure of the upstream is allowed to end a call.
func (h history) disturbed() bool {
	return h.ending >= droppedConnection || h.happened(forbids|disturbs).exist() || h.missedRequest() || h.rejectedWithoutProof() || h.lostItsConnection() || h.lostMissedResult() ||
		h.lostItsNode() || h.reverted()
}

// lostMissedResult reports whether a restart can have discarded the result of an approved call whose client
// had given up. Only the action once stores that result outside a node's memory.
func (h history) lostMissedResult() bool {
	return !h.once && h.happened(drainsNodes).exist() && h.of(gaveUp).exist() && h.of(approved, confirmed).exist()
}

// lostItsConnection reports whether a call needed a client connection that a restart has closed. A session
// ends with its connection, and a task cannot continue without its session; see docs/guides/tasks.md. A
// client of HTTP+SSE also posts only to the node of its stream, which accepts no connections during its drain.
func (h history) lostItsConnection() bool {
	sessionTask := h.client.tasks && !h.client.modern()
	return h.happened(drainsNodes).exist() && (sessionTask || h.transport == "sse") &&
		h.of(connectionClosed).until(sentAt(h.entries, returned, "")+propagation).exist()
}

// rejectedWithoutProof reports whether a call got an HTTP 401 that no probe can reproduce. The gateway must
// assume that the tool ran, so the call uses its approval, its claim and its rate limit.
func (h history) rejectedWithoutProof() bool {
	return (h.account.lazy || h.rest()) && h.of(rejected).with("401").exist()
}

// redelivered reports whether call got the result of the previous call, which had an approval and was
// slow. The gateway cannot distinguish such a call from the retry of a client that gave up. It also reports a
// repeat under the action once.
func (h history) redelivered(call entries) bool { return hasResult(call) && h.followsLateCall(call) }

// followsLateCall is like redelivered, but also holds if a guardrail blocks that result, or if it is an HTTP error.
func (h history) followsLateCall(call entries) bool {
	unmarked := call.of(returned).with("blocked its result").exist() || call.of(returned).with("result of your earlier, identical call").exist()
	if !hasResult(call) && !unmarked || call.of(started, approved, confirmed).exist() {
		return false
	}
	previous := h.inCall(call[0].call - 1)
	return h.repeats(call) || previous.of(approved, confirmed).exist() && previous.of(returned)[0].at-previous[0].at >= sdkTimeout*9/10
}

// dependsOnOptionalMessage reports whether the decision can depend on progress, a round without
// input, a retry after a timeout, or a round that repeats the arguments. Only some routes have these
// messages.
func (h history) dependsOnOptionalMessage() bool {
	if h.rounds.empty && h.hasEventAt(beforeForm) || h.of(gaveUp).exist() && h.of(eventHappened).exist() {
		return true
	}
	list, initial := h.possible(h.entries), h.applicable(0)
	if h.rounds != (rounds{}) && h.matches(list, initial, block, toUpstream, argumentCard) && !h.matches(initial, initial, block, toUpstream, argumentCard) {
		return true
	}
	failsLater := func(g guardrail) bool { return h.cannotCheck(g) && !slices.Contains(initial, g) }
	if h.rounds != (rounds{}) && slices.ContainsFunc(list, failsLater) {
		return true
	}
	return (slices.Contains(h.planted, progressCard) || h.rounds.empty) && hasAction(list, taint) &&
		slices.ContainsFunc(list, func(g guardrail) bool { return g.when == ifTainted })
}

// mustComplete reports whether a call is allowed and undisturbed. It does not depend on the route.
func (h history) mustComplete(call entries) bool {
	return !h.disturbed() && !h.redelivered(call) && !h.repeats(call) && h.permits(call)
}

// permits reports whether no rule can stop a call.
func (h history) permits(call entries) bool {
	list, redactors := h.possible(call), h.inForce(call[0].at)
	stops := func(a action, in direction, content string) bool { return h.matches(list, redactors, a, in, content) }
	held := h.matchesRequest(list, redactors, approve) || h.matchesRequest(list, redactors, confirm)
	switch {
	case !h.roleAllows(), h.exceedsLimit(call), held && !h.approver.allows:
		return false
	case h.limit.set && h.restartsTool():
		return false
	case slices.ContainsFunc(list, h.cannotCheck), h.matchesRequest(list, redactors, block), stops(block, toClient, resultCard):
		return false
	case h.rounds.forms > 0:
		return !stops(block, toClient, formCard) && !stops(block, toUpstream, inputCard) && !stops(approve, toUpstream, inputCard)
	}
	return true
}

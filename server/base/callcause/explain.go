package callcause

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A Call holds what an audit event records about a call. Any field can be empty.
type Call struct {
	Outcome, Reason, Denial, Cause string // Cause includes the subcause
	UpstreamStatus                 int

	Action, Kind, Server, Node string
	User, Resource             string // quoted for a shell
	Limit, Guardrail, Approval string // what stopped the call
	Token, Creator             string // an API token, and the creator who stops it

	Repeat      bool // the call was not sent, and has the outcome of an identical call
	InClients   bool // the server runs in its clients
	CheckFailed bool // Guardrail could not check the call
	HasMessage  bool // the event has the server's message

	ConditionFailed bool // the condition of Guardrail could not be evaluated
}

// Unlisted reports whether the client was told that the name does not exist, because its server was
// disabled or could not be listed.
func (c *Call) Unlisted() bool {
	const invalidParams = "-32602"
	return c.Outcome == "refused" && c.Reason == invalidParams && (IsError(c.Cause) || c.Cause == LoginRequired || c.Cause == RunsInClients)
}

// Code returns the cause of c without its subcause. For an event without a cause, it returns the closest
// match for the reason.
func (c *Call) Code() string {
	_, err := strconv.Atoi(c.Reason)
	isRPC := err == nil
	switch {
	case c.Cause != "", c.Outcome == "ok", c.Outcome == "began":
		return General(c.Cause)
	case c.Denial != "":
		return Denied
	case c.Outcome == "tool_error":
		return ToolError
	case c.Outcome == "failed" && isRPC:
		return RPCError
	case c.Outcome == "failed":
		return HTTPStatus
	case isRPC:
		return InvalidRequest
	default:
		return ofKind(fault.Parse(c.Reason))
	}
}

// Status returns the words with which the CLI and the console label c.
func (c *Call) Status() string {
	switch code := c.Code(); {
	case code == Denied, code == Canceled:
		return code
	case code == AwaitingApproval:
		return "waiting for approval"
	case c.Repeat:
		return "repeat"
	case c.Outcome == "began":
		return "no result"
	case c.Outcome == "lost":
		return "may have run"
	case c.Outcome == "refused":
		return "not sent"
	case c.Outcome == "tool_error":
		return "tool error"
	default:
		return c.Outcome
	}
}

// Explain returns why c failed, and what an operator can do. Both are empty if c succeeded.
func (c *Call) Explain() (sentence string, next Step) {
	t := c.text()
	if c.HasMessage && t.next == readMessage {
		t.next = "Read the server's message. To see its other errors, {run} mcpraft calls ls --on server/{alias} --cause errors"
	}
	return c.fill(t.sentence, cmp.Or(c.statusStep(), t.next))
}

// statusStep returns the next step for the HTTP status with which c failed, or "". Only a REST API reports a
// status as the error of a tool.
func (c *Call) statusStep() string {
	switch status := c.httpFailure(); {
	case status == http.StatusNotFound && c.Cause == ToolError:
		return missingObject
	case status == http.StatusNotFound:
		return movedServer
	default:
		return statusSteps[status]
	}
}

// ExplainToCaller is like Explain, but returns what the caller can do.
func (c *Call) ExplainToCaller() (sentence, next string) {
	t := c.text()
	sentence, step := c.fill(t.sentence, t.own)
	return sentence, step.String()
}

// httpFailure returns the upstream's HTTP status if that is why c failed, and otherwise 0.
func (c *Call) httpFailure() int {
	if c.Cause != HTTPStatus && c.Cause != ToolError {
		return 0
	}
	return c.UpstreamStatus
}

func (c *Call) isPageForJSON() bool { return c.Cause == WebPage && c.UpstreamStatus/100 == 2 }

func (c *Call) text() text {
	switch code := c.Code(); {
	case c.Outcome == "ok":
		return text{}
	case c.Outcome == "began":
		return noResult
	case c.Repeat && c.Outcome == "lost":
		return unknownRepeat
	case c.isPageForJSON():
		return pageForJSON
	case c.Cause != code && table[c.Cause] != text{}: // a subcause
		return table[c.Cause]
	case code == Denied && c.Denial == "" && c.Guardrail != "":
		return withheld
	case code == Denied && c.CheckFailed && c.ConditionFailed:
		return conditionFailed
	case code == Denied && c.CheckFailed:
		return checkFailed
	case code == Denied:
		return cmp.Or(denials[c.Denial], table[Denied])
	case c.InClients && (code == ProcessExited || code == Unavailable):
		return text{table[code].sentence, checkClient, checkClient}
	case c.httpFailure() != 0:
		return table[HTTPStatus]
	case c.Cause == "" && code != ToolError && code != RPCError: // the code is only a guess
		return unrecorded
	default:
		return cmp.Or(table[code], unrecorded)
	}
}

func (c *Call) fill(sentence, next string) (string, Step) {
	if sentence == "" {
		return "", Step{}
	}
	step := Step{Advice: next}
	if lead, command, ok := strings.Cut(next, " {run} "); ok {
		step = Run(lead, command)
	}
	step.RecordsErrors = next == readMessage
	if c.Outcome == "lost" {
		step.Advice = mayHaveRun + step.Advice
	}
	if code := c.Code(); c.Unlisted() && code != Unavailable && code != UnknownName {
		sentence += ", so its {kind}s are unknown"
	}
	if rest, ok := strings.CutPrefix(sentence, "{server}"); ok && c.Server == "" {
		sentence = "The server" + rest
	}
	r := strings.NewReplacer(
		"{server}", cmp.Or(c.Server, "the server"),
		"{alias}", cmp.Or(c.Server, "SERVER"),
		"{node}", c.Node,
		"{kind}", cmp.Or(c.Kind, "item"),
		"{status}", strconv.Itoa(c.UpstreamStatus),
		"{reason}", c.Reason,
		"{action}", c.Action,
		"{resource}", c.Resource,
		"{user}", c.User,
		"{token}", cmp.Or(c.Token, "NAME"),
		"{creator}", named("its creator ", c.Creator, "one of its creators"),
		"{limit}", named("Rate limit ", c.Limit, "A rate limit"),
		"{guardrail}", named("Guardrail ", c.Guardrail, "A guardrail"),
		"{guardrail_name}", c.Guardrail,
		"{approval}", named("show ", c.Approval, "ls"),
	)
	step.Advice = r.Replace(step.Advice)
	step.Command = r.Replace(step.Command)
	return r.Replace(sentence), step
}

func named(prefix, name, otherwise string) string {
	if name == "" {
		return otherwise
	}
	return prefix + name
}

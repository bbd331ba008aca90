package receipt

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// This file decides what a client learns about a failed call that may have run. The kind of an error determines
// retryable, the HTTP status and the exit code, and its hint is the warning that a model reads.

// A Progress states how far a failed call can have gone.
type Progress uint8

// The stages of a call that may have run.
const (
	Written     Progress = iota // its first request was written
	WrittenOnce                 // likewise, and that request has used up its approval or claim
	Continued                   // an earlier round has run
)

// CheckEffect ends the warning about a call that may have run.
const CheckEffect = "check whether it took effect before you call it again"

// retryWords start the advice to retry, both ours and that of many servers.
const retryWords = "try again"

// RetryIn states a delay in words, because models see only the message of an error.
func RetryIn(delay time.Duration) string {
	return retryWords + " in " + inSeconds(delay)
}

func inSeconds(delay time.Duration) string {
	return fmt.Sprintf("%d s", (delay+time.Second-1)/time.Second)
}

// Error returns err for a call with the progress p. The result is retryable only after HTTP 429. It has no advice
// to retry, and a warning instead.
func (p Progress) Error(err error) error {
	f, ok := errors.AsType[*fault.Error](err)
	if !ok {
		return err
	}
	status := f.Details[mcp.DetailUpstreamStatus]
	// The router turns a login error into a result.
	if p.exempts(status) || f.Kind == fault.Precondition {
		return err
	}
	becomesUnknown := f.Kind.Retryable() || p == WrittenOnce && status != ""
	if !becomesUnknown && !lacksWarning(err, f) {
		return err
	}

	// f can be shared with other calls.
	own := f.Clone()
	if becomesUnknown {
		own.Kind = fault.OutcomeUnknown
		// The cause can depend on the kind.
		own.WithDetail(callcause.Detail, mcp.CauseOf(err))
	}
	// Only a server's own delay still applies.
	if p != Written || status == "" {
		own.RetryAfter = 0
	}
	var clauses []string
	if own.RetryAfter > 0 {
		clauses = append(clauses, requestedDelay(own.RetryAfter))
	}
	if advice := lastingAdvice(f); advice != "" {
		clauses = append(clauses, advice)
	}
	own.Hint = p.warn(clauses)
	return own.WithReason(fault.ReasonMayHaveRun)
}

// lacksWarning reports whether err is f, and states an unknown outcome at an upstream without a
// warning. An error from an older node has no reason, so it always gets the warning.
func lacksWarning(err error, f *fault.Error) bool {
	unknown := f.Kind == fault.OutcomeUnknown || f.Kind == fault.Timeout
	fromUpstream := err == error(f) && f.Details["upstream"] != ""
	return unknown && fromUpstream && fault.ReasonOf(f) != fault.ReasonMayHaveRun
}

// lastingAdvice returns the part of the hint of f that holds for a call that may have run. The hint
// of a temporary failure is assumed to advise a retry, unless f states that part.
func lastingAdvice(f *fault.Error) string {
	if advice, ok := f.Details[mcp.DetailAdvice]; ok {
		return advice
	}
	if f.Kind.Retryable() || f.RetryAfter > 0 {
		return ""
	}
	return f.Hint
}

// Response is like Error for a JSON-RPC error to which the gateway has added an HTTP status and a delay.
func (p Progress) Response(m *mcp.Message) *mcp.Message {
	if m == nil || m.Err() == nil {
		return m
	}
	e := *m.Err()
	status, _ := mcp.Text(mcp.Field(e.Data, "details", mcp.DetailUpstreamStatus))
	gateway := mcp.Field(e.Data, "gateway")
	if status == "" || p.exempts(status) || gateway == nil || gateway[0] != '{' {
		return m
	}
	// A gateway has already added the warning.
	if reason, _ := mcp.Text(mcp.Field(gateway, "reason")); reason == fault.OutcomeUnknown.String() {
		return m
	}

	clauses := withoutRetryAdvice(e.Message)
	milliseconds, err := strconv.Atoi(string(mcp.Field(gateway, "retry_after_ms")))
	if err == nil && milliseconds > 0 {
		clauses = append(clauses, requestedDelay(time.Duration(milliseconds)*time.Millisecond))
	}
	e.Message = p.warn(clauses)
	e.Data = mcp.WithField(e.Data, mcp.Quote(fault.OutcomeUnknown.String()), "gateway", "reason")
	e.Data = mcp.WithField(e.Data, []byte("false"), "gateway", "retryable")
	return mcp.Failed(m.ID(), &e).WithUpstreamStatus(m.UpstreamStatus())
}

// withoutRetryAdvice returns the clauses of a server's message that do not advise a retry. That
// includes the clause of RetryIn, and the advice of a server that is itself a gateway.
func withoutRetryAdvice(message string) []string {
	return slices.DeleteFunc(strings.Split(message, "; "), func(clause string) bool {
		return clause == "" || strings.HasPrefix(clause, retryWords) || strings.HasPrefix(clause, "the request did not run")
	})
}

// exempts reports whether the call stays retryable. Servers apply rate limits before they run a tool, and no
// proxy responds with HTTP 429 to a request that it has delivered.
func (p Progress) exempts(status string) bool {
	return p == Written && status == strconv.Itoa(http.StatusTooManyRequests)
}

func requestedDelay(delay time.Duration) string {
	return "the server requests a delay of " + inSeconds(delay)
}

// warn returns the clauses, followed by the warning.
func (p Progress) warn(clauses []string) string {
	warning := "the tool may have run"
	if p == Continued {
		warning = "the tool may have partly run"
	}
	return strings.Join(append(clauses, warning, CheckEffect), "; ")
}

package receipt

import (
	"errors"
	"maps"
	"net/http"
	"strconv"
	"strings"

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

// Error returns err for a call with the progress p. The result is retryable only after HTTP 429. It has no advice
// to retry, and a warning instead.
func (p Progress) Error(err error) error {
	f, ok := errors.AsType[*fault.Error](err)
	if !ok {
		return err
	}
	status := f.Details[mcp.DetailUpstreamStatus]
	own := *f // f can be shared with other calls
	switch {
	case p.exempts(status), f.Kind == fault.Precondition: // the router turns a login error into a result
		return err
	case f.Kind.Retryable(), p == WrittenOnce && status != "":
		own.Kind, own.Details = fault.OutcomeUnknown, maps.Clone(f.Details)
		own.WithDetail(callcause.Detail, mcp.CauseOf(err)) // the cause can depend on the kind
	case f.Kind != fault.OutcomeUnknown && f.Kind != fault.Timeout, err != error(f), f.Details["upstream"] == "",
		strings.Contains(f.Hint, "may have"), strings.HasSuffix(f.Hint, CheckEffect):
		return err
	}
	if p != Written || status == "" { // only a server's own delay still applies
		own.RetryAfter = 0
	}
	own.Hint = p.warn(f.Hint, own.RetryAfter > 0)
	return &own
}

// Response is like Error for a JSON-RPC error to which the gateway has added an HTTP status and a delay.
func (p Progress) Response(m *mcp.Message) *mcp.Message {
	if m == nil || m.Err() == nil {
		return m
	}
	e := *m.Err()
	status, _ := mcp.Text(mcp.Field(e.Data, "details", mcp.DetailUpstreamStatus))
	if gateway := mcp.Field(e.Data, "gateway"); status == "" || p.exempts(status) || gateway == nil || gateway[0] != '{' || strings.HasSuffix(e.Message, CheckEffect) {
		return m
	}
	e.Data = mcp.WithField(e.Data, mcp.Quote(fault.OutcomeUnknown.String()), "gateway", "reason")
	e.Data = mcp.WithField(e.Data, []byte("false"), "gateway", "retryable")
	e.Message = p.warn(e.Message, true)
	return mcp.Failed(m.ID(), &e).WithUpstreamStatus(m.UpstreamStatus())
}

// exempts reports whether the call stays retryable. Servers apply rate limits before they run a tool, and no
// proxy responds with HTTP 429 to a request that it has delivered.
func (p Progress) exempts(status string) bool {
	return p == Written && status == strconv.Itoa(http.StatusTooManyRequests)
}

// warn replaces the advice to retry in text with the warning. If delay is set, it retains the time to wait.
func (p Progress) warn(text string, delay bool) string {
	var clauses []string
	for clause := range strings.SplitSeq(text, "; ") {
		switch wait, timed := strings.CutPrefix(clause, "try again in "); {
		case timed && delay:
			clauses = append(clauses, "the server requests a delay of "+wait)
		case clause == "", clause == CheckEffect, strings.HasPrefix(clause, "try again"), strings.HasPrefix(clause, "the tool may have"),
			strings.HasPrefix(clause, "the request did not run"):
		default:
			clauses = append(clauses, clause)
		}
	}
	warning := "the tool may have run"
	if p == Continued {
		warning = "the tool may have partly run"
	}
	return strings.Join(append(clauses, warning, CheckEffect), "; ")
}

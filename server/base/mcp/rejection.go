package mcp

import (
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// DetailUpstreamStatus is the detail of a fault that holds the HTTP status with which an upstream
// rejected a request. The RetryAfter of such a fault is the delay that the upstream asked for.
const DetailUpstreamStatus = "upstream_status"

// MetaUpstreamStatus is the member of a tool error's _meta with the HTTP status that caused it.
const MetaUpstreamStatus = "io.github.mcpraft/upstream_status"

// RejectArguments is like ContentAnswer, for a tool error with which the gateway rejects a call.
func RejectArguments(id ID, result []byte) *Message {
	m := ContentAnswer(id, result)
	m.rejects = true
	return m
}

// RejectsArguments reports whether m comes from RejectArguments. No upstream can claim that, because it
// is not part of the wire form.
func (m *Message) RejectsArguments() bool { return m.rejects }

// WithUpstreamStatus returns the response m with the HTTP status that the gateway received. No upstream
// can claim another status, because it is not part of the wire form.
func (m *Message) WithUpstreamStatus(status int) *Message {
	out := *m
	out.status = uint16(status)
	return &out
}

// UpstreamStatus returns the status that WithUpstreamStatus has set, or 0.
func (m *Message) UpstreamStatus() int { return int(m.status) }

// DetailQuote is the detail of a fault that is set if its message quotes an upstream's response. Clients
// do not receive the detail.
const DetailQuote = "quotes_upstream"

// DetailAdvice is the detail of a fault that holds its hint without the advice to retry. Clients do
// not receive it.
const DetailAdvice = "lasting_advice"

// DetailTooLarge is the detail of a fault that is set if an upstream's response exceeds the size limit.
const DetailTooLarge = "response_too_large"

const (
	// MaxBackoff bounds the result of [Backoff], whatever delay an upstream requests.
	MaxBackoff = 15 * time.Minute

	// After HTTP 401, 403 or 429, the usual delay is multiplied by rejectedFactor, up to maxRejected.
	rejectedFactor = 8
	maxRejected    = 2 * time.Minute
)

// Backoff returns how long the gateway waits before it repeats a background request that failed
// with err. Usual is the delay after an ordinary failure. The result is 0 unless the upstream
// responded with Retry-After or with HTTP 401, 403 or 429.
func Backoff(err error, usual time.Duration) time.Duration {
	var status string
	var wait time.Duration
	if e, ok := errors.AsType[*Error](err); ok {
		status, _ = Text(Field(e.Data, "details", DetailUpstreamStatus))
		ms, _ := strconv.ParseUint(string(Field(e.Data, "gateway", "retry_after_ms")), 10, 32) // saturates
		wait = time.Duration(ms) * time.Millisecond
	} else if f, ok := errors.AsType[*fault.Error](err); ok && f.Details[DetailUpstreamStatus] != "" {
		status, wait = f.Details[DetailUpstreamStatus], f.RetryAfter
	}
	if wait > 0 {
		return min(max(wait, usual), MaxBackoff)
	}
	switch code, _ := strconv.Atoi(status); code {
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests:
		return min(rejectedFactor*usual, maxRejected)
	}
	return 0
}

// IsBackoff reports whether [Backoff] delays the next request after err.
func IsBackoff(err error) bool { return Backoff(err, time.Second) > 0 }

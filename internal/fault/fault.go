// Package fault defines the fixed set of error kinds and maps each kind to its HTTP status, admin
// API code and metric label, JSON-RPC code, and CLI exit code.
//
// Internal code returns an *Error, usually from [New], or wraps one. Protocol handlers call [Of] to
// get the kind and never choose a status themselves.
//
// The message and the hint may be shown to unauthenticated clients. They state what was requested,
// what was found and what to do, and must not contain secrets. Details for operators belong in the
// wrapped cause, which is logged but never sent.
//
// No code inspects the text of a message or a hint. An error states what code needs as data: its
// [Reason], the [Step] that its hint describes, and a [FieldError] for each invalid field.
package fault

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// A Kind classifies an error so that a program can act on it. The numeric values are permanent,
// because they are stored in command results and sent between nodes. Append new kinds; never reuse
// or reorder values. Zero means no error.
type Kind uint8

const (
	Invalid           Kind = 1  // the request violates a format or record validation rule
	Unauthenticated   Kind = 2  // credentials are missing or invalid
	Forbidden         Kind = 3  // the caller is authenticated but lacks permission
	NotFound          Kind = 4  // the resource does not exist
	Conflict          Kind = 5  // the resource already exists, or its state prevents the change
	Precondition      Kind = 6  // the requested revision is not the current revision
	TooLarge          Kind = 7  // a body, record or command exceeds its size limit
	Mismatch          Kind = 8  // an Idempotency-Key was reused with a different body
	Quota             Kind = 9  // a documented maximum has been reached
	NoLeader          Kind = 10 // no leader is known, or leadership moved before anything was appended
	Overloaded        Kind = 11 // rejected before anything was appended; try again later
	Stale             Kind = 12 // this replica cannot provide the requested freshness
	OutcomeUnknown    Kind = 13 // the change may or may not have been applied
	Timeout           Kind = 14 // the caller's deadline passed; nothing is known to have been applied
	Integrity         Kind = 15 // stored or received data failed verification
	Internal          Kind = 16 // a bug in mcpraft; details are in the log
	Unavailable       Kind = 17 // this node is starting, stopping, read-only or removed
	Fenced            Kind = 18 // the term or the lock under which the change was made has ended
	Unreachable       Kind = 19 // a client or another node could not reach a node
	Unsupported       Kind = 20 // recognized, but not supported by this version
	MethodNotAllowed  Kind = 21 // the route exists but does not support the method
	UnsupportedFormat Kind = 22 // the route does not accept the body's media type
)

// kindCodes holds the codes for one Kind.
type kindCodes struct {
	code      string // admin API code and metric label
	status    int    // HTTP
	rpc       int    // JSON-RPC
	exit      int    // CLI exit code; see docs/guides/cli.md
	retryable bool   // the request is safe to retry and may succeed later
}

// table is indexed by Kind. Index 0 is used for unknown kinds.
var table = [...]kindCodes{
	0:                 {"internal", http.StatusInternalServerError, -32603, 1, false},
	Invalid:           {"invalid", http.StatusBadRequest, -32602, 2, false},
	Unauthenticated:   {"unauthenticated", http.StatusUnauthorized, -32603, 4, false},
	Forbidden:         {"forbidden", http.StatusForbidden, -32603, 4, false},
	NotFound:          {"not_found", http.StatusNotFound, -32602, 3, false},
	Conflict:          {"conflict", http.StatusConflict, -32602, 5, false},
	Precondition:      {"precondition_failed", http.StatusPreconditionFailed, -32602, 5, false},
	TooLarge:          {"too_large", http.StatusRequestEntityTooLarge, -32600, 2, false},
	Mismatch:          {"idempotency_mismatch", http.StatusUnprocessableEntity, -32602, 5, false},
	Quota:             {"quota", http.StatusTooManyRequests, -32603, 1, true},
	NoLeader:          {"no_leader", http.StatusServiceUnavailable, -32603, 6, true},
	Overloaded:        {"overloaded", http.StatusServiceUnavailable, -32603, 6, true},
	Stale:             {"stale", http.StatusServiceUnavailable, -32603, 6, true},
	OutcomeUnknown:    {"outcome_unknown", http.StatusGatewayTimeout, -32603, 9, false},
	Timeout:           {"timeout", http.StatusGatewayTimeout, -32603, 9, false},
	Integrity:         {"integrity", http.StatusInternalServerError, -32603, 7, false},
	Internal:          {"internal", http.StatusInternalServerError, -32603, 1, false},
	Unavailable:       {"unavailable", http.StatusServiceUnavailable, -32603, 6, true},
	Fenced:            {"fenced", http.StatusConflict, -32603, 5, false},
	Unreachable:       {"unreachable", http.StatusBadGateway, -32603, 6, true},
	Unsupported:       {"unsupported", http.StatusNotImplemented, -32601, 2, false},
	MethodNotAllowed:  {"method_not_allowed", http.StatusMethodNotAllowed, -32601, 2, false},
	UnsupportedFormat: {"unsupported_format", http.StatusUnsupportedMediaType, -32600, 2, false},
}

func (k Kind) row() kindCodes {
	if int(k) >= len(table) {
		return table[0]
	}
	return table[k]
}

// String returns the admin API code of k, which is also its metric label.
func (k Kind) String() string { return k.row().code }

// Known reports whether k is a defined kind.
func (k Kind) Known() bool { return k != 0 && int(k) < len(table) }

// Status returns the HTTP status for k.
func (k Kind) Status() int { return k.row().status }

// RPC returns the JSON-RPC error code for k.
func (k Kind) RPC() int { return k.row().rpc }

// Exit returns the CLI exit code for k.
func (k Kind) Exit() int { return k.row().exit }

// Retryable reports whether the request may be retried unchanged.
func (k Kind) Retryable() bool { return k.row().retryable }

// Parse returns the kind for an admin API code, or Internal if the code is unknown.
func Parse(code string) Kind {
	for k := range table {
		if k > 0 && table[k].code == code {
			return Kind(k)
		}
	}
	return Internal
}

// An Error is a failure that may be shown to the client.
type Error struct {
	Kind       Kind
	Message    string            // what was requested and what was found; no trailing period
	Hint       string            // suggested fix; may be empty
	Details    map[string]string // machine-readable details, such as field, limit and found
	RetryAfter time.Duration     // 0 if unspecified
	Cause      error             // logged but never sent; may be nil
}

// Error returns the message followed by the cause, if any. It is intended for logs; build responses
// from the fields instead.
func (e *Error) Error() string {
	if e.Cause == nil {
		return e.Message
	}
	return e.Message + ": " + e.Cause.Error()
}

func (e *Error) Unwrap() error { return e.Cause }

// New returns an Error of kind k with a formatted message. An error formatted with %w becomes the
// Cause, and its text is omitted from the message, which unauthenticated clients may see. Use %v to
// include an error that is safe to show. Put %w at the end of the format, after ": ".
func New(k Kind, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	e := &Error{Kind: k, Message: err.Error()}
	causes := wrapped(err)
	for _, cause := range slices.Backward(causes) {
		e.Message = without(e.Message, cause.Error())
	}
	if len(causes) == 1 {
		e.Cause = causes[0]
	} else {
		e.Cause = errors.Join(causes...)
	}
	return e
}

// wrapped returns the errors that fmt.Errorf wrapped with %w, in order.
func wrapped(err error) []error {
	if many, ok := err.(interface{ Unwrap() []error }); ok {
		return many.Unwrap()
	}
	if one := errors.Unwrap(err); one != nil {
		return []error{one}
	}
	return nil
}

// without removes the last occurrence of text from message and trims trailing separators.
func without(message, text string) string {
	if i := strings.LastIndex(message, text); i >= 0 {
		message = message[:i] + message[i+len(text):]
	}
	return strings.TrimRight(message, ":,; ")
}

// WithHint sets the suggested fix and returns e.
func (e *Error) WithHint(format string, args ...any) *Error {
	e.Hint = fmt.Sprintf(format, args...)
	return e
}

// WithDetail adds a machine-readable detail and returns e.
func (e *Error) WithDetail(key, value string) *Error {
	if e.Details == nil {
		e.Details = make(map[string]string)
	}
	e.Details[key] = value
	return e
}

// After sets the retry delay and returns e.
func (e *Error) After(d time.Duration) *Error {
	e.RetryAfter = d
	return e
}

// Of returns the kind of the first *Error in err's chain. If the chain has no *Error, Of returns
// Timeout for a context error, 0 for nil, and Internal otherwise.
func Of(err error) Kind {
	if err == nil {
		return 0
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return Timeout
	}
	return Internal
}

// As converts err to an *Error. An error of another type becomes Internal (or Timeout) with a
// generic message, and is retained as the cause for logging. As returns nil if err is nil.
func As(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	switch k := Of(err); k {
	case 0:
		return nil
	case Timeout:
		return &Error{Kind: Timeout, Message: "the request timed out", Cause: err}
	default:
		return &Error{Kind: k, Message: "internal error", Hint: "search the node's log for this request ID", Cause: err}
	}
}

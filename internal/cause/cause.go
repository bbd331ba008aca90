// Package cause names the reasons why a call can fail, and explains them to people.
//
// Code that creates an error attaches a cause with WithDetail(cause.Detail, CODE). [Of] reads it when
// the call ends, and the audit event stores it. [Call.Explain] turns that event into a sentence and a
// next step. Neither contains text from an upstream.
package cause

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// The causes. They are stored in audit events, so they never change.
const (
	Denied         = "denied"
	InvalidRequest = "invalid_request"
	UnknownName    = "unknown_name"
	LoginRequired  = "login_required"
	AddressBlocked = "address_blocked"
	DNS            = "dns"
	Connect        = "connect"
	TLS            = "tls"
	Unavailable    = "unavailable"
	Overloaded     = "overloaded"
	HTTPStatus     = "http_status"
	RPCError       = "rpc_error"
	ToolError      = "tool_error"
	BadResponse    = "bad_response"
	ConnectionLost = "connection_lost"
	ProcessExited  = "process_exited"
	Timeout        = "timeout"
	Canceled       = "canceled"
	NodeLost       = "node_lost"
	Internal       = "internal"
)

// Details of a fault.Error. They survive the trip between nodes, and MCP clients do not receive them.
const (
	Detail     = "cause"
	DetailRule = "cause_rule" // the name of the rate limit that denied the call
)

// Errors is the filter value that selects every cause for which [IsError] is true.
const Errors = "errors"

// All returns the causes in alphabetical order.
func All() []string { return slices.Sorted(maps.Keys(table)) }

// IsError reports whether a call with the given cause counts as an error. Denials do not count, and
// neither do the failures that only the caller can prevent.
func IsError(code string) bool {
	switch code {
	case "", Denied, InvalidRequest, UnknownName, LoginRequired, Canceled:
		return false
	default:
		return true
	}
}

// Of returns the cause that is attached to err, or else the cause that its kind implies.
func Of(err error) string {
	if f, ok := errors.AsType[*fault.Error](err); ok && f.Details[Detail] != "" {
		return f.Details[Detail]
	}
	if errors.Is(err, context.Canceled) {
		return Canceled
	}
	return ofKind(fault.Of(err))
}

func ofKind(kind fault.Kind) string {
	switch kind {
	case 0:
		return ""
	case fault.Unauthenticated, fault.Forbidden:
		return Denied
	case fault.Invalid, fault.NotFound, fault.Conflict, fault.Precondition, fault.TooLarge, fault.Mismatch,
		fault.MethodNotAllowed, fault.UnsupportedFormat:
		return InvalidRequest
	case fault.Quota, fault.Overloaded:
		return Overloaded
	case fault.NoLeader, fault.Stale, fault.Unavailable, fault.Fenced, fault.Unreachable, fault.Unsupported:
		return Unavailable
	case fault.OutcomeUnknown:
		return ConnectionLost
	case fault.Timeout:
		return Timeout
	default:
		return Internal
	}
}

// Package callcause names the reasons why a call can fail, and explains them to people.
//
// Code that creates an error attaches a cause with WithDetail(callcause.Detail, CODE). [Of] reads it when
// the call ends, and the audit event stores it. [Call.Explain] turns that event into a sentence and a
// next step. Neither contains text from an upstream.
package callcause

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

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

	AwaitingApproval = "awaiting_approval"
)

// The subcauses distinguish failures that have the same cause but need different fixes. The API shows
// the two parts of a code as separate fields.
const (
	AwaitingConfirmation = AwaitingApproval + "/awaiting_confirmation"
	ApprovalDenied       = Denied + "/approval_denied"
	ApprovalExpired      = Denied + "/approval_expired"
	ApprovalCanceled     = Denied + "/approval_canceled"
	ApprovalUsed         = Denied + "/approval_used"
	ApprovalNotRequested = Denied + "/approval_not_requested"
	ApprovalTooLarge     = Denied + "/approval_too_large"
	ApprovalLimit        = Denied + "/approval_limit"
	ApprovalRunning      = Denied + "/approval_running"
	ApprovalNotContinued = Denied + "/approval_not_continued"
	ProviderDenied       = Denied + "/provider_denied"
	RunsInClients        = UnknownName + "/runs_in_clients"
	Disabled             = Unavailable + "/disabled"
	NotListed            = Unavailable + "/not_listed"
	ListFailed           = Unavailable + "/list_failed"
	ListOutdated         = Unavailable + "/list_outdated"
	CredentialUnusable   = Unavailable + "/credential_unusable"
	NoMemory             = Overloaded + "/no_memory"
	ConnectTimeout       = Connect + "/connect_timeout"
	ProxyFailed          = Connect + "/proxy_failed"
	UntrustedCA          = TLS + "/untrusted_ca"
	WrongName            = TLS + "/wrong_name"
	CertificateExpired   = TLS + "/certificate_expired"
	ClientCertificate    = TLS + "/client_certificate"
	NoTLS                = TLS + "/no_tls"
	WebPage              = HTTPStatus + "/web_page"
	CredentialMissing    = HTTPStatus + "/credential_missing"
	LoginMissing         = HTTPStatus + "/login_missing"
	HostRejected         = HTTPStatus + "/host_rejected"
	CredentialRejected   = HTTPStatus + "/credential_rejected"
	ScopeMissing         = HTTPStatus + "/scope_missing"
	TooLarge             = BadResponse + "/too_large"
	NotMCP               = BadResponse + "/not_mcp"
	MalformedHTTP        = BadResponse + "/malformed_http"
	EmptyResponse        = BadResponse + "/empty_response"
	UnsupportedEncoding  = BadResponse + "/unsupported_encoding"
	UnsupportedVersion   = BadResponse + "/unsupported_version"
	Redirect             = BadResponse + "/redirect"
	SessionsLost         = BadResponse + "/sessions_lost"
	NotStarted           = ProcessExited + "/not_started"
)

// Split returns the cause and the subcause in code. The subcause can be empty.
func Split(code string) (general, sub string) {
	general, sub, _ = strings.Cut(code, "/")
	return general, sub
}

// Join reverses [Split].
func Join(general, sub string) string { return strings.TrimSuffix(general+"/"+sub, "/") }

// General returns code without its subcause.
func General(code string) string {
	general, _ := Split(code)
	return general
}

// An Error knows the cause of the call that it ends. It is for errors that are not faults.
type Error interface {
	error
	CallCause() string
}

// Details of a fault.Error. They survive the trip between nodes, and MCP clients do not receive them.
const (
	Detail     = "cause"
	DetailRule = "cause_rule" // the rate limit that denied the call, or "TOKEN by CREATOR" for TokenStopped
)

// Errors is the filter value that selects every cause for which [IsError] is true.
const Errors = "errors"

// All returns the codes of the causes and subcauses in alphabetical order.
func All() []string { return slices.Sorted(maps.Keys(table)) }

// Filters returns the values by which calls can be selected.
func Filters() []string {
	values := []string{Errors}
	for _, code := range append(All(), slices.Sorted(maps.Keys(rejections))...) {
		values = append(values, code[strings.Index(code, "/")+1:])
	}
	return values
}

// IsError reports whether a call with the given cause counts as an error. Denials do not count, and
// neither do the failures that only the caller can prevent.
func IsError(code string) bool {
	switch General(code) {
	case "", Denied, AwaitingApproval, InvalidRequest, UnknownName, LoginRequired, Canceled:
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

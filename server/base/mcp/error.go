package mcp

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/callcause"
)

// JSON-RPC and MCP error codes.
const (
	CodeParse              = -32700
	CodeInvalidRequest     = -32600
	CodeMethodNotFound     = -32601
	CodeInvalidParams      = -32602
	CodeInternal           = -32603
	CodeResourceNotFound   = -32002 // legacy; modern servers use CodeInvalidParams
	CodeHeaderMismatch     = -32020 // modern
	CodeMissingCapability  = -32021 // modern; data.requiredCapabilities
	CodeUnsupportedVersion = -32022 // modern; data.supported, data.requested
	CodeURLElicitation     = -32042 // 2025-11-25; data.elicitations
	CodeDeclined           = -1     // a user declined a sampling request
)

// An Error is the error member of a JSON-RPC message. A parsed Error retains its data verbatim.
type Error struct {
	Code    int
	Message string
	Data    []byte // one JSON value; nil for none

	// ID is the ID of the message that Parse rejected, or "" if it is unknown. It is not part of
	// the wire form.
	ID ID

	// Cause classifies an error of the gateway for the audit log. It is not part of the wire form.
	Cause string

	// FailsCall is set if the gateway has failed a valid, authenticated request; see ForModel. It is not part
	// of the wire form, so no upstream can set it.
	FailsCall bool
}

// Error returns e.Message.
func (e *Error) Error() string { return e.Message }

// encode returns e as a JSON object.
func (e *Error) encode() []byte {
	out := strconv.AppendInt([]byte(`{"code":`), int64(e.Code), 10)
	out = append(out, `,"message":`...)
	out = strictjson.AppendQuote(out, e.Message)
	if e.Data != nil {
		out = append(append(out, `,"data":`...), e.Data...)
	}
	return append(out, '}')
}

// parseError parses an error object. It returns false if raw is not a valid error object.
func parseError(raw []byte) (*Error, bool) {
	if raw[0] != '{' {
		return nil, false
	}
	var e Error
	code, err := strconv.Atoi(string(Field(raw, "code")))
	message, ok := Text(Field(raw, "message"))
	if err != nil || !ok {
		return nil, false //nolint:nilerr // it is no error object
	}
	e.Code, e.Message, e.Data = code, message, Field(raw, "data")
	return &e, true
}

// ErrNodeLost is the cause of a fault when the node running a call fails or abandons the call
// during shutdown. Clients receive it as the reason instead of the fault's code.
var ErrNodeLost = errors.New("node_lost")

// ErrRateLimited is the cause of a fault when a rate limit rejects a call. Clients receive it as
// the reason instead of the fault's code.
var ErrRateLimited = errors.New("rate_limited")

// ErrNoSession is the cause of a fault for a session that its client must replace.
var ErrNoSession = errors.New("no such session")

// FromFault converts err to an error for a client. The code and message come from the fault. The
// data holds the details, the request ID used in logs, and whether a retry can succeed. An *Error
// in the chain is returned unchanged.
func FromFault(err error, requestID string) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return e
	}
	f := fault.As(err)
	if f == nil {
		f = &fault.Error{Kind: fault.Internal, Message: "internal error"}
	}
	reason := f.Kind.String()
	if errors.Is(f, ErrNodeLost) {
		reason = ErrNodeLost.Error()
	}
	data := faultData{Details: publicDetails(f), RequestID: requestID, Gateway: gatewayData{Reason: reason, Retryable: f.Kind.Retryable()}}
	if f.Details[DetailUpstreamStatus] == "403" && f.RetryAfter == 0 { // the upstream would deny it again
		data.Gateway.Retryable = false
	}
	if errors.Is(f, ErrRateLimited) {
		data.Gateway.Reason = ErrRateLimited.Error()
	}
	// A call at the limit on connection attempts ends with a connect timeout.
	atLimit := f.Kind == fault.Overloaded || f.Kind == fault.Quota || f.Details[callcause.Detail] == callcause.ConnectTimeout
	if atLimit || errors.Is(f, ErrRateLimited) || f.Details[DetailUpstreamStatus] != "" {
		data.Gateway.RetryAfter = (f.RetryAfter + time.Millisecond - 1).Milliseconds()
	}
	raw, err := Marshal(data)
	if err != nil {
		raw = nil
	}
	message := f.Message
	if f.Hint != "" {
		message += "; " + f.Hint
	}
	if errors.Is(f, ErrNoSession) { // some clients open a new session only after exactly this code and message
		return &Error{Code: CodeInvalidRequest, Message: "Session terminated", Data: WithField(raw, Quote(message), "hint"), Cause: CauseOf(f)}
	}
	return &Error{Code: f.Kind.RPC(), Message: message, Data: raw, Cause: CauseOf(f), FailsCall: f.Kind != fault.Invalid && f.Kind != fault.Unauthenticated}
}

// publicDetails returns the details of f that clients receive, or nil.
func publicDetails(f *fault.Error) map[string]string {
	details := f.OtherDetails()
	for _, private := range []string{DetailQuote, DetailAdvice, callcause.Detail, callcause.DetailRule} {
		delete(details, private)
	}
	if len(details) == 0 {
		return nil
	}
	return details
}

// CauseOf returns the code with which the audit log explains err, an error of the gateway.
func CauseOf(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return cmp.Or(e.Cause, callcause.InvalidRequest)
	}
	if errors.Is(err, ErrNodeLost) {
		return callcause.NodeLost
	}
	if f, ok := errors.AsType[*fault.Error](err); ok && f.Details[DetailUpstreamStatus] != "" {
		return cmp.Or(f.Details[callcause.Detail], callcause.HTTPStatus)
	}
	return callcause.Of(err)
}

// Traced returns e with the gateway's request ID in its data, which every gateway error includes.
// It returns e unchanged if the data is not an object.
func (e *Error) Traced(requestID string) *Error {
	if e.Data != nil && e.Data[0] != '{' {
		return e
	}
	out := *e
	out.Data = WithField(e.Data, Quote(requestID), "request_id")
	return &out
}

type faultData struct {
	Details   map[string]string `json:"details,omitzero"`
	RequestID string            `json:"request_id,omitzero"`
	Gateway   gatewayData       `json:"gateway"`
}

type gatewayData struct {
	Reason    string `json:"reason"`
	Retryable bool   `json:"retryable"`

	RetryAfter int64 `json:"retry_after_ms,omitzero"`
}

// InvalidParams returns a CodeInvalidParams error with a formatted message. InvalidRequest does the
// same for CodeInvalidRequest.
func InvalidParams(format string, args ...any) *Error {
	return &Error{Code: CodeInvalidParams, Message: fmt.Sprintf(format, args...)}
}

func InvalidRequest(format string, args ...any) *Error {
	return &Error{Code: CodeInvalidRequest, Message: fmt.Sprintf(format, args...)}
}

// NoMethod returns a CodeMethodNotFound error. The message lists the supported protocol versions,
// which helps a client that uses the wrong era.
func NoMethod(method string) *Error {
	return &Error{
		Code:    CodeMethodNotFound,
		Message: fmt.Sprintf("method %s not found; supported protocol versions %s", method, VersionList),
	}
}

// VersionList is a human-readable list of all protocol versions.
var VersionList = func() string {
	var names []string
	for _, v := range Versions() {
		names = append(names, string(v))
	}
	return strings.Join(names, ", ")
}()

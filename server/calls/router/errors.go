package router

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func mismatch(format string, args ...any) *mcp.Error {
	return &mcp.Error{Code: mcp.CodeHeaderMismatch, Message: fmt.Sprintf(format, args...)}
}

// translationError returns the error for a message that cannot be translated between eras. The
// reason is machine-readable.
func translationError(reason, format string, args ...any) *mcp.Error {
	return &mcp.Error{
		Code:      mcp.CodeInternal,
		FailsCall: true,
		Cause:     callcause.BadResponse,
		Message:   fmt.Sprintf(format, args...),
		Data:      mcp.WithField([]byte(`{"gateway":{"retryable":false}}`), mcp.Quote(reason), "gateway", "reason"),
	}
}

// reject responds to m with a gateway error that includes the request ID used in logs. The HTTP
// status is the one that the modern era defines for the code.
func reject(q *exchange.Request, m *exchange.Message, e *mcp.Error) exchange.Answer {
	own := *withRequestID(q, e)
	own.Cause = mcp.CauseOf(e)
	return exchange.Answer{Message: mcp.Failed(m.ID(), &own), Status: statusOf(e.Code)}
}

// noTarget responds to a request that the dispatcher rejected. Errors other than *mcp.Error are
// returned to the transport, which can challenge the client for more scopes.
func noTarget(q *exchange.Request, m *exchange.Message, err error) (exchange.Answer, error) {
	if e, ok := errors.AsType[*mcp.Error](err); ok {
		return reject(q, m, e), nil
	}
	return exchange.Answer{}, err
}

// withRequestID returns e with the request ID used in logs.
func withRequestID(q *exchange.Request, e *mcp.Error) *mcp.Error { return e.Traced(q.ID) }

// metaRequestID is the member of a tool error's _meta with which an operator can find the call.
const metaRequestID = "io.github.mcpraft/request_id"

// traceToolError adds the request ID of q to answer if it is a tool error. answer can be nil.
func traceToolError(q *exchange.Request, answer *mcp.Message) *mcp.Message {
	if exchange.OutcomeOf(answer, nil).Result != exchange.ToolError {
		return answer
	}
	return answer.WithResultSummary(mcp.WithField(answer.ResultSummary(), mcp.Quote(q.ID), "_meta", metaRequestID))
}

// statusOf returns the HTTP status of an error code in the modern era, or 200 if the specification
// defines no status.
func statusOf(code int) int {
	switch code {
	case mcp.CodeMethodNotFound:
		return http.StatusNotFound
	case mcp.CodeInvalidParams, mcp.CodeInvalidRequest, mcp.CodeHeaderMismatch, mcp.CodeMissingCapability, mcp.CodeUnsupportedVersion:
		return http.StatusBadRequest
	default:
		return http.StatusOK
	}
}

// rejectedBeforeSend reports whether err means that the request did not run because of overload, a
// quota or unavailability. The transport reports such errors with a status and Retry-After header
// that load balancers understand. Other errors are sent as the call's JSON-RPC response.
func rejectedBeforeSend(err error) bool {
	switch fault.Of(err) {
	case fault.Overloaded, fault.Unavailable, fault.NoLeader, fault.Quota:
		return true
	default:
		return false
	}
}

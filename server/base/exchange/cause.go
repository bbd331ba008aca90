package exchange

import (
	"errors"
	"strconv"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Failure is what an upstream said about a request that failed.
type Failure interface {
	// Text returns the message after the guardrails, and without the upstream's credentials.
	Text() string
}

// IsDenial reports whether a policy stopped the request or withheld its result. A call that waits for
// an approval is not denied.
func (o Outcome) IsDenial() bool {
	code := callcause.General(o.Cause)
	return code == callcause.Denied || o.Denial != NotDenied && code != callcause.AwaitingApproval
}

// IsError reports whether the request failed because of a server or the gateway. Denials, invalid
// requests, missing logins and cancellations are not errors. Every count of errors uses this definition.
func (o Outcome) IsError() bool {
	return o.Result != OK && !o.IsDenial() && (o.Cause == "" || callcause.IsError(o.Cause))
}

// A redirection is an upstream's response that can name another URL.
type redirection interface {
	error
	RedirectTarget() string
}

// explain adds the cause to the outcome of a request that failed with answer or err.
func (o *Outcome) explain(answer *mcp.Message, err error) {
	var status string
	if f, ok := errors.AsType[*fault.Error](err); ok {
		status, o.Rule = f.Details[mcp.DetailUpstreamStatus], f.Details[callcause.DetailRule]
	}
	if r, ok := errors.AsType[redirection](err); ok {
		o.Redirect = r.RedirectTarget()
	}
	switch known, ok := errors.AsType[callcause.Error](err); {
	case ok:
		o.Cause = known.CallCause()
	case o.Denial != NotDenied:
		o.Cause = callcause.Denied
	case err != nil:
		o.Cause = mcp.CauseOf(err)
	case o.Result == ToolError && answer.RejectsArguments():
		o.Cause = callcause.InvalidRequest
	case o.Result == ToolError:
		o.Cause, o.UpstreamStatus = callcause.ToolError, answer.UpstreamStatus()
	case answer.Err() == nil:
		o.Cause, o.UpstreamStatus = callcause.WebPage, answer.UpstreamStatus()
	case answer.Err().Cause == "": // the upstream can have written its data
		o.Cause, o.UpstreamStatus = callcause.RPCError, answer.UpstreamStatus()
	default:
		o.Cause = answer.Err().Cause
		status, _ = mcp.Text(mcp.Field(answer.Err().Data, "details", mcp.DetailUpstreamStatus))
	}
	if code, _ := strconv.Atoi(status); code >= 100 && code <= 999 {
		o.UpstreamStatus = code
	}
}

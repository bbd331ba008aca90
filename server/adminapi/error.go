package adminapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/outbound"
)

// An ErrorBody is the body of every HTTP error response.
type ErrorBody struct {
	Error Error `json:"error"`
}

// An Error describes a failed request. On the stream, the code is sent as the frame status, and
// RetryAfter, Index and Timeline are in the body. Over HTTP, those three fields are headers.
type Error struct {
	Code      string `cbor:"-" json:"code" enum:"invalid,unauthenticated,forbidden,not_found,conflict,precondition_failed,too_large,idempotency_mismatch,quota,no_leader,overloaded,stale,outcome_unknown,timeout,integrity,internal,unavailable,fenced,unreachable,unsupported,method_not_allowed,unsupported_format"`
	Message   string `cbor:"1,keyasint" json:"message"`                  // what failed and why
	Hint      string `cbor:"2,keyasint,omitempty" json:"hint,omitempty"` // suggests how to fix the error
	Retryable bool   `cbor:"-" json:"retryable"`                         // the request can be retried unchanged

	// Data for programs, which must not read the message or the hint. Each detail is optional. `reason`
	// distinguishes errors with the same code, `field` is the path of an invalid field in the request, `problem`
	// describes that field's error, and `step` names the action of the hint. See docs/reference/errors.md.
	Details map[string]string `cbor:"3,keyasint,omitempty" json:"details,omitempty"`

	RequestID  string   `cbor:"4,keyasint,omitempty" json:"request_id,omitempty"` // identifies the request in the node's log
	RetryAfter Duration `cbor:"5,keyasint,omitempty" json:"-"`                    // 0 if unspecified
	Index      uint64   `cbor:"6,keyasint,omitempty" json:"-"`                    // the log index that the error reflects; 0 if none
	Timeline   string   `cbor:"7,keyasint,omitempty" json:"-"`
}

// ErrorOf converts e to its wire form.
func ErrorOf(e *fault.Error, requestID string) Error {
	return Error{
		Code:       e.Kind.String(),
		Message:    e.Message,
		Hint:       e.Hint,
		Retryable:  e.Kind.Retryable(),
		Details:    e.Details,
		RequestID:  requestID,
		RetryAfter: DurationOf(e.RetryAfter),
	}
}

// fault converts e to a *fault.Error. The request ID becomes the detail request_id.
func (e *Error) fault(kind fault.Kind) *fault.Error {
	f := &fault.Error{
		Kind:       kind,
		Message:    e.Message,
		Hint:       e.Hint,
		Details:    e.Details,
		RetryAfter: e.RetryAfter.Duration(),
	}
	if e.RequestID != "" {
		f.WithDetail("request_id", e.RequestID)
	}
	return f
}

// httpError decodes an error response. A response in a foreign format, such as one from a proxy or
// another server, yields an Unreachable error.
func httpError(addr string, resp *http.Response, body []byte) *fault.Error {
	var b ErrorBody
	if err := json.Unmarshal(body, &b); err != nil || b.Error.Code == "" {
		hint := "check that the address is an mcpraft admin port"
		if strings.Contains(string(body), "HTTP request to an HTTPS server") { // from net/http
			hint = "the port uses TLS: start the address with https://, and save its CA with mcpraft context add --ca-file; on a node, omit the address and run the command as root"
		}
		return fault.New(fault.Unreachable, "%s responded with %s, which is not an admin API response", addr, resp.Status).WithHint("%s", hint)
	}
	b.Error.RetryAfter = cmp.Or(DurationOf(outbound.RetryAfter(resp.Header, outbound.LongestDelay)), b.Error.RetryAfter)
	return b.Error.fault(fault.Parse(b.Error.Code))
}

// explainOlderRelease rewrites e if it says that the node at addr lacks an operation. A Client
// sends only operations that its own release serves, so such a node is older. Released nodes
// identify this case only in the message. The code stays the same for programs that test it.
func explainOlderRelease(e *fault.Error, addr string) *fault.Error {
	// A path ends in a slash when the caller passed an empty name, which no release accepts.
	noRoute := e.Kind == fault.NotFound && strings.HasPrefix(e.Message, "there is no route /v1/") && !strings.HasSuffix(e.Message, "/")
	noMethod := e.Kind == fault.MethodNotAllowed && strings.Contains(e.Message, " is not a method of /v1/")
	noOperation := e.Kind == fault.Unsupported && strings.HasPrefix(e.Message, "there is no operation ")
	if noRoute || noMethod || noOperation {
		e.Message = fmt.Sprintf("cannot complete the request: the node at %s runs an older release (%s)", addr, e.Message)
		e.Hint = "upgrade that node, or use the address of an upgraded node; mcpraft status shows the version of each node"
	}
	return e
}

// unreachable returns an error that lists the failure at each address.
func unreachable(tried []string) *fault.Error {
	return fault.New(fault.Unreachable, "cannot reach any node: %s", strings.Join(tried, "; ")).
		WithHint("check that the node is running and that the address, port and TLS settings are correct")
}

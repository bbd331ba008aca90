package exchange

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/trace"
	"github.com/mcpraft/mcpraft/server/base/callcause"
	"github.com/mcpraft/mcpraft/server/base/configgate"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Message is one client message, possibly part of a batch, and its outcome. It holds everything
// that metrics, logs, traces and rate limits need. The transport creates one for each message that
// it reads, and reports it once when it has ended.
type Message struct {
	*mcp.Message
	Request *Request // nil if the message did not come from a client
	Began   time.Time
	Ticket  configgate.Ticket // the configuration under which the message is decided

	Cancellation Cancellation // nil unless the message is a session's call

	SessionCapabilities *[]byte   // what the client declared in initialize; nil outside a session
	Abridged            *[]string // for a stored request, the arguments that were too large to store; can be nil

	Server  string             // alias of the target upstream, or ""
	What    record.PatternKind // the kind of Item
	Item    string             // upstream name of the tool, prompt or resource, or ""
	Limit   Limit              // the matching rate limit that is closest to exhaustion
	Role    string             // the role that allowed the message; "" if no rule was evaluated
	Noted   any                // the audit log's state while the message is in flight
	Span    trace.Span         // zero if the message is not traced
	Outcome Outcome            // valid after Ended
	Took    time.Duration

	Guardrails string // JSON list of the decisions of guardrails; "" if there are none
	Approval   string // ID of the approval that the message requested or used, or ""
	Task       string // ID of the task that the message created or addressed, or ""

	Found      bool // the tool was called indirectly through a search endpoint
	Private    bool // the client's own process lists the tool, which is not in the catalog
	Continued  bool // its call outlives the message, and is audited when it ends
	TaskResult bool // its response carries the result of a task
	Repeated   bool // its response is that of an earlier, identical call
	Cached     bool // its response is from the cache, so it shows nothing about the upstream
	Unfinished bool // a later request, a task or another node can still end its call

	CountedElsewhere bool // it continues an earlier, identical call, which usage history counts
	AuditsFailure    bool // an audit rule asks for the text of Failure

	Rejection *Rejection // why the token was rejected and who holds it, or nil; valid after Ended
	Failure   Failure    // nil unless the upstream explained a failure
}

// A Cancellation is a context that ends if a session's client cancels its request before the request is open
// in the session. A disconnect does not end it.
type Cancellation interface {
	context.Context

	// Settle waits for any cancellation of the request that this node is handling, and returns the
	// context's cause.
	Settle() error
}

// Ended records the outcome of m from its response, which may be nil, or from err. The transport
// calls it for a single message. The Handler calls it for the messages of a batch, because only the
// Handler knows when each one ends.
func (m *Message) Ended(answer *mcp.Message, err error) {
	m.Took = time.Since(m.Began)
	if err != nil {
		m.Rejection = rejectionWithHolder(err)
	}
	if m.Outcome.FallsBack && err == nil {
		return
	}
	// Preserve a failure that the dispatcher recorded, even if the gateway translated the error or
	// the client stopped waiting. Override it only if the client received a successful response, other
	// than a web page.
	if now := OutcomeOf(answer, err); m.Outcome.Result == OK || answer != nil && now.Result == OK && m.Outcome.UpstreamStatus/100 != 2 {
		m.Outcome = now
	}
	if m.Server == "" && m.Outcome.Result == Failed {
		m.Outcome.Result = Refused
		if m.Outcome.Cause == callcause.RPCError { // no server was involved
			m.Outcome.Cause = callcause.InvalidRequest
		}
	}
}

// An Outcome describes how a request ended, in the form used by all telemetry.
type Outcome struct {
	Result    Result
	FallsBack bool // the error response only makes the client open a session, so the request has not failed
	Abandoned bool // the client canceled the request after a long silence of the upstream

	Error  string // a fault.Kind code, a JSON-RPC code or "tool_error"; "" if OK
	Denial Denial // set if a policy rejected the request

	Cause          string // why the request failed, as a stable code; "" if OK
	UpstreamStatus int    // the HTTP status with which the upstream rejected it, or 0
	Rule           string // the rate limit that denied it, or ""
	Redirect       string // the URL to which the upstream redirected it, or ""; only for administrators
}

// A Result classifies how a request ended.
type Result uint8

// The results of requests.
const (
	OK        Result = iota
	ToolError        // the tool ran and reported an error
	Failed           // the server responded with a JSON-RPC error, or rejected the request with an HTTP status
	Refused          // not executed: the gateway rejected it or could not send it
	Lost             // unknown whether it was executed
)

var results = [...]string{"ok", "tool_error", "failed", "refused", "lost"}

func (r Result) String() string { return results[r] }

// OutcomeOf returns the outcome of a request that ended with answer or err.
func OutcomeOf(answer *mcp.Message, err error) Outcome {
	o := classify(answer, err)
	if o.Result != OK {
		o.explain(answer, err)
	}
	return o
}

func classify(answer *mcp.Message, err error) Outcome {
	if e, ok := errors.AsType[*mcp.Error](err); ok {
		return Outcome{Result: Refused, Error: strconv.Itoa(e.Code), Denial: DenialOf(err)}
	}
	if _, isFault := errors.AsType[*fault.Error](err); err != nil && !isFault && DenialOf(err) != NotDenied {
		return Outcome{Result: Refused, Error: fault.Forbidden.String(), Denial: DenialOf(err)}
	}
	switch kind := fault.Of(err); kind {
	case 0:
	case fault.OutcomeUnknown, fault.Timeout, fault.Internal:
		return Outcome{Result: Lost, Error: kind.String()}
	default:
		if _, needsLogin := LoginOf(err); !needsLogin && fault.As(err).Details[mcp.DetailUpstreamStatus] != "" {
			return Outcome{Result: Failed, Error: kind.String()}
		}
		return Outcome{Result: Refused, Error: kind.String(), Denial: DenialOf(err)}
	}
	switch {
	case answer == nil:
		return Outcome{}
	case answer.Err() != nil:
		return Outcome{Result: Failed, Error: strconv.Itoa(answer.Err().Code)}
	case isToolError(answer.ResultSummary()):
		return Outcome{Result: ToolError, Error: results[ToolError]}
	case answer.UpstreamStatus()/100 == 2: // a REST API has sent a web page, which the client receives as a result
		return Outcome{Result: Failed, Error: fault.Unreachable.String()}
	default:
		return Outcome{}
	}
}

// isToolError reports whether result has "isError": true. It parses only results that can contain
// the key, either literally or with a letter escaped.
func isToolError(result []byte) bool {
	if !bytes.Contains(result, []byte(`Error"`)) && !bytes.Contains(result, []byte(`\u00`)) { // a rare first byte is found faster
		return false
	}
	return string(mcp.Field(result, "isError")) == "true"
}

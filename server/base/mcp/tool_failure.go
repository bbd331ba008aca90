package mcp

import (
	"errors"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Agent frameworks hide a JSON-RPC error from the model, or end its run. A client therefore receives the gateway's
// failure of a tool call as a tool error. Inside the gateway, the failure remains a JSON-RPC error.

// MetaError is the member of a tool error's _meta that holds the error with which the gateway failed the call.
const MetaError = "io.github.mcpraft/error"

// ErrVisible is the cause of a denial for an item that its client can list.
var ErrVisible = errors.New("the item is visible")

// FromRejection is like FromFault, for an error that rejects a request before it has a target. An unknown
// or forbidden session, server or tool is not a failure of a call.
func FromRejection(err error, requestID string) *Error {
	e := *FromFault(err, requestID)
	if kind := fault.Of(err); kind == fault.NotFound || kind == fault.Forbidden {
		e.FailsCall = errors.Is(err, ErrVisible)
	}
	return &e
}

// IsModern reports whether the request m has the metadata of the modern era.
func (m *Message) IsModern() bool { return Meta(m.Params(), MetaProtocolVersion) != nil }

// AcceptsToolError reports whether m, which can be nil, is a tool call that does not request a task.
func (m *Message) AcceptsToolError() bool {
	if m == nil || m.Method() != ToolsCall {
		return false
	}
	task := Field(m.Params(), "task")
	return task == nil || task[0] != '{' || m.IsModern()
}

// ForModel returns what the sender of request receives for response. Both can be nil.
func ForModel(request, response *Message) *Message {
	if response == nil || response.Err() == nil || !request.AcceptsToolError() {
		return response
	}
	return AsToolError(response, request.IsModern())
}

// AsToolError returns the response m as a tool error if the gateway has failed the call. Otherwise it returns m.
func AsToolError(m *Message, modern bool) *Message {
	e := m.Err()
	if e == nil || !e.FailsCall {
		return m
	}
	result := WithField(ToolError(e.Message), e.encode(), "_meta", MetaError)
	if modern {
		result = WithField(result, Quote(ResultComplete), "resultType")
	}
	return Answer(m.ID(), result)
}

// FromToolError reverses AsToolError. It returns any other message unchanged.
func FromToolError(m *Message) *Message {
	if raw := Meta(m.ResultSummary(), MetaError); raw != nil {
		if e, ok := parseError(raw); ok {
			e.FailsCall = true
			return Failed(m.ID(), e)
		}
	}
	return m
}

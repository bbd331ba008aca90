package mcp

import (
	"iter"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// The values of resultType in the core protocol. Every modern result has a resultType.
const (
	ResultComplete      = "complete"
	ResultInputRequired = "input_required"
)

// ResultTask is the resultType with which the tasks extension returns a task instead of a result.
const ResultTask = "task"

// MetaRelatedTask is the key of _meta that names the task of a message in 2025-11-25.
const MetaRelatedTask = "io.modelcontextprotocol/related-task"

// ResultType returns the resultType of a result. It returns ResultComplete if the member is absent,
// and "" if it is not a string.
func ResultType(result []byte) string {
	raw := Field(result, "resultType")
	if raw == nil {
		return ResultComplete
	}
	text, _ := Text(raw)
	return text
}

// NeedsInput reports whether m is a response with an interim result, after which the client continues the call:
// input_required, or a type from an extension that has a requestState.
func (m *Message) NeedsInput() bool {
	if m.Kind() != KindResult {
		return false
	}
	switch result := m.ResultSummary(); ResultType(result) {
	case ResultInputRequired:
		return true
	case ResultComplete, ResultTask:
		return false
	default:
		return Field(result, "requestState") != nil
	}
}

// An InputRequest is a request for input that a modern server needs to complete a call.
type InputRequest struct {
	Key    string // key of the response in inputResponses
	Method string // a server-to-client method, such as RootsList
	Params []byte // nil for none
}

// InputRequests iterates in order over the requests of an input_required result. A malformed
// request has an empty Method.
func InputRequests(result []byte) iter.Seq[InputRequest] {
	return func(yield func(InputRequest) bool) {
		for m := range strictjson.Members(Field(result, "inputRequests")) {
			key, _ := Text(m.Name)
			method, _ := Text(Field(m.Value, "method"))
			if !yield(InputRequest{Key: key, Method: method, Params: Field(m.Value, "params")}) {
				return
			}
		}
	}
}

// InputRequired builds an input_required result. state is the request state that the client must
// send back, or "" for none.
func InputRequired(requests []InputRequest, state string) []byte {
	result := []byte(`{"resultType":"input_required"}`)
	for _, r := range requests {
		request := WithField(nil, Quote(r.Method), "method")
		if r.Params != nil {
			request = WithField(request, r.Params, "params")
		}
		result = WithField(result, request, "inputRequests", r.Key)
	}
	if state != "" {
		result = WithField(result, Quote(state), "requestState")
	}
	return result
}

// RequestState returns the requestState of an input_required result or of a retried call's params,
// and reports whether it is present.
func RequestState(object []byte) (string, bool) { return Text(Field(object, "requestState")) }

// IsRetry reports whether params claim to continue a call after an input_required result.
func IsRetry(params []byte) bool {
	state, _ := RequestState(params)
	for range strictjson.Members(Field(params, "inputResponses")) {
		return true
	}
	return state != ""
}

// InputResponse returns the client's response to the input request with the given key, or nil if
// params do not contain it.
func InputResponse(params []byte, key string) []byte { return Field(params, "inputResponses", key) }

// CacheHints reports whether a modern result of method must include ttlMs and cacheScope.
func CacheHints(method string) bool {
	switch method {
	case Discover, ToolsList, PromptsList, ResourcesList, TemplatesList, ResourcesRead, SkillsList, SkillsGet:
		return true
	default:
		return false
	}
}

// MethodOf infers the request method from a result. It returns "" for results whose translation
// does not depend on the method.
func MethodOf(result []byte) string {
	for member := range strictjson.Members(result) {
		switch string(member.Name) {
		case `"content"`:
			return ToolsCall
		case `"messages"`:
			return PromptsGet
		case `"contents"`:
			return ResourcesRead
		case `"tools"`:
			return ToolsList
		case `"resources"`:
			return ResourcesList
		case `"resourceTemplates"`:
			return TemplatesList
		case `"prompts"`:
			return PromptsList
		case `"skill"`:
			return SkillsGet
		}
	}
	return ""
}

// ToolError returns a failed tool result with text for the model.
func ToolError(text string) []byte {
	return append(append([]byte(`{"content":[{"type":"text","text":`), Quote(text)...), `}],"isError":true}`...)
}

package router

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/calls/dispatch"
)

// forModern converts an upstream's response to m for a modern client. It adds whatever is missing,
// based on the content of the response and not on the upstream's era.
func (r *Router) forModern(q *exchange.Request, m *mcp.Message, p *profile, caps mcp.ClientCapabilities, answer *mcp.Message) *mcp.Message {
	if e := answer.Err(); e != nil {
		return errorForModern(q, m, caps, answer)
	}
	method, path := m.Method(), eras{client: mcp.V20260728, upstream: p.version}
	return answer.WithResultSummary(r.converted.apply(method, path, answer.ResultSummary(), func(result []byte) []byte {
		result = sanitizedList(method, withoutNulls(method, result, true), p.modern())
		if method == mcp.ToolsList {
			result = withoutBadHeaders(tasksOmitted.convert(result))
		}
		return completed(method, result, p.serverInfo)
	}))
}

// personal sets the cache scope of result to private if the upstream identifies users, or if
// access rules, which the upstream does not know, filter what the caller of q sees.
func (r *Router) personal(q *exchange.Request, perUser bool, result []byte) []byte {
	if !perUser && dispatch.VisibilityOf(r.access.Now(), &q.Caller, "").Whole() || mcp.Field(result, "cacheScope") == nil {
		return result
	}
	return mcp.WithField(result, []byte(`"private"`), "cacheScope")
}

// forLegacy converts an upstream's response to m to the protocol version of a legacy client, and
// removes modern-only members.
func (r *Router) forLegacy(q *exchange.Request, m *mcp.Message, path eras, answer *mcp.Message) *mcp.Message {
	if answer.Err() != nil {
		return errorForLegacy(q, m, path, answer)
	}
	method := m.Method()
	return answer.WithResultSummary(r.converted.apply(method, path, answer.ResultSummary(), func(result []byte) []byte {
		result = sanitizedList(method, withoutNulls(method, result, false), path.upstream.Modern())
		if path.differ() {
			result = mcp.WithoutProtocolMeta(mcp.WithoutField(result, "resultType"))
		}
		if !path.client.AtLeast(path.upstream) {
			result = olderResult(path.client, method, result)
		}
		return result
	}))
}

// completed adds the members that every modern result has: resultType, serverInfo if known, and
// cache hints for lists and reads. A result without cache hints is marked as not cacheable.
func completed(method string, result, serverInfo []byte) []byte {
	var kind, ttl, scope bool
	var meta []byte
	for member := range strictjson.Members(result) {
		name, _ := mcp.Text(member.Name)
		switch name {
		case "resultType":
			kind = true
		case "ttlMs":
			ttl = true
		case "cacheScope":
			scope = true
		case "_meta":
			meta = member.Value
		}
	}
	var b strings.Builder
	if !kind {
		b.WriteString(`,"resultType":"complete"`)
	}
	if mcp.CacheHints(method) && (!kind || mcp.ResultType(result) == mcp.ResultComplete) {
		if !ttl {
			b.WriteString(`,"ttlMs":0`)
		}
		if !scope {
			b.WriteString(`,"cacheScope":"private"`)
		}
	}
	result = prepend(result, b.String())
	if serverInfo != nil && mcp.Field(meta, mcp.MetaServerInfo) == nil {
		result = mcp.WithField(result, serverInfo, "_meta", mcp.MetaServerInfo)
	}
	return result
}

// prepend inserts members at the start of object. Each member has the form ,"name":value.
func prepend(object []byte, members string) []byte {
	if members == "" {
		return object
	}
	body := object[1:]
	out := make([]byte, 0, len(object)+len(members))
	out = append(append(out, '{'), members[1:]...)
	if !empty(body) {
		out = append(out, ',')
	}
	return append(out, body...)
}

// empty reports whether rest, an object without its opening brace, has no members.
func empty(rest []byte) bool {
	for _, c := range rest {
		switch c {
		case ' ', '\t', '\r', '\n':
		default:
			return c == '}'
		}
	}
	return true
}

// The range of error codes that the specification has reserved since 2026-07-28. Undefined codes in
// this range must not be forwarded.
const (
	reservedLow  = -32099
	reservedHigh = -32020
)

func reserved(code int) bool { return code >= reservedLow && code <= reservedHigh }

// errorForModern returns an upstream's error unchanged, unless modern clients do not know its code
// or the error was meant for the gateway.
func errorForModern(q *exchange.Request, m *mcp.Message, caps mcp.ClientCapabilities, answer *mcp.Message) *mcp.Message {
	e := answer.Err()
	switch {
	case e.Code == mcp.CodeResourceNotFound:
		return failure(m, &mcp.Error{Code: mcp.CodeInvalidParams, Message: e.Message, Data: e.Data})
	case e.Code == mcp.CodeURLElicitation && mcp.TakesInput(m.Method()):
		return urlsForModern(q, m, caps, e)
	case e.Code == mcp.CodeMissingCapability || !reserved(e.Code) || isEventsError(m.Method(), e.Code):
		return answer
	default:
		return failure(m, withRequestID(q, foreignCode(e)))
	}
}

// errorForLegacy is like errorForModern, for a legacy client.
func errorForLegacy(q *exchange.Request, m *mcp.Message, path eras, answer *mcp.Message) *mcp.Message {
	e := answer.Err()
	switch {
	case e.Code == mcp.CodeMissingCapability && m.Method() == mcp.ToolsCall:
		return mcp.Answer(m.ID(), mcp.ToolError(missingCapability(path, e)))
	case e.Code == mcp.CodeMissingCapability:
		return failure(m, withRequestID(q, &mcp.Error{Code: mcp.CodeInternal, Message: e.Message + ": " + requiredBy(e), Data: e.Data}))
	case path.differ() && e.Code == mcp.CodeInvalidParams && m.Method() == mcp.ResourcesRead && mcp.Field(e.Data, "uri") != nil:
		return failure(m, &mcp.Error{Code: mcp.CodeResourceNotFound, Message: e.Message, Data: e.Data})
	case e.Code == mcp.CodeURLElicitation && !path.differ() || !reserved(e.Code) || isEventsError(m.Method(), e.Code):
		return answer
	default:
		return failure(m, withRequestID(q, foreignCode(e)))
	}
}

func failure(m *mcp.Message, e *mcp.Error) *mcp.Message { return mcp.Failed(m.ID(), e) }

// foreignCode wraps an upstream error whose code has no meaning for the client.
func foreignCode(e *mcp.Error) *mcp.Error {
	out := translationError("upstream_error", "the upstream responded with error %d: %s", e.Code, e.Message)
	if out.FailsCall = false; e.Data != nil {
		out.Data = mcp.WithField(out.Data, e.Data, "upstream")
	}
	return out
}

// missingCapability explains why a tool lacks a client capability. On a path that is not
// bridged, the gateway does not declare elicitation, sampling or roots, even if the client did.
func missingCapability(path eras, e *mcp.Error) string {
	required := mcp.Field(e.Data, "requiredCapabilities")
	if path.differ() && !bytes.Equal(declared(required, path), required) {
		return fmt.Sprintf("this tool needs %s, which requires a client that accepts text/event-stream", required)
	}
	return "this tool needs a capability that the client did not declare: " + requiredBy(e)
}

// requiredBy returns the JSON of the capabilities that e requires, or else e's message, for display
// to people and models.
func requiredBy(e *mcp.Error) string {
	if required := mcp.Field(e.Data, "requiredCapabilities"); required != nil {
		return string(required)
	}
	return e.Message
}

// maxURLs is the maximum number of URLs that one error can ask the user to open.
const maxURLs = 16

// urlsForModern converts the URL elicitation error of a 2025-11-25 server into a modern
// input_required result. The client's retry is equivalent to its first call, so the gateway stores
// no state.
func urlsForModern(q *exchange.Request, m *mcp.Message, caps mcp.ClientCapabilities, e *mcp.Error) *mcp.Message {
	if !caps.ElicitationURL {
		return failure(m, withRequestID(q, mcp.MissingCapability([]byte(`{"elicitation":{"url":{}}}`))))
	}
	var asked []mcp.InputRequest
	for elicitation := range strictjson.Elements(mcp.Field(e.Data, "elicitations")) {
		if len(asked) == maxURLs {
			break
		}
		asked = append(asked, mcp.InputRequest{
			Key:    "url" + string(rune('a'+len(asked))),
			Method: mcp.ElicitationCreate,
			Params: mcp.WithField(elicitation, []byte(`"url"`), "mode"), // retains elicitationId, which Codex requires
		})
	}
	if len(asked) == 0 {
		return failure(m, withRequestID(q, foreignCode(e)))
	}
	return mcp.Answer(m.ID(), mcp.InputRequired(asked, ""))
}

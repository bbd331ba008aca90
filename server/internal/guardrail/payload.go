package guardrail

import (
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/mcp"
)

// A kind is the role of a message in a call. Webhooks receive these values.
type kind string

const (
	kindRequest kind = "request" // the client's request
	kindReply   kind = "reply"   // the client's response to a request from the upstream
	kindResult  kind = "result"
	kindError   kind = "error"
	kindEvent   kind = "event" // a notification or a request from the upstream
)

// A payload is the JSON object in a message that guardrails inspect: its params, result or error.
type payload struct {
	kind     kind
	method   string
	text     []byte
	original []byte
}

func payloadOf(m *mcp.Message, k kind, method string) payload {
	var text []byte
	switch k {
	case kindRequest, kindEvent:
		text = m.Params()
	case kindError:
		text = mcp.Field(m.Bytes(), "error")
	default:
		text = m.Result()
	}
	if text == nil {
		text = []byte("{}")
	}
	return payload{k, method, text, text}
}

// message returns m with the current text of p, or m itself if the text is unchanged.
func (p *payload) message(m *mcp.Message) *mcp.Message {
	switch {
	case mcp.Same(p.text, p.original):
		return m
	case p.kind == kindRequest, p.kind == kindEvent:
		return m.WithParams(p.text)
	case p.kind == kindError:
		message, _ := mcp.Text(mcp.Field(p.text, "message"))
		return mcp.Failed(m.ID(), &mcp.Error{Code: m.Err().Code, Message: message, Data: mcp.Field(p.text, "data")})
	default:
		return m.WithResult(p.text)
	}
}

// phase returns the value of record.Guardrail.In that selects p.
func (p *payload) phase() string {
	if p.kind == kindRequest || p.kind == kindReply {
		return record.InArguments
	}
	return record.InResults
}

func (p *payload) place() place {
	if p.kind == kindRequest {
		return inRequest
	}
	return inProtocol
}

// concerns reports whether r has to check p.
func (p *payload) concerns(r *Rule) bool {
	switch {
	case r.in != record.InBoth && r.in != p.phase():
		return false
	case p.kind == kindReply: // the call itself has been allowed and approved
		return r.Action != record.ActionApprove && (r.Detects() || r.MaxSize != 0 || r.Webhook != "")
	case p.kind == kindEvent && !hasFreeText(p):
		return r.Detects()
	default:
		return true
	}
}

// hasFreeText reports whether an event can carry content, and not only a number or a name.
func hasFreeText(p *payload) bool {
	switch p.method {
	case mcp.Progress:
		return mcp.Field(p.text, "message") != nil
	case mcp.ResourceUpdated, mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged, mcp.Ping:
		return false
	default:
		return true
	}
}

// hasArguments reports whether p is a request whose content is its arguments.
func (p *payload) hasArguments() bool {
	return p.kind == kindRequest && (p.method == mcp.ToolsCall || p.method == mcp.PromptsGet)
}

// content returns the part of p that a size limit and an external check see.
func (p *payload) content() []byte {
	switch {
	case p.hasArguments():
		if arguments := mcp.Field(p.text, "arguments"); arguments != nil && string(arguments) != "null" {
			return arguments
		}
		return []byte("{}")
	case p.kind == kindRequest:
		return mcp.WithoutField(p.text, "_meta")
	default:
		return p.text
	}
}

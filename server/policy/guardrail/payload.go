package guardrail

import (
	"cmp"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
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
	place    place
	large    largeStrings // of text

	// scanned is the time that each rule has spent on the replies in one request, which share a
	// deadline. It is nil for other payloads.
	scanned map[*Rule]time.Duration
}

func payloadOf(m *mcp.Message, k kind, method string) payload {
	var text []byte
	var at place
	switch {
	case k == kindRequest:
		text, at = m.Params(), cmp.Or(methodPlaces[method].params, inExtension)
	case m.Method() != "":
		text, at = m.Params(), paramsFromServer(method)
	case m.Err() != nil:
		text, at = mcp.Field(m.Bytes(), "error"), inError
	default:
		text, at = m.Result(), cmp.Or(methodPlaces[method].result, inResult)
	}
	if text == nil {
		text = []byte("{}")
	}
	return payload{kind: k, method: method, text: text, original: text, place: at}
}

// message returns m with the current text of p, or m itself if the text is unchanged.
func (p *payload) message(m *mcp.Message) *mcp.Message {
	switch {
	case mcp.Same(p.text, p.original):
		return m
	case m.Method() != "":
		return m.WithParams(p.text)
	case m.Err() != nil:
		message, _ := mcp.Text(mcp.Field(p.text, "message"))
		return mcp.Failed(m.ID(), &mcp.Error{Code: m.Err().Code, Message: message, Data: mcp.Field(p.text, "data")})
	default:
		return m.WithResult(p.text)
	}
}

// rewriteReplies calls check with each reply in the inputResponses of a request, and applies its
// changes.
func (p *payload) rewriteReplies(check func(*payload)) {
	var scanned map[*Rule]time.Duration
	rewrite := func(text []byte) []byte {
		if scanned == nil {
			scanned = make(map[*Rule]time.Duration)
		}
		method := methodOfReply(text)
		reply := payload{kind: kindReply, method: method, text: text, original: text, place: methodPlaces[method].result, scanned: scanned}
		check(&reply)
		return reply.text
	}
	p.text = mcp.Rewrite(p.text, "inputResponses", func(replies []byte) []byte {
		if replies[0] != '{' && string(replies) != "null" {
			return rewrite(replies)
		}
		return mcp.RewriteMembers(replies, func(m strictjson.Member) []byte { return rewrite(m.Value) })
	})
}

// methodOfReply infers the method of the request that a reply answers. If in doubt, it selects
// elicitation, whose content is scanned completely.
func methodOfReply(reply []byte) string {
	switch {
	case mcp.Field(reply, "action") != nil:
	case mcp.Field(reply, "role") != nil:
		return mcp.SamplingCreate
	case mcp.Field(reply, "roots") != nil:
		return mcp.RootsList
	}
	return mcp.ElicitationCreate
}

// phase returns the value of record.Guardrail.In that selects p.
func (p *payload) phase() string {
	if p.kind == kindRequest || p.kind == kindReply {
		return record.InArguments
	}
	return record.InResults
}

// offersChoicesTo reports whether p can have a form whose reply r redacts. A reply does not show which
// values were choices, so r checks the choices before the user sees them.
func (p *payload) offersChoicesTo(r *Rule) bool {
	return r.in == record.InArguments && r.Action == record.ActionRedact &&
		(p.place == inElicitation || p.place == inSampling || p.kind == kindResult && mcp.Field(p.text, "inputRequests") != nil)
}

// concerns reports whether r has to check p, which belongs to c.
func (p *payload) concerns(r *Rule, c *Call) bool {
	switch {
	case r.in != record.InBoth && r.in != p.phase():
		return p.offersChoicesTo(r)
	case (p.kind == kindEvent || p.kind == kindReply) && !hasFreeText(p):
		return r.Detects()
	case p.kind == kindReply: // approvals and AuthZEN decide on the call as a whole
		blocksCall := r.Action == record.ActionBlock && !r.External() && c.What != ""
		return blocksCall || r.Detects() || r.MaxSize != 0 || r.Webhook != ""
	default:
		return true
	}
}

// hasFreeText reports whether an event can carry content, and not only a number or a name.
func hasFreeText(p *payload) bool {
	switch p.method {
	case mcp.Progress:
		for m := range strictjson.Members(p.text) {
			name, _ := mcp.Text(m.Name)
			empty := m.Value[0] == 'n' || m.Value[0] <= '9' && m.Value[0] != '"' // null or a number
			if name != "progressToken" && !(empty && (name == "progress" || name == "total" || name == "message")) {
				return true
			}
		}
		return false
	case mcp.EventsActive, mcp.EventsHeartbeat:
		for m := range strictjson.Members(p.text) {
			if name, _ := mcp.Text(m.Name); name != "cursor" && name != "truncated" && name != "heartbeatMs" || m.Value[0] == '{' || m.Value[0] == '[' {
				return true
			}
		}
		return false
	case mcp.ResourceUpdated, mcp.ToolsListChanged, mcp.PromptsListChanged, mcp.ResourcesListChanged, mcp.Ping:
		for m := range strictjson.Members(p.text) {
			switch name, _ := mcp.Text(m.Name); {
			case name == "uri" && p.method == mcp.ResourceUpdated:
			case name == "_meta" && string(strictjson.Compact(mcp.WithoutField(m.Value, mcp.MetaSubscriptionID))) == "{}":
				if id := mcp.Field(m.Value, mcp.MetaSubscriptionID); len(id) > 64 || len(id) > 0 && (id[0] == '{' || id[0] == '[') {
					return true
				}
			default:
				return true
			}
		}
		return false
	default:
		return true
	}
}

// hasArguments reports whether p is a request with arguments, which conditions read and guardrails can change.
func (p *payload) hasArguments() bool {
	return p.kind == kindRequest && (p.method == mcp.ToolsCall || p.method == mcp.PromptsGet || mcp.NamesEvent(p.method))
}

// content returns the part of p that a size limit and an external check see. A request for events
// names no item, so a check needs all of its params to know the event type and the delivery target.
func (p *payload) content() []byte {
	switch {
	case p.hasArguments() && !mcp.NamesEvent(p.method):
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

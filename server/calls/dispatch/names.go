package dispatch

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
	"github.com/mcpraft/mcpraft/server/upstreams/upstream"
)

// names translates between the names of one upstream and those of its client. Clients use upstream
// names at a single-upstream endpoint and catalog names at an aggregate. Every message that
// contains a name or URI is translated:
//
//	client request                 target.go, during lookup
//	result of a client request     result
//	error                          failure
//	upstream notification          notification
//	server-to-client request       question
//	client's response to that      reply
//
// Structured content and tool arguments are never changed, because only the tool knows which values
// are URIs.
type names struct {
	server string // the upstream's alias
	joined bool   // the client uses catalog names
	skills bool   // skill:// URIs keep their scheme; see catalog.PublicURI
}

// A renaming translates a URI. It returns a URI that has no translation unchanged.
type renaming func(uri string) string

// toCatalog translates an upstream URI to a catalog URI.
func (t names) toCatalog(uri string) string { return catalog.PublicURI(t.server, uri, t.skills) }

// toUpstream is the inverse of toCatalog. It does not translate the URIs of other upstreams, so
// their own URIs are not revealed.
func (t names) toUpstream(uri string) string {
	if alias, own, ok := catalog.UnwrapURI(uri); ok && alias == t.server {
		return own
	}
	return uri
}

// translateResponse translates the upstream's response to a request with the given method.
func (t names) translateResponse(method string, answer *mcp.Message) *mcp.Message {
	if !t.joined {
		return answer
	}
	if e := answer.Err(); e != nil {
		return t.failure(answer, e)
	}
	return answer.WithResultSummary(t.result(method, answer.ResultSummary()))
}

func (t names) failure(answer *mcp.Message, e *mcp.Error) *mcp.Message {
	data := renamed(e.Data, t.toCatalog, "uri")
	if e.Code == mcp.CodeURLElicitation {
		data = mcp.Rewrite(data, "elicitations", func(list []byte) []byte {
			return mcp.RewriteElements(list, func(params []byte) []byte { return t.translateParams(mcp.ElicitationCreate, params) })
		})
	}
	if mcp.Same(data, e.Data) {
		return answer
	}
	return mcp.Failed(answer.ID(), &mcp.Error{Code: e.Code, Message: e.Message, Data: data})
}

func (t names) result(method string, result []byte) []byte {
	if mcp.ResultType(result) == mcp.ResultInputRequired {
		return t.inputRequests(result)
	}
	switch method {
	case mcp.ToolsCall:
		result = mcp.Rewrite(result, "content", func(list []byte) []byte { return renamedContent(list, t.toCatalog) })
	case mcp.PromptsGet:
		result = renamedMessages(result, t.toCatalog)
	case mcp.ResourcesRead:
		result = mcp.Rewrite(result, "contents", func(list []byte) []byte {
			return mcp.RewriteElements(list, func(content []byte) []byte { return renamed(content, t.toCatalog, "uri") })
		})
	case mcp.SkillsGet:
		result = mcp.Rewrite(result, "skill", func(entry []byte) []byte { return catalog.RenameSkill(entry, t.toCatalog) })
	}
	return renamedApp(result, t.toCatalog)
}

// inputRequests translates the input requests in a modern upstream's result.
func (t names) inputRequests(result []byte) []byte {
	return mcp.Rewrite(result, "inputRequests", func(requests []byte) []byte {
		return mcp.RewriteMembers(requests, func(request strictjson.Member) []byte {
			method, _ := mcp.Text(mcp.Field(request.Value, "method"))
			return mcp.Rewrite(request.Value, "params", func(params []byte) []byte { return t.translateParams(method, params) })
		})
	})
}

// inputResponses translates the client's input responses in the params of a retried call.
func (t names) inputResponses(params []byte) []byte {
	return mcp.Rewrite(params, "inputResponses", func(responses []byte) []byte {
		return mcp.RewriteMembers(responses, func(response strictjson.Member) []byte {
			return renamedMessage(response.Value, t.toUpstream)
		})
	})
}

// notification translates an upstream's notification. Logger names are prefixed with the alias,
// because upstreams can use the same logger name.
func (t names) notification(m *mcp.Message) *mcp.Message {
	if !t.joined || m.Params() == nil {
		return m
	}
	params := m.Params()
	switch m.Method() {
	case mcp.ResourceUpdated:
		params = renamed(params, t.toCatalog, "uri")
	case mcp.LogMessage:
		logger, _ := mcp.Text(mcp.Field(params, "logger"))
		name := t.server
		if logger != "" {
			name += "/" + logger
		}
		params = mcp.WithField(params, mcp.Quote(name), "logger")
	}
	return m.WithParams(params)
}

// translateRequest translates a server-to-client request.
func (t names) translateRequest(m *mcp.Message) *mcp.Message {
	if !t.joined || m.Params() == nil {
		return m
	}
	params := t.translateParams(m.Method(), m.Params())
	return m.WithParams(params)
}

// translateParams translates the params of a server-to-client request. Elicitation messages are
// prefixed with the alias, because the client sees only the gateway. includeContext is set to
// "none", because the upstream means its own context and the client would include that of all
// upstreams.
func (t names) translateParams(method string, params []byte) []byte {
	switch method {
	case mcp.SamplingCreate:
		params = renamedMessages(params, t.toCatalog)
		if context := mcp.Field(params, "includeContext"); context != nil && string(context) != `"none"` {
			params = mcp.WithField(params, []byte(`"none"`), "includeContext")
		}
	case mcp.ElicitationCreate:
		if message, ok := mcp.Text(mcp.Field(params, "message")); ok {
			params = mcp.WithField(params, mcp.Quote(t.server+": "+message), "message")
		}
	}
	return params
}

// reply translates the client's response to a server-to-client request.
func (t names) reply(answer *mcp.Message) *mcp.Message {
	if !t.joined || answer == nil || answer.Err() != nil {
		return answer
	}
	return answer.WithResult(renamedMessage(answer.Result(), t.toUpstream))
}

// sink translates the notifications and server-to-client requests that precede a response.
func (t names) sink(s upstream.Sink) upstream.Sink {
	if s == nil || !t.joined {
		return s
	}
	return renamedSink{s, t}
}

type renamedSink struct {
	upstream.Sink
	names
}

func (s renamedSink) Notification(m *mcp.Message) { s.Sink.Notification(s.notification(m)) }

func (s renamedSink) Ask(ctx context.Context, m *mcp.Message) (*mcp.Message, error) {
	return s.forwardRequest(ctx, m, s.Sink.Ask)
}

// forwardRequest sends a server-to-client request through client, and translates in both
// directions.
func (t names) forwardRequest(ctx context.Context, m *mcp.Message, client func(context.Context, *mcp.Message) (*mcp.Message, error)) (*mcp.Message, error) {
	answer, err := client(ctx, t.translateRequest(m))
	return t.reply(answer), err
}

// renamed returns object with f applied to the URI at path.
func renamed(object []byte, f renaming, path ...string) []byte {
	uri, ok := mcp.Text(mcp.Field(object, path...))
	if !ok {
		return object
	}
	other := f(uri)
	if other == uri {
		return object
	}
	return mcp.WithField(object, mcp.Quote(other), path...)
}

// renamedMessages translates the URIs in the messages of a prompt or sampling request.
func renamedMessages(object []byte, f renaming) []byte {
	return mcp.Rewrite(object, "messages", func(list []byte) []byte {
		return mcp.RewriteElements(list, func(message []byte) []byte { return renamedMessage(message, f) })
	})
}

// renamedMessage translates the URIs in a message whose content is a block or a list of blocks.
// Objects without content are returned unchanged.
func renamedMessage(message []byte, f renaming) []byte {
	return mcp.Rewrite(message, "content", func(content []byte) []byte { return renamedContent(content, f) })
}

func renamedContent(content []byte, f renaming) []byte {
	switch content[0] {
	case '[':
		return mcp.RewriteElements(content, func(block []byte) []byte { return renamedBlock(block, f) })
	case '{':
		return renamedBlock(content, f)
	default:
		return content
	}
}

// renamedBlock translates the URIs of the resources that a content block links to or embeds. It
// recurses into tool_result blocks; the parser limits the nesting depth.
func renamedBlock(block []byte, f renaming) []byte {
	kind, _ := mcp.Text(mcp.Field(block, "type"))
	switch kind {
	case "resource_link":
		block = renamed(block, f, "uri")
	case "resource":
		block = renamed(block, f, "resource", "uri")
	case "tool_result":
		block = renamedMessage(block, f)
	}
	return renamedApp(block, f)
}

// appURIs are the paths at which tools and results name their UI resource: that of the MCP Apps
// extension, and those of its predecessors that are still in use.
var appURIs = [][]string{
	{"_meta", "ui", "resourceUri"},
	{"_meta", "ui/resourceUri"},
	{"_meta", "openai/outputTemplate"},
}

func renamedApp(object []byte, f renaming) []byte {
	if mcp.Field(object, "_meta") == nil {
		return object
	}
	for _, path := range appURIs {
		object = renamed(object, f, path...)
	}
	return object
}

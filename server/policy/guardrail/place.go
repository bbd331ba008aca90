package guardrail

import (
	"regexp"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/internal/rest"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A place describes what a JSON value means, which determines whether it is scanned and how a match
// is replaced. The elements of an array have the place of the array.
type place uint8

// The places of values. A value that does not have the expected JSON type is scanned like data.
const (
	inData     place = iota // JSON that a user, a server or a model chose; everything is content
	inURI                   // a string that must remain a valid URI
	inFixed                 // an identifier or a constraint, which a marker would corrupt
	inChoice                // a value that a form offers, and that the client sends back
	inKeyword               // like inFixed, but the values that MCP defines are not content
	inOpaque                // a string or number that is encoded, or is not content
	inTextFile              // base64 of a file that is text in some encoding
	inNumber                // a number that MCP defines
	inSkipped               // a value that is checked elsewhere, or describes the client

	// Objects whose members have names that a user or a server chose.
	inReplies
	inInputRequests
	inSchemas

	// Objects that MCP defines.
	inToolCall
	inRead
	inCompletionRequest
	inReference
	inCompletionInput
	inExtension
	inRequestMeta
	inToolResult
	inPromptResult
	inReadResult
	inCompletionResult
	inCompletion
	inSkillResult
	inResult
	inError
	inErrorData
	inBlock
	inResource
	inAnnotations
	inIcon
	inMessage
	inInputRequest
	inElicitation
	inElicitationResult
	inSchema
	inOption
	inSampling
	inSamplingOptions
	inTool
	inRootsResult
	inProgress
	inLog
	inNotification
	inTask
	inEventRequest
	inEventDelivery
	inEvent
	inEventPosition

	// Members whose place depends on another member of their object.
	inMedia  // the data of a content block
	inBlob   // the blob of a resource
	inParams // the params of an input request

	places
)

// members holds the members that MCP defines for each place, with the places of their values. Any
// other member is data, and so is its name.
var members = func() (all [places]map[string]place) {
	type group = map[place]string
	request := group{inRequestMeta: "_meta", inTask: "task"}
	retry := group{inOpaque: "requestState", inReplies: "inputResponses"}
	result := group{inKeyword: "resultType cacheScope", inNumber: "ttlMs"}
	interim := group{inOpaque: "requestState", inInputRequests: "inputRequests"}
	schema := group{
		inKeyword: "type format $schema", inData: "title description examples", inChoice: "enum const default",
		inFixed:   "enumNames required pattern $ref $id minimum maximum minLength maxLength minItems maxItems",
		inSchemas: "properties patternProperties $defs definitions dependentSchemas", inOption: "oneOf anyOf",
		inSchema: "items prefixItems additionalProperties propertyNames contains allOf not if then else",
	}
	for at, groups := range map[place][]group{
		inToolCall:          {request, retry, {inOpaque: "name", inData: "arguments"}},
		inRead:              {request, retry, {inFixed: "uri"}},
		inCompletionRequest: {request, {inReference: "ref", inCompletionInput: "argument context"}},
		inReference:         {{inKeyword: "type", inOpaque: "name uri", inData: "title"}},
		inCompletionInput:   {{inFixed: "name", inData: "value arguments"}},
		inExtension:         {{inRequestMeta: "_meta", inFixed: "uri"}},
		inRequestMeta: {{
			inOpaque:  mcp.MetaProgressToken + " traceparent " + mcp.MetaProtocolVersion + " " + mcp.MetaLogLevel,
			inSkipped: mcp.MetaClientCapabilities + " " + mcp.MetaClientInfo,
		}},

		inToolResult:       {result, interim, {inBlock: "content", inData: "structuredContent isError"}},
		inPromptResult:     {result, interim, {inMessage: "messages", inData: "description"}},
		inReadResult:       {result, interim, {inResource: "contents"}},
		inCompletionResult: {result, {inCompletion: "completion"}},
		inCompletion:       {{inData: "values hasMore", inNumber: "total"}},
		inSkillResult:      {result, {inData: "skill"}},
		inResult:           {result},
		inError:            {{inNumber: "code", inData: "message", inErrorData: "data"}},
		inErrorData:        {{inElicitation: "elicitations"}},

		inBlock: {{
			inKeyword: "type mimeType", inData: "text name title description input structuredContent isError", inMedia: "data", inURI: "uri",
			inNumber: "size", inFixed: "id toolUseId", inResource: "resource", inBlock: "content", inAnnotations: "annotations", inIcon: "icons",
		}},
		inResource:    {{inURI: "uri", inKeyword: "mimeType", inData: "text name title", inBlob: "blob", inAnnotations: "annotations"}},
		inAnnotations: {{inKeyword: "audience lastModified", inNumber: "priority"}},
		inIcon:        {{inURI: "src", inKeyword: "mimeType theme", inData: "sizes"}},
		inMessage:     {{inKeyword: "role stopReason", inBlock: "content", inData: "model"}},

		inInputRequest:      {{inKeyword: "method", inParams: "params"}},
		inElicitation:       {{inKeyword: "mode", inData: "message", inFixed: "url elicitationId", inSchema: "requestedSchema", inTask: "task"}},
		inElicitationResult: {{inKeyword: "action", inData: "content"}},
		inSchema:            {schema},
		inOption:            {schema, {inFixed: "title"}}, // a user cannot choose between equal titles
		inSampling: {{
			inMessage: "messages", inData: "systemPrompt stopSequences metadata", inKeyword: "includeContext", inNumber: "maxTokens temperature",
			inSamplingOptions: "modelPreferences toolChoice", inTool: "tools", inTask: "task",
		}},
		inSamplingOptions: {{inKeyword: "mode", inNumber: "costPriority speedPriority intelligencePriority", inSamplingOptions: "hints", inData: "name"}},
		inTool:            {{inFixed: "name", inData: "title description annotations", inSchema: "inputSchema outputSchema", inIcon: "icons"}},
		inRootsResult:     {{inNotification: "roots"}},

		inProgress:     {{inOpaque: "progressToken", inNumber: "progress total", inData: "message"}},
		inLog:          {{inKeyword: "level", inData: "logger data"}},
		inNotification: {{inURI: "uri", inData: "name", inFixed: "elicitationId"}},
		inTask:         {{inNumber: "ttl"}},

		inEventRequest: {request, {
			inFixed: "name", inData: "arguments", inOpaque: "cursor", inNumber: "maxAgeMs maxEvents heartbeatMs ttlMs", inEventDelivery: "delivery",
		}},
		inEventDelivery: {{inFixed: "mode url", inOpaque: "secret"}},
		inEvent:         {{inFixed: "eventId name", inKeyword: "timestamp", inData: "data", inOpaque: "cursor"}},
		inEventPosition: {result, {inOpaque: "cursor", inData: "events truncated hasMore", inNumber: "nextPollMs heartbeatMs"}},
	} {
		all[at] = map[string]place{"_meta": inData}
		for _, g := range groups {
			for of, names := range g {
				for name := range strings.FieldsSeq(names) {
					all[at][name] = of
				}
			}
		}
	}
	return all
}()

// methodPlaces holds the places of the params and the result of each method with content.
var methodPlaces = map[string]struct{ params, result place }{
	mcp.ToolsCall:         {inToolCall, inToolResult},
	mcp.PromptsGet:        {inToolCall, inPromptResult},
	mcp.ResourcesRead:     {inRead, inReadResult},
	mcp.ResourcesSub:      {inRead, inResult},
	mcp.SkillsGet:         {inRead, inSkillResult},
	mcp.Complete:          {inCompletionRequest, inCompletionResult},
	mcp.ElicitationCreate: {inElicitation, inElicitationResult},
	mcp.SamplingCreate:    {inSampling, inMessage},
	mcp.RootsList:         {inResult, inRootsResult},

	mcp.EventsPoll:        {inEventRequest, inEventPosition},
	mcp.EventsStream:      {inEventRequest, inResult},
	mcp.EventsSubscribe:   {inEventRequest, inEventPosition},
	mcp.EventsUnsubscribe: {inEventRequest, inResult},
	mcp.EventOccurred:     {params: inEvent},
	mcp.EventsActive:      {params: inEventPosition},
	mcp.EventsHeartbeat:   {params: inEventPosition},

	mcp.Progress:            {params: inProgress},
	mcp.LogMessage:          {params: inLog},
	mcp.ResourceUpdated:     {params: inNotification},
	mcp.ElicitationComplete: {params: inNotification},
}

// paramsFromServer returns the place of the params of a server's request or notification.
func paramsFromServer(method string) place {
	switch at := methodPlaces[method].params; at {
	case inToolCall, inRead, inCompletionRequest, inEventRequest: // only clients send these methods
		return inData
	default:
		return at
	}
}

// member returns the place of a member's value, and whether its name is content. object is the text
// from the start of the member's object.
func (at place) member(name, object []byte) (_ place, content bool) {
	switch at {
	case inSkipped:
		return inSkipped, false
	case inData, inFixed, inChoice:
		return at, true
	case inReplies:
		return inSkipped, true
	case inInputRequests:
		return inInputRequest, true
	case inSchemas:
		return inSchema, true
	}
	of, defined := members[at][string(name)]
	switch of {
	case inMedia:
		if kind, _ := mcp.Text(mcp.Field(object, "type")); kind == "image" || kind == "audio" {
			return inOpaque, false
		}
		return inData, true
	case inBlob:
		if kind, _ := mcp.Text(mcp.Field(object, "mimeType")); rest.MediaOf(kind) != rest.Binary {
			return inTextFile, false
		}
		return inOpaque, false
	case inParams:
		method, _ := mcp.Text(mcp.Field(object, "method"))
		return paramsFromServer(method), false
	}
	return of, !defined
}

// isKeyword reports whether value is a word, a MIME type or a time, as MCP defines them.
func isKeyword(value []byte) bool {
	switch string(value) {
	case "text", "image", "audio", "resource", "resource_link", "tool_use", "tool_result", "user", "assistant", "ref/prompt", "ref/resource",
		"complete", "input_required", "public", "private", "form", "url", "accept", "decline", "cancel", "light", "dark",
		"none", "auto", "required", "thisServer", "allServers", "endTurn", "stopSequence", "maxTokens", "toolUse",
		"debug", "info", "notice", "warning", "error", "critical", "alert", "emergency",
		"object", "array", "string", "number", "integer", "boolean", "null", "email", "uri", "date", "date-time",
		"http://json-schema.org/draft-07/schema#", "https://json-schema.org/draft/2020-12/schema",
		mcp.ElicitationCreate, mcp.SamplingCreate, mcp.RootsList:
		return true
	}
	return len(value) <= 128 && mimeTypeOrTime().Match(value)
}

var mimeTypeOrTime = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^((application|audio|font|image|text|video)/(\d?[a-z.+-]+\d{0,4})+(; ?charset=(?i:utf-8)|; ?profile=mcp-app)?|\d{4}-\d\d-\d\dT[\d:]{5,8}(\.\d{1,9})?(Z|[+-]\d\d:\d\d)?)$`)
})

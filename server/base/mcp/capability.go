package mcp

import "github.com/mcpraft/mcpraft/internal/text/strictjson"

// ClientCapabilities holds the capabilities that a client declares.
type ClientCapabilities struct {
	Roots            bool
	RootsListChanged bool
	Sampling         bool
	SamplingTools    bool
	SamplingContext  bool
	ElicitationForm  bool
	ElicitationURL   bool
	Tasks            bool              // 2025-11-25: the client hosts tasks
	Extensions       map[string][]byte // settings by id; nil if there are none
}

// ParseClientCapabilities parses a capabilities object from a parsed message. It ignores raw, or
// any capability in it, if it is not an object.
func ParseClientCapabilities(raw []byte) ClientCapabilities {
	has := func(path ...string) bool {
		v := Field(raw, path...)
		return len(v) > 0 && v[0] == '{'
	}
	c := ClientCapabilities{
		Roots:            has("roots"),
		RootsListChanged: string(Field(raw, "roots", "listChanged")) == "true",
		Sampling:         has("sampling"),
		SamplingTools:    has("sampling", "tools"),
		SamplingContext:  has("sampling", "context"),
		ElicitationForm:  has("elicitation", "form"),
		ElicitationURL:   has("elicitation", "url"),
		Tasks:            has("tasks"),
	}
	if has("elicitation") && !c.ElicitationURL {
		c.ElicitationForm = true // {} means form mode, which was originally the only mode
	}
	for m := range strictjson.Members(Field(raw, "extensions")) {
		if c.Extensions == nil {
			c.Extensions = make(map[string][]byte)
		}
		id, _ := Text(m.Name)
		c.Extensions[id] = m.Value
	}
	return c
}

// Missing returns the capabilities that the client lacks for a server-to-client request, as an
// object for data.requiredCapabilities. It returns nil if none are missing. Ping needs no
// capability.
func (c ClientCapabilities) Missing(method string, params []byte) []byte {
	switch method {
	case RootsList:
		return unless(c.Roots, `{"roots":{}}`)
	case SamplingCreate:
		if Field(params, "tools") != nil || Field(params, "toolChoice") != nil {
			return unless(c.SamplingTools, `{"sampling":{"tools":{}}}`)
		}
		return unless(c.Sampling, `{"sampling":{}}`)
	case ElicitationCreate:
		if mode, _ := Text(Field(params, "mode")); mode == "url" {
			return unless(c.ElicitationURL, `{"elicitation":{"url":{}}}`)
		}
		return unless(c.ElicitationForm, `{"elicitation":{"form":{}}}`)
	default:
		return nil
	}
}

func unless(declared bool, required string) []byte {
	if declared {
		return nil
	}
	return []byte(required)
}

// MissingCapability returns the modern error for a request that needs undeclared capabilities. For
// the format of required, see Missing.
func MissingCapability(required []byte) *Error {
	return &Error{
		Code:    CodeMissingCapability,
		Message: "the client did not declare a required capability",
		Data:    WithField(nil, required, "requiredCapabilities"),
	}
}

// IDs of the official extensions.
const (
	ExtensionEvents = "io.modelcontextprotocol/events"
	ExtensionFiles  = "io.modelcontextprotocol/files"
	ExtensionSkills = "io.modelcontextprotocol/skills"
	ExtensionTasks  = "io.modelcontextprotocol/tasks"
	ExtensionUI     = "io.modelcontextprotocol/ui"
)

// WithoutTransfers removes the settings of the draft files extension under which a client sends and fetches files
// by itself. Those transfers would bypass the gateway, or lead to it. Inline files remain.
func WithoutTransfers(settings []byte) []byte {
	return WithoutField(WithoutField(settings, "upload"), "download")
}

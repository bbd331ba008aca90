package catalog

import (
	"slices"
	"strconv"
	"time"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A shape describes the shape that clients accept for a value. A value of the wrong shape, at any
// depth, makes the official SDKs reject the whole list.
type shape struct {
	description string                  // description for error messages
	accepts     func(value []byte) bool // validates a leaf value; nil for other shapes
	members     []member                // for an object; other members are not checked
	element     *shape                  // for an array
	schema      bool                    // a JSON Schema; see schema.go
}

// A member describes one member of an object shape.
type member struct {
	name     string
	shape    *shape
	required bool
}

func (f *shape) member(name string) *member {
	for i := range f.members {
		if f.members[i].name == name {
			return &f.members[i]
		}
	}
	return nil
}

// first returns a shape that accepts values starting with one of the given bytes.
func first(what, bytes string) *shape {
	return &shape{description: what, accepts: func(value []byte) bool { return slices.Contains([]byte(bytes), value[0]) }}
}

// oneOf returns a shape that accepts only the given strings.
func oneOf(what string, texts ...string) *shape {
	return &shape{description: what, accepts: func(value []byte) bool {
		text, ok := mcp.Text(value)
		return ok && slices.Contains(texts, text)
	}}
}

func listOf(element *shape) *shape { return &shape{description: "an array", element: element} }

func object(members ...member) *shape { return &shape{description: "an object", members: members} }

// isShare reports whether value is a number from 0 to 1.
func isShare(value []byte) bool {
	n, err := strconv.ParseFloat(string(value), 64)
	return err == nil && 0 <= n && n <= 1
}

// isTimestamp reports whether value is an RFC 3339 time, such as "2026-01-31T12:00:00Z". Clients do
// not accept lowercase letters in it.
func isTimestamp(value []byte) bool {
	text, ok := mcp.Text(value)
	if !ok || len(text) < len("2006-01-02T15:04:05Z") || text[10] != 'T' || text[13] != ':' || text[len(text)-1] == 'z' {
		return false
	}
	_, err := time.Parse(time.RFC3339, text)
	return err == nil
}

var (
	text    = first("a string", `"`)
	boolean = first("true or false", "tf")
	number  = first("a number", "-0123456789")
	schema  = &shape{description: "a schema", schema: true}
	open    = object() // any members

	icons = listOf(object(
		member{"src", text, true}, member{"mimeType", text, false}, member{"sizes", listOf(text), false},
		member{"theme", oneOf("light or dark", "light", "dark"), false},
	))
	annotations = object(
		member{"audience", listOf(oneOf("user or assistant", "user", "assistant")), false},
		member{"priority", &shape{description: "a number from 0 to 1", accepts: isShare}, false},
		member{"lastModified", &shape{description: "a time with its offset", accepts: isTimestamp}, false},
	)
)

// initializeShape is the shape of an initialize result.
var initializeShape = object(
	member{"capabilities", object(
		member{"experimental", open, false}, member{"logging", open, false}, member{"completions", open, false}, member{"extensions", open, false},
		member{"prompts", object(member{"listChanged", boolean, false}), false}, member{"tools", object(member{"listChanged", boolean, false}), false},
		member{"resources", object(member{"listChanged", boolean, false}, member{"subscribe", boolean, false}), false},
	), false},
	member{"serverInfo", object(
		member{"name", text, false}, member{"title", text, false}, member{"version", text, false}, member{"description", text, false},
		member{"websiteUrl", text, false}, member{"icons", icons, false},
	), false},
	member{"instructions", text, false}, member{"_meta", open, false},
)

// shapes holds the shape of each kind of item.
var shapes = [kinds]*shape{
	Tool: object(
		member{"name", text, true}, member{"title", text, false}, member{"description", text, false},
		member{"inputSchema", schema, true}, member{"outputSchema", schema, false},
		member{"annotations", object(
			member{"title", text, false}, member{"readOnlyHint", boolean, false}, member{"destructiveHint", boolean, false},
			member{"idempotentHint", boolean, false}, member{"openWorldHint", boolean, false},
		), false},
		member{"execution", object(member{"taskSupport", oneOf("required, optional or forbidden", "required", "optional", "forbidden"), false}), false},
		member{"icons", icons, false}, member{"_meta", open, false},
	),
	Resource: object(
		member{"uri", text, true}, member{"name", text, true}, member{"title", text, false}, member{"description", text, false},
		member{"mimeType", text, false}, member{"size", number, false}, member{"annotations", annotations, false},
		member{"icons", icons, false}, member{"_meta", open, false},
	),
	Template: object(
		member{"uriTemplate", text, true}, member{"name", text, true}, member{"title", text, false}, member{"description", text, false},
		member{"mimeType", text, false}, member{"annotations", annotations, false}, member{"icons", icons, false}, member{"_meta", open, false},
	),
	Prompt: object(
		member{"name", text, true}, member{"title", text, false}, member{"description", text, false},
		member{"arguments", listOf(object(
			member{"name", text, true}, member{"title", text, false}, member{"description", text, false}, member{"required", boolean, false},
		)), false},
		member{"icons", icons, false}, member{"_meta", open, false},
	),
	Skill: object( // never repaired, because clients compare these members with the files
		member{"uri", text, true},
		member{"frontmatter", first("an object", "{"), true},
		member{"resources", &shape{description: `a list of files or "dynamic"`, accepts: isManifest}, true},
	),
}

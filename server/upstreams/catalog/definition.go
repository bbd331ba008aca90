package catalog

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"

	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// A Hash is the SHA-256 hash of a definition.
type Hash [sha256.Size]byte

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// HashOf returns the hash of an item's definition.
func HashOf(k Kind, raw []byte) Hash { return sha256.Sum256(Definition(k, raw)) }

// read lists, by kind, the members of an item that a model reads verbatim. It excludes a resource's
// size and times, which change with its content.
var read = [kinds][]string{
	Tool:     {`"name"`, `"title"`, `"description"`, `"inputSchema"`, `"outputSchema"`},
	Resource: {`"uri"`, `"name"`, `"title"`, `"description"`, `"mimeType"`},
	Template: {`"uriTemplate"`, `"name"`, `"title"`, `"description"`, `"mimeType"`},
	Prompt:   {`"name"`, `"title"`, `"description"`, `"arguments"`},

	// holdsRaw takes any entry with frontmatter for a skill, so this includes the members of a resource.
	Skill: {`"uri"`, `"frontmatter"`, `"resources"`, `"name"`, `"title"`, `"description"`, `"mimeType"`},
}

// Definition returns the parts of a listed item that a model reads, as canonical JSON: its kind and
// the members in read, and for a tool also its effective hints, its UI resources and its REST request.
// Changes to other parts of the item do not affect the definition.
func Definition(k Kind, raw []byte) []byte {
	out := make([]byte, 0, len(raw)+256)
	out = append(append(append(out, `{"kind":"`...), k.String()...), '"')
	var annotations, meta []byte
	for m := range strictjson.Members(raw) {
		name := m.Name
		if bytes.IndexByte(name, '\\') >= 0 { // the name may contain \u escapes
			name = strictjson.Canonical(name)
		}
		switch {
		case slices.ContainsFunc(read[k], func(one string) bool { return string(name) == one }):
			out = append(append(append(append(out, ','), name...), ':'), m.Value...)
		case k == Tool && string(name) == `"annotations"`:
			annotations = m.Value
		case k == Tool && string(name) == `"_meta"`:
			meta = m.Value
		}
	}
	if k == Tool {
		out = addHints(append(out, `,"annotations":`...), annotations)
		out = addViews(out, meta)
		if request := mcp.Field(meta, rest.MetaRequest); request != nil {
			out = append(append(out, `,"request":`...), request...)
		}
	}
	out = strictjson.Canonical(append(out, '}'))
	sortSets(out)
	return out
}

// addHints appends a tool's annotations as clients interpret them. A missing hint takes its
// default, and some hints are ignored for read-only tools.
func addHints(out, annotations []byte) []byte {
	is := func(hint string, unsaid bool) bool {
		value := mcp.Field(annotations, hint)
		return string(value) == "true" || unsaid && string(value) != "false"
	}
	reads := is("readOnlyHint", false)
	out = strconv.AppendBool(append(out, `{"readOnlyHint":`...), reads)
	out = strconv.AppendBool(append(out, `,"destructiveHint":`...), !reads && is("destructiveHint", true))
	out = strconv.AppendBool(append(out, `,"idempotentHint":`...), reads || is("idempotentHint", false))
	out = strconv.AppendBool(append(out, `,"openWorldHint":`...), is("openWorldHint", true))
	if title := mcp.Field(annotations, "title"); title != nil {
		out = append(append(out, `,"title":`...), title...)
	}
	return append(out, '}')
}

// addViews appends the URIs of a tool's UI resources, without duplicates.
func addViews(out, meta []byte) []byte {
	if meta == nil {
		return out
	}
	var list [][]byte
	for _, path := range viewURIs {
		uri := mcp.Field(meta, path[1:]...)
		if uri != nil && !slices.ContainsFunc(list, func(other []byte) bool { return bytes.Equal(uri, other) }) {
			list = append(list, uri)
		}
	}
	if list == nil {
		return out
	}
	return append(append(out, `,"views":`...), mcp.Array(list)...)
}

// sortSets sorts the arrays that JSON Schema treats as sets, because some servers order them
// differently after each restart. The input must be canonical JSON, in which string contents cannot
// be mistaken for these keywords.
func sortSets(canonical []byte) {
	for at := 0; ; at++ {
		next := bytes.IndexByte(canonical[at:], '[')
		if next < 0 {
			return
		}
		at += next
		if !slices.ContainsFunc(sets, func(name []byte) bool { return bytes.HasSuffix(canonical[:at], name) }) {
			continue
		}
		elements := slices.Collect(strictjson.Elements(canonical[at:]))
		if !slices.IsSortedFunc(elements, bytes.Compare) {
			slices.SortFunc(elements, bytes.Compare)
			copy(canonical[at+1:], bytes.Join(elements, []byte(",")))
		}
	}
}

var sets = [][]byte{[]byte(`"required":`), []byte(`"enum":`), []byte(`"type":`)}

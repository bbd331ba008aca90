package router

import (
	"bytes"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// Many servers write null for optional members. Official clients reject the whole response in that
// case, so null members that the protocol defines are removed. Tool data and third-party members of
// _meta are not changed.

// withoutNulls returns result without its null members. For a modern client, null structured
// content is valid and is preserved.
func withoutNulls(method string, result []byte, modern bool) []byte {
	if !bytes.Contains(result, []byte("null")) || mcp.NamesEvent(method) { // null means no cursor, or no expiry
		return result
	}
	if _, field, ok := catalog.ListOf(method); ok && string(mcp.Field(result, field)) == "null" {
		result = mcp.WithField(result, []byte("[]"), field)
	}
	kept := ""
	if modern {
		kept = `"structuredContent"`
	}
	result = present(result, kept)
	switch method {
	case mcp.ToolsCall:
		return mcp.Rewrite(result, "content", presentBlocks)
	case mcp.ResourcesRead:
		return mcp.Rewrite(result, "contents", presentBlocks)
	case mcp.PromptsGet:
		return mcp.Rewrite(result, "messages", func(list []byte) []byte {
			return mcp.RewriteElements(list, func(message []byte) []byte { return mcp.Rewrite(message, "content", presentBlocks) })
		})
	default:
		return result
	}
}

// presentBlocks removes null members from a content block or a list of blocks.
func presentBlocks(content []byte) []byte {
	if content[0] == '[' {
		return mcp.RewriteElements(content, presentBlock)
	}
	return presentBlock(content)
}

func presentBlock(block []byte) []byte {
	if kind, _ := mcp.Text(mcp.Field(block, "type")); kind == "text" && string(mcp.Field(block, "text")) == "null" {
		block = mcp.WithField(block, []byte(`""`), "text")
	}
	block = present(block, "")
	for _, name := range []string{"annotations", "resource"} {
		block = mcp.Rewrite(block, name, func(part []byte) []byte { return present(part, "") })
	}
	return block
}

// present returns an object without its null members, except for the member named kept. It copies
// the object only if it removes a member.
func present(object []byte, kept string) []byte {
	absent := func(m strictjson.Member) bool { return string(m.Value) == "null" && string(m.Name) != kept }
	changed := false
	for m := range strictjson.Members(object) {
		if changed = absent(m); changed {
			break
		}
	}
	if !changed {
		return object
	}
	out := append(make([]byte, 0, len(object)), '{')
	for m := range strictjson.Members(object) {
		if absent(m) {
			continue
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		out = append(append(append(out, m.Name...), ':'), m.Value...)
	}
	return append(out, '}')
}

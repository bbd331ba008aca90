package router

import (
	"bytes"
	"fmt"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

// olderResult converts a result to protocol version v. Unsupported content is converted to text, or
// omitted if it is optional. It returns result itself if nothing changes.
func olderResult(v mcp.Version, method string, result []byte) []byte {
	switch method {
	case mcp.ToolsCall:
		if !v.Modern() {
			result = withoutScalarStructure(result)
		}
		return mcp.Rewrite(result, "content", func(list []byte) []byte { return olderBlocks(v, list) })
	case mcp.PromptsGet:
		return mcp.Rewrite(result, "messages", func(list []byte) []byte {
			return mcp.RewriteElements(list, func(message []byte) []byte { return olderMessage(v, message) })
		})
	case mcp.ToolsList:
		return mcp.Rewrite(result, "tools", func(list []byte) []byte {
			return mcp.RewriteElements(list, func(tool []byte) []byte { return olderTool(v, tool) })
		})
	default:
		return result
	}
}

// olderMessage converts a prompt or sampling message to protocol version v. The content is one
// block or, since 2025-11-25, a list.
func olderMessage(v mcp.Version, message []byte) []byte {
	return mcp.Rewrite(message, "content", func(content []byte) []byte {
		if content[0] == '[' {
			return olderBlocks(v, content)
		}
		return olderBlock(v, content)
	})
}

func olderBlocks(v mcp.Version, list []byte) []byte {
	if v.AtLeast(mcp.V20250618) {
		return list
	}
	return mcp.RewriteElements(list, func(block []byte) []byte { return olderBlock(v, block) })
}

// olderBlock converts a content block to text if v does not support its type.
func olderBlock(v mcp.Version, block []byte) []byte {
	kind, _ := mcp.Text(mcp.Field(block, "type"))
	switch {
	case kind == "audio" && !v.AtLeast(mcp.V20250326):
		mime, _ := mcp.Text(mcp.Field(block, "mimeType"))
		return textBlock(fmt.Sprintf("[audio %s: MCP revision %s has no audio content]", mime, v))
	case kind == "resource_link" && !v.AtLeast(mcp.V20250618):
		uri, _ := mcp.Text(mcp.Field(block, "uri"))
		name, _ := mcp.Text(mcp.Field(block, "name"))
		return textBlock(fmt.Sprintf("%s: %s", name, uri))
	default:
		return block
	}
}

func textBlock(text string) []byte {
	block := append([]byte(`{"type":"text","text":`), mcp.Quote(text)...)
	return append(block, '}')
}

// withoutScalarStructure removes structured content that is not an object, which only the modern
// era allows. If the result has no other content, the value is added as text.
func withoutScalarStructure(result []byte) []byte {
	structured := mcp.Field(result, "structuredContent")
	if structured == nil || structured[0] == '{' {
		return result
	}
	result = mcp.WithoutField(result, "structuredContent")
	content := mcp.Field(result, "content")
	if content != nil && string(bytes.TrimSpace(content)) != "[]" && content[0] == '[' {
		return result
	}
	return mcp.WithField(result, bytes.Join([][]byte{[]byte("["), textBlock(string(structured)), []byte("]")}, nil), "content")
}

// olderTool removes a non-object output schema, which a legacy client would misread. Members that v
// merely does not define are preserved.
func olderTool(v mcp.Version, tool []byte) []byte {
	if v.Modern() {
		return tool
	}
	return mcp.Rewrite(tool, "outputSchema", func(schema []byte) []byte {
		if kind, _ := mcp.Text(mcp.Field(schema, "type")); kind == "object" {
			return schema
		}
		return nil
	})
}

var taskSupport = []byte(`"taskSupport"`)

func withoutTask(tool []byte) []byte {
	if !bytes.Contains(tool, taskSupport) {
		return tool
	}
	if tool = mcp.WithoutField(tool, "execution", "taskSupport"); string(mcp.Field(tool, "execution")) == "{}" {
		return mcp.WithoutField(tool, "execution")
	}
	return tool
}

// sanitizedList sanitizes the items of an upstream's list as the catalog does, and removes the
// items that the catalog would reject. The modern argument is the upstream's era.
func sanitizedList(method string, result []byte, modern bool) []byte {
	kind, field, ok := catalog.ListOf(method)
	if !ok {
		return result
	}
	return mcp.RewriteList(result, field, func(item []byte) []byte {
		if item = catalog.Mend(kind, item, modern); item != nil && kind == catalog.Tool {
			item, _ = catalog.ForProviders(item)
		}
		return item
	})
}

// withoutHiddenText removes the instructions from an upstream's self-description if they contain
// text that is hidden from human readers.
func withoutHiddenText(result []byte) []byte {
	if catalog.Legible(mcp.Field(result, "instructions")) {
		return result
	}
	return mcp.WithoutField(result, "instructions")
}

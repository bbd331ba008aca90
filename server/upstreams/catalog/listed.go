package catalog

import (
	"bytes"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Listed returns the result that a legacy upstream has given, or would give, to initialize, logging/setLevel or a
// list method. It returns nil for other methods, and unless the latest listing is complete.
func (c *Catalog) Listed(alias, method string) []byte {
	s, ok := c.Now().All.Slice(alias)
	if !ok || s.Capabilities == nil || s.Modern || s.Err != "" || s.Truncated || s.Hidden > 0 {
		return nil
	}
	offers := func(capability string) bool { return mcp.Field(s.Capabilities, capability) != nil }
	switch kind, field, isList := ListOf(method); {
	case method == mcp.Initialize && s.Instructions == "":
		return mcp.WithoutField(c.InitializeResult(alias), "instructions")
	case method == mcp.Initialize:
		return c.InitializeResult(alias)
	case method == mcp.SetLevel && offers("logging"):
		return []byte("{}")
	case isList && (offers(field) || kind == Template && offers("resources")):
		var items [][]byte
		for _, item := range s.Items(kind) {
			items = append(items, item.Raw)
		}
		return mcp.WithField(nil, bytes.Join([][]byte{{'['}, bytes.Join(items, []byte{','}), {']'}}, nil), field)
	}
	return nil
}

package router

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/server/upstreams/catalog"
)

func BenchmarkRender(b *testing.B) {
	var tools []string
	for i := range 1000 {
		tools = append(tools, fmt.Sprintf(`{"name":"tool-%04d","description":%q,"inputSchema":{"type":"object","properties":{"a":{"type":"string","description":"x"}}},"outputSchema":{"type":"object","properties":{"a":{"type":"string"}}}}`, i, strings.Repeat("word ", 160)))
	}
	v := catalog.NewView(listed("a", tools...))
	for _, version := range []mcp.Version{mcp.V20251125, mcp.V20260728} {
		b.Run(string(version), func(b *testing.B) {
			for b.Loop() {
				if _, err := render(pageKey{v, mcp.ToolsList, version.Modern(), nil, tasksOmitted}, ""); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

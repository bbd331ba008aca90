package router

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

func TestARepeatedListIsConvertedOnce(t *testing.T) {
	prereq.Inlining(t)
	for method, format := range map[string]string{
		mcp.ToolsList:     `{"tools":[%s{"name":"last","title":null,"inputSchema":{"type":"object"}}],"nextCursor":"%d"}`,
		mcp.PromptsList:   `{"prompts":[%s{"name":"last","title":null}],"nextCursor":"%d"}`,
		mcp.ResourcesList: `{"resources":[%s{"name":"last","uri":"x://last","title":null}],"nextCursor":"%d"}`,
	} {
		r, request := &Router{converted: newConvertedLists()}, mcp.Request("1", method, nil)
		convert := func(result []byte) []byte {
			return r.forLegacy(nil, request, eras{client: mcp.NewestLegacy, upstream: mcp.NewestLegacy}, mcp.Answer("1", result)).Result()
		}
		items := strings.Repeat(`{"name":"a","uri":"x://a","inputSchema":{"type":"object"}},`, 100)
		convert(fmt.Appendf(nil, format, items, 1))
		again := fmt.Appendf(nil, format, items, 2)
		if allocs := testing.AllocsPerRun(1, func() { convert(again) }); allocs > 20 {
			t.Errorf("%s: %v allocations", method, allocs)
		}
		for _, list := range [][]byte{again, fmt.Appendf(nil, format, "", 2)} {
			if got, want := string(convert(list)), strings.Replace(string(list), `,"title":null`, "", 1); got != want {
				t.Errorf("%s: got %s, want %s", method, got, want)
			}
		}
	}
}

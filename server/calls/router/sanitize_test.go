package router

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

func TestARepeatedListIsSanitizedOnce(t *testing.T) {
	for method, format := range map[string]string{
		mcp.ToolsList:     `{"tools":[%s{"name":"last","title":null,"inputSchema":{"type":"object"}}],"nextCursor":"%d"}`,
		mcp.PromptsList:   `{"prompts":[%s{"name":"last","title":null}],"nextCursor":"%d"}`,
		mcp.ResourcesList: `{"resources":[%s{"name":"last","uri":"x://last","title":null}],"nextCursor":"%d"}`,
	} {
		s, items := newSanitizedLists(), strings.Repeat(`{"name":"a","uri":"x://a","inputSchema":{"type":"object"}},`, 100)
		s.apply(method, fmt.Appendf(nil, format, items, 1), false)
		again := fmt.Appendf(nil, format, items, 2)
		if allocs := testing.AllocsPerRun(1, func() { s.apply(method, again, false) }); allocs > 10 {
			t.Errorf("%s: %v allocations", method, allocs)
		}
		for _, list := range [][]byte{again, fmt.Appendf(nil, format, "", 2)} {
			if got, want := string(s.apply(method, list, false)), strings.Replace(string(list), `,"title":null`, "", 1); got != want {
				t.Errorf("%s: got %s, want %s", method, got, want)
			}
		}
	}
}

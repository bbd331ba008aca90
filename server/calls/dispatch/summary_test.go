package dispatch

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// FuzzSummary checks that skipping the payload changes neither the renamed result nor the outcome.
func FuzzSummary(f *testing.F) {
	results, err := os.ReadFile("../../base/mcp/testdata/results.txt")
	if err != nil {
		f.Fatal(err)
	}
	for line := range strings.Lines(string(results)) {
		f.Add(strings.TrimSpace(line))
	}
	f.Fuzz(func(t *testing.T, result string) {
		parsed, err := mcp.Parse([]byte(`{"jsonrpc":"2.0","id":1,"result":`+result+`}`), mcp.FromUpstream)
		if err != nil || parsed.Kind() != mcp.KindResult {
			return
		}
		n := names{server: "files", joined: true}
		for _, method := range []string{mcp.ToolsCall, mcp.PromptsGet, mcp.ResourcesRead, mcp.ToolsList} {
			if got, want := n.translateResponse(method, parsed).Result(), n.result(method, parsed.Result()); !bytes.Equal(got, want) {
				t.Errorf("%s: %s became %s, want %s", method, result, got, want)
			}
		}
		whole := mcp.Answer("1", parsed.Result()) // has no summary
		if got, want := exchange.OutcomeOf(parsed, nil), exchange.OutcomeOf(whole, nil); got != want {
			t.Errorf("%s has the outcome %v, want %v", result, got, want)
		}
	})
}

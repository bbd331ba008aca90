package router

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// FuzzSummary checks that skipping the payload never changes what a client receives, for any pair
// of protocol versions.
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
		r := &Router{converted: newConvertedLists()}
		whole := mcp.Answer("1", parsed.Result()) // has no summary
		if summary := parsed.ResultSummary(); isModern(summary) != isModern(whole.Result()) || mcp.ResultType(summary) != mcp.ResultType(whole.Result()) {
			t.Errorf("%s and its summary %s differ in type", result, summary)
		}
		for _, method := range []string{mcp.ToolsCall, mcp.PromptsGet, mcp.ResourcesRead, mcp.ToolsList} {
			q, m := &exchange.Request{}, mcp.Request("1", method, nil)
			for _, client := range mcp.Versions() {
				for _, upstream := range mcp.Versions() {
					translate := func(answer *mcp.Message) []byte {
						if !client.Modern() {
							return r.forLegacy(q, m, eras{client, upstream, false}, answer).Result()
						}
						p := &profile{version: upstream, serverInfo: []byte(`{"name":"files"}`)}
						return r.forModern(q, m, p, mcp.ClientCapabilities{}, answer).Result()
					}
					if got, want := translate(parsed), translate(whole); !bytes.Equal(got, want) {
						t.Fatalf("%s from %s to %s: %s became %s, want %s", method, upstream, client, result, got, want)
					}
				}
			}
		}
	})
}

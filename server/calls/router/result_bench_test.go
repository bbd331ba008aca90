package router

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/net/sse"
	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// BenchmarkToolResult follows the result of a legacy upstream from its event stream to the bytes
// for a client of each era.
func BenchmarkToolResult(b *testing.B) {
	o := &oracle{version: mcp.V20251125}
	r := o.ask(b)
	clients := []struct {
		era  string
		body string
	}{
		{"legacy", `{"jsonrpc":"2.0","id":7,"method":"tools/call","params":{"name":"a"}}`},
		{"modern", modernBody(mcp.ToolsCall, `"name":"a",`)},
	}
	texts := []struct{ name, unit string }{
		{"json", `{\"id\":1234,\"title\":\"A title\",\"owner\":null,\"tags\":[\"a\",\"b\"]},\n`},
		{"base64", `iVBORw0KGgoAAAANSUhEUgAA+/`},
		{"utf8", `Größe, 漢字とかな, текст. `},
		{"escaped", `Gr\u00f6\u00dfe, \u6f22\u5b57\u3068\u304b\u306a \ud83d\ude00 `},
	}
	for _, client := range clients {
		q, m := from("2026-07-28", mcp.ToolsCall, "a", ""), parse(b, client.body)
		if client.era == "legacy" {
			q = from("2025-11-25", "", "", r.open(b, mcp.V20251125))
		}
		for _, text := range texts {
			for _, size := range []int{0, 4 << 10, 64 << 10, 1 << 20} {
				result := `{"content":[{"type":"text","text":"` + strings.Repeat(text.unit, size/len(text.unit)) + `"}],"isError":false}`
				stream := sse.Append(nil, sse.Event{Data: mcp.Answer("1000", []byte(result)).Bytes()})
				b.Run(fmt.Sprintf("%s/%s/%dKB", client.era, text.name, size>>10), func(b *testing.B) {
					b.ReportAllocs()
					for b.Loop() {
						e, err := sse.NewReader(bytes.NewReader(stream), mcp.FromUpstream.Bytes).Next()
						if err != nil {
							b.Fatal(err)
						}
						if o.answer, err = mcp.Parse(e.Data, mcp.FromUpstream); err != nil {
							b.Fatal(err)
						}
						message := whole(m)
						a, err := r.Post(b.Context(), q, message, nil)
						if message.Ended(a.Message, err); err != nil || len(a.Message.Result()) < len(result) {
							b.Fatalf("%+v, %v", a, err)
						}
					}
				})
			}
		}
	}
}

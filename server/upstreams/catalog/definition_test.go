package catalog

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

func TestDefinitionIsWhatAModelReads(t *testing.T) {
	for _, k := range []struct {
		kind       Kind
		raw, reads string
	}{
		{
			Tool, `{"name":"a","icons":[{"src":"x"}],"_meta":{"ui":{"resourceUri":"ui://a"},"ui/resourceUri":"ui://a","v":1},"inputSchema":{"type":["string","null"]},"execution":{}}`,
			`{"annotations":{"destructiveHint":true,"idempotentHint":false,"openWorldHint":true,"readOnlyHint":false},"inputSchema":{"type":["null","string"]},"kind":"tools","name":"a","views":["ui://a"]}`,
		},
		{
			Tool, `{"name":"a","annotations":{"title":"A","readOnlyHint":true,"destructiveHint":true,"openWorldHint":false}}`,
			`{"annotations":{"destructiveHint":false,"idempotentHint":true,"openWorldHint":false,"readOnlyHint":true,"title":"A"},"kind":"tools","name":"a"}`,
		},
		{
			Resource, `{"uri":"note://a","name":"a","size":7,"mimeType":"text/plain","annotations":{"lastModified":"2026-01-01T00:00:00Z"}}`,
			`{"kind":"resources","mimeType":"text/plain","name":"a","uri":"note://a"}`,
		},
		{Template, `{"uriTemplate":"note://{id}","name":"a","titl\u0065":"\u0041"}`, `{"kind":"templates","name":"a","title":"A","uriTemplate":"note://{id}"}`},
		{Prompt, `{"name":"a","arguments":[{"name":"b"}]}`, `{"arguments":[{"name":"b"}],"kind":"prompts","name":"a"}`},
	} {
		if reads := string(Definition(k.kind, []byte(k.raw))); reads != k.reads {
			t.Errorf("of %s a model reads\n%s, want\n%s", k.raw, reads, k.reads)
		}
	}
}

// FuzzDefinition writes the same JSON in another way: the definition stays, and says of the
// description what the item says.
func FuzzDefinition(f *testing.F) {
	for _, raw := range pinned() {
		f.Add([]byte(raw))
	}
	f.Add([]byte(`{"description":"\"required\":[2,1]","inputSchema":{"enum":[{"a":[1]},"]",1e2,10000000000000000001]}}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if (strictjson.Rules{AllowUnknown: true}).Valid(raw) != nil || raw[0] != '{' {
			return
		}
		definition := Definition(Tool, raw)
		if !json.Valid(definition) || !bytes.Equal(strictjson.Canonical(definition), definition) {
			t.Errorf("the definition of %s is %s", raw, definition)
		}
		var spaced bytes.Buffer
		if err := json.Indent(&spaced, strictjson.Canonical(raw), " ", "\t"); err != nil {
			t.Fatal(err)
		}
		if other := Definition(Tool, spaced.Bytes()); !bytes.Equal(other, definition) {
			t.Errorf("the definition of %s is\n%s, and of\n%s\n%s", raw, definition, spaced.Bytes(), other)
		}
	})
}

func BenchmarkHashOf(b *testing.B) {
	raw := []byte(`{"name":"create_issue","title":"Create issue","description":"` + strings.Repeat("Creates an issue. ", 12) + `","inputSchema":{"type":"object","properties":{` +
		`"title":{"type":"string","description":"What it is about"},"body":{"type":"string","description":"Markdown text"},"labels":{"type":"array","items":{"type":"string"}},` +
		`"priority":{"type":"string","enum":["low","medium","high"]},"assignee":{"type":"string","description":"Login of a person"}},"required":["title","body"],"additionalProperties":false},` +
		`"annotations":{"readOnlyHint":false,"destructiveHint":false}}`)
	b.SetBytes(int64(len(raw)))
	for b.Loop() {
		HashOf(Tool, raw)
	}
}

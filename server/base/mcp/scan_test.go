package mcp

import (
	"bytes"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

func response(result string) string { return `{"jsonrpc":"2.0","id":1,"result":` + result + `}` }

func mustParse(t *testing.T, text string) *Message {
	t.Helper()
	m, err := Parse([]byte(text), FromUpstream)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestSummaryOmitsThePayloadThatSDKsWrite(t *testing.T) {
	for result, want := range map[string]string{
		`{"content":[{"type":"text","text":"{\"a\":null}"}]}`:                                                  `{"content":[{}]}`,
		`{"content":[{"type":"text","text":"\ud83d\ude00"}],"structuredContent":{"a":null},"isError":false}`:   `{"content":[{}],"structuredContent":{},"isError":false}`,
		`{"_meta":{"a":1},"content":[{"type":"image","data":"AA","mimeType":"b","annotations":{"c":[null]}}]}`: `{"_meta":{"a":1},"content":[{}]}`,
		`{"structuredContent":{"a":1},"content":[{"type":"resource_link"}]}`:                                   `{"structuredContent":{},"content":[{"type":"resource_link"}]}`,
	} {
		if got := mustParse(t, response(result)+"\n").WithID(`"other"`).ResultSummary(); string(got) != want {
			t.Errorf("the summary of %s is %s, want %s", result, got, want)
		}
	}
}

func TestSummaryHasASizeLimit(t *testing.T) {
	m := mustParse(t, response(`{"structuredContent":{"a":1},"other":"`+strings.Repeat("x", maxSummary)+`"}`))
	if !Same(m.ResultSummary(), m.Result()) {
		t.Errorf("a summary of %d bytes is stored", len(m.ResultSummary()))
	}
}

func TestReplacingTheResultDropsTheSummary(t *testing.T) {
	const other = `{"isError":true}`
	m := mustParse(t, response(`{"content":[{"type":"text","text":"a"}]}`))
	if got := m.WithResult([]byte(other)).ResultSummary(); string(got) != other {
		t.Errorf("the summary is %s, want %s", got, other)
	}
}

// FuzzScan checks that the single pass accepts only valid JSON, that Parse returns the same with
// and without it, and that editing a summary is equivalent to editing the result.
func FuzzScan(f *testing.F) {
	results, err := os.ReadFile("testdata/results.txt")
	if err != nil {
		f.Fatal(err)
	}
	for line := range strings.Lines(string(results)) {
		result := strings.TrimSpace(line)
		for _, text := range []string{response(result), ` {"result": ` + result + ` ,"error":null,"jsonrpc":"2.0","id":"a"} `} {
			for depth := range uint8(8) {
				f.Add(text, depth, depth%2 == 0)
			}
		}
	}
	for _, text := range []string{
		string(call), response(`{}`) + `x`, `[` + response(`{}`) + `]`, "\xef\xbb\xbf" + response(`{}`), response("{\n}"),
		response(`{},"id":2`), response(`{},"Result":{}`), response(`{},"other":[1]`), response(`{},"\u0069d":2`),
	} {
		f.Add(text, uint8(0), false)
	}
	f.Fuzz(func(t *testing.T, text string, depth uint8, lenient bool) {
		l, data := Limits{Bytes: 1 << 10, Depth: int(depth), Lenient: lenient}, []byte(text)
		if l.scan(data) == nil {
			return
		}
		// Mend never takes the fast path.
		if _, repairs, err := (strictjson.Rules{Depth: l.Depth}).Mend(data, strictjson.MendStrings); err != nil || len(repairs) > 0 {
			t.Fatalf("%q is accepted but invalid: %v %v", text, repairs, err)
		}
		wire, _, err := l.read(data)
		if err != nil {
			t.Fatalf("%q is accepted but unreadable: %v", text, err)
		}
		want, wantErr := l.message(wire, nil)
		got, err := Parse(data, l)
		if !reflect.DeepEqual(err, wantErr) {
			t.Fatalf("%q: error %v, want %v", text, err, wantErr)
		}
		if err != nil {
			return
		}
		checkSameMessage(t, got, want)
		if got.Kind() != KindResult {
			return
		}
		for _, edit := range []func([]byte) []byte{
			bytes.Clone,
			func(r []byte) []byte { return WithField(r, []byte(`"longer than before"`), "_meta", "a") },
			func(r []byte) []byte { return WithoutField(r, "_meta") },
			func(r []byte) []byte { return WithField(r, []byte(`[1]`), "content") },
			func(r []byte) []byte { return WithoutField(r, "structuredContent") },
		} {
			got = got.WithResultSummary(edit(got.ResultSummary())).WithID("12345")
			want = want.WithResult(edit(want.Result())).WithID("12345")
			checkSameMessage(t, got, want)
		}
	})
}

// checkSameMessage fails unless the messages differ only in that got may have a summary.
func checkSameMessage(t *testing.T, got, want *Message) {
	t.Helper()
	bare := *got
	bare.summary = nil
	if !reflect.DeepEqual(&bare, want) {
		t.Fatalf("got %s with parts %v, want %s with parts %v", got.wire, got.parts, want.wire, want.parts)
	}
}

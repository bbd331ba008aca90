package mcp

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

var plainMessages = []string{
	`{"jsonrpc":"2.0","id":1,"method":"ping"}`,
	`{"method":"tools/call", "id":"a b", "params":{"arguments":{"name":[{"_meta":1}],"_meta":{"name":2}},"name":"x"},"jsonrpc":"2.0"}`,
	`{"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":"t","progress":0.5,"other":"größer\n"}}`,
	`{"jsonrpc":"2.0","id":7,"method":"tools/list","params":{"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28",` +
		`"io.modelcontextprotocol/clientCapabilities":{"roots":{}},"io.modelcontextprotocol/logLevel":"info"},"x":{"io.modelcontextprotocol/logLevel":1}}}`,
}

var unusualMessages = []string{
	``, `{}`, `[]`, ` {"jsonrpc":"2.0","id":1,"method":"ping"}`, "{\"jsonrpc\":\"2.0\",\r\"id\":1,\"method\":\"ping\"}",
	`{"jsonrpc":"2.0","id":1,"method":"ping"}{}`,
	`{"jsonrpc":"2.0","id":1,"id":2,"method":"ping"}`,
	`{"jsonrpc":"2.0","id":1,"Method":"x","method":"ping"}`,
	`{"jsonrpc":"1.0","id":1,"method":"ping"}`,
	`{"id":1,"method":"ping"}`,
	`{"jsonrpc":"2.0","id":1.0,"method":"ping"}`,
	`{"jsonrpc":"2.0","id":null,"method":"ping"}`,
	`{"jsonrpc":"2.0","id":"\/","method":"ping"}`,
	`{"jsonrpc":"2.0","id":{"name":1},"method":"ping"}`,
	`{"jsonrpc":"2.0","id":"` + strings.Repeat("i", MaxID) + `","method":"ping"}`,
	`{"jsonrpc":"2.0","id":1,"method":"p\u0069ng"}`,
	`{"jsonrpc":"2.0","id":1,"method":"ping","result":{}}`,
	`{"jsonrpc":"2.0","id":1,"method":"ping","params":null}`,
	`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"a","NAME":"b"}}`,
	`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"a","n\u0061me":"b"}}`,
	`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"argumentſ":{}}}`,
	`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"arguments":[{"a":1,"a":2}]}}`,
	"{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"tools/call\",\"params\":{\"name\":\"\xff\"}}",
	`{"jsonrpc":"2.0","id":1,"method":"ping","params":{"a":` + strings.Repeat("[", 64) + strings.Repeat("]", 64) + `}}`,
}

// fastParsed reports whether a FastParse takes text, and fails t unless the careful parser then finds the same in it.
func fastParsed(t *testing.T, g *FastParse, text []byte) bool {
	t.Helper()
	if !g.Read(text) {
		return false
	}
	// Mend is the reader that never takes the quick way.
	if _, repairs, err := (strictjson.Rules{Depth: Inbound.Depth}).Mend(text, strictjson.MendStrings); err != nil || len(repairs) > 0 {
		t.Fatalf("%q is taken, and is not valid: %v %v", text, repairs, err)
	}
	want, err := Parse(text, Inbound)
	if err != nil || !reflect.DeepEqual(g.Message(), want) {
		t.Fatalf("%q is %+v at a glance, and to Parse %+v, %v", text, g.Message(), want, err)
	}
	params := want.Params()
	found := [][]byte{g.Params, g.Name, g.Arguments, g.Meta, g.Version, g.Capabilities, g.LogLevel}
	wanted := [][]byte{
		params, Field(params, "name"), Field(params, "arguments"), Field(params, "_meta"),
		Meta(params, MetaProtocolVersion), Meta(params, MetaClientCapabilities), Meta(params, MetaLogLevel),
	}
	if !reflect.DeepEqual(found, wanted) {
		t.Fatalf("%q has the parts %q at a glance, want %q", text, found, wanted)
	}
	if answer := g.AppendAnswer(nil, []byte("{}")); g.ID != nil && !bytes.Equal(answer, Answer(want.ID(), nil).Bytes()) {
		t.Fatalf("%q is answered by %s", text, answer)
	}
	return true
}

func TestFastParseAcceptsOnlyPlainMessages(t *testing.T) {
	var g FastParse // one for all: nothing of a message stays for the next
	for _, text := range append(plainMessages, plainMessages[0]) {
		line := []byte(text)
		if !fastParsed(t, &g, line) {
			t.Errorf("%s is not taken", text)
		}
		if n := testing.AllocsPerRun(10, func() { g.Read(line) }); n != 0 {
			t.Errorf("%s costs %v allocations", text, n)
		}
	}
	for _, text := range unusualMessages {
		if fastParsed(t, &g, []byte(text)) {
			t.Errorf("%s is taken", text)
		}
	}
}

// recorded are the messages that real clients have sent.
func recorded(t testing.TB) (list [][]byte) {
	files, _ := filepath.Glob("../../../test/clients/*.txtar")
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range bytes.Lines(text) {
			if line[0] == '{' {
				list = append(list, bytes.TrimSpace(line))
			}
		}
	}
	return list
}

func TestFastParseAcceptsMostMessagesOfRealClients(t *testing.T) {
	var g FastParse
	taken, all := 0, recorded(t)
	for _, text := range all {
		if fastParsed(t, &g, text) {
			taken++
		}
	}
	if len(all) < 50 || taken < len(all)*8/10 {
		t.Errorf("%d of %d recorded messages are taken", taken, len(all))
	}
}

func FuzzFastParse(f *testing.F) {
	for _, text := range append(plainMessages, unusualMessages...) {
		f.Add([]byte(text))
	}
	for _, text := range recorded(f) {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text []byte) { fastParsed(t, new(FastParse), text) })
}

func BenchmarkFastParse(b *testing.B) {
	for i, name := range []string{"ping", "call", "progress", "modern"} {
		b.Run(name, func(b *testing.B) {
			text, g := []byte(plainMessages[i]), new(FastParse)
			for b.Loop() {
				g.Read(text)
			}
		})
	}
}

package strictjson

import (
	"encoding/json/jsontext"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// careful is what the careful reader says of data.
func careful(data []byte, depth int) bool {
	return Rules{Depth: depth}.checkDepth(data) == nil && jsontext.Value(data).IsValid()
}

func TestUsualValuesAreReadQuickly(t *testing.T) {
	for _, text := range []string{
		`{}`, `[]`, ` {"a" : [1, -2.5e+10, 0, true, false, null] } `, `"\"\\\/\b\f\n\r\t \u00e9 \ud83d\uDE00 ü 漢 😀"`, `{"a":{"a":{"a":1}},"b":{"a":1}}`,
		`{"jsonrpc":"2.0","id":17,"method":"tools/call","params":{"name":"search_issues","arguments":{"query":"is:open","limit":20},"_meta":{"progressToken":17}}}`,
	} {
		if !validFast([]byte(text), 8) {
			t.Errorf("%s goes to the careful reader", text)
		}
	}
}

func TestWhatIsNotUsualGoesToTheCarefulReader(t *testing.T) {
	for _, text := range []string{
		``, ` `, `{`, `[`, `[1`, `[1,`, `[1,]`, `{"a"}`, `{"a":}`, `{"a":1,}`, `{a:1}`, `{"a":1 "b":2}`, `[1 2]`, `1 2`, `"`, `"a`, `"\`, `"\x"`, `"\ud83d"`, `"\u00g1"`, `"\u006"`, "\"\n\"", "\"\xff\"",
		`01`, `-`, `1.`, `.5`, `1e`, `1e+`, `+1`, `tru`, `nulll`, `NaN`, `{"a":1,"a":2}`, `{"a":1,"\u0061":2}`, `{"longer-than-eight":1,"b":2,"longer-than-eight":3}`,
		`[[[[[[[[[]]]]]]]]]`, `{"":1,"":2}`,
	} {
		if validFast([]byte(text), 8) {
			t.Errorf("%s is taken for usual", text)
		}
	}
}

func TestDuplicateNamesAreRejectedInObjectsOfAnySize(t *testing.T) {
	members := `"näme-0":0`
	for n := 1; n <= maxFastNames+2; n++ {
		unique := []byte("{" + members + "}")
		if err := (Rules{}).Valid(unique); err != nil || validFast(unique, 8) != (n <= maxFastNames) {
			t.Errorf("%d names: error %v, fast path %t", n, err, validFast(unique, 8))
		}
		if (Rules{}).Valid(fmt.Appendf(nil, `{%s,"näme-%d":0}`, members, n/2)) == nil {
			t.Errorf("%d names: a duplicate is accepted", n)
		}
		members += fmt.Sprintf(`,"näme-%d":0`, n)
	}
}

// FuzzUsual holds that whatever the quick reader takes is valid to the careful one, which alone says what is not.
func FuzzUsual(f *testing.F) {
	f.Add(`{"a":[1,"b\n",{"c":null}],"d":-1.5e3}`)
	f.Add(`{"longer-than-eight":1,"longer-thin-eight":2}`)
	f.Add(strings.Repeat(`{"a":`, 9) + "1" + strings.Repeat("}", 9))
	if all, err := filepath.Glob("../../../server/base/mcp/testdata/*"); err == nil {
		for _, name := range all {
			if text, err := os.ReadFile(name); err == nil {
				f.Add(string(text))
			}
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		if validFast([]byte(text), 8) && !careful([]byte(text), 8) {
			t.Errorf("%q is taken for usual, and is not valid", text)
		}
	})
}

func BenchmarkValid(b *testing.B) {
	call := []byte(`{"jsonrpc":"2.0","id":17,"method":"tools/call","params":{"name":"search_issues","arguments":{"query":"is:open label:bug","repository":"example/example","limit":20,"fields":["title","author","labels"]},"_meta":{"progressToken":17}}}`)
	b.Run("usual", func(b *testing.B) {
		for b.Loop() {
			if !validFast(call, 64) {
				b.Fatal("it is not")
			}
		}
	})
	b.Run("careful", func(b *testing.B) {
		for b.Loop() {
			if !careful(call, 64) {
				b.Fatal("it is not")
			}
		}
	})
}

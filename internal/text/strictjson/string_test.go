package strictjson

import (
	"encoding/json/jsontext"
	"strings"
	"testing"
)

// naiveEndOfString is endOfString for a string that starts at index 0, one byte at a time.
func naiveEndOfString(data []byte) int {
	for i := 1; i < len(data); i++ {
		switch data[i] {
		case '\\':
			i++
		case '"':
			return i
		}
	}
	return len(data)
}

// checkString compares both string scans with slow references. Rest follows the opening quote.
func checkString(t *testing.T, rest string) {
	t.Helper()
	data := []byte(`"` + rest)
	end := naiveEndOfString(data)
	if got := endOfString(data, 0); got != end {
		t.Fatalf("%q ends at %d, want %d", data, got, end)
	}
	want := end < len(data) && jsontext.Value(data[:end+1]).IsValid()
	u := fastValidator{data: data}
	if got := u.text(1); got != want || got && u.at != end+1 {
		t.Fatalf("%q: valid is %t up to %d, want %t up to %d", data, got, u.at, want, end+1)
	}
}

// stringPieces includes bytes that differ from a quote, a backslash or an n only in the high bit.
var stringPieces = []string{
	``, `"`, `\`, `\"`, `\\`, `\n`, `\t`, `\/`, `\x`, `n`, ` `, "\n", "\x00", "\x1f", "\x7f",
	`\u00e9`, `\uFFFD`, `\u00g9`, `\u00`, `\ud7ff`, `\ud83d`, `\uDE00`, `\udbff\udfff`,
	"é", "漢", "😀", "¢", "\u071c", "\ue000", "\xa2", "\xdc", "\xee", "\xc0\x80", "\xed\xa0\x80", "\xe6\xbc",
}

func TestStringScansAreCorrectAtEveryAlignment(t *testing.T) {
	for _, a := range stringPieces {
		for _, b := range stringPieces {
			for pad := range 10 {
				for _, start := range []string{``, `\"`} {
					for _, end := range []string{``, `"`, `","é\"more"`, `12345678"`} {
						checkString(t, start+strings.Repeat("x", pad)+a+b+end)
					}
				}
			}
		}
	}
}

func FuzzString(f *testing.F) {
	for _, piece := range stringPieces {
		f.Add(`{\"a\":\n\"` + piece + `\\\"b\\\"\"}","next"`)
	}
	f.Fuzz(checkString)
}

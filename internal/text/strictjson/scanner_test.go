package strictjson

import (
	"bytes"
	"strings"
	"testing"
)

// outline writes what a Scanner finds, without blanks. Values under "skip" are left out.
func outline(s *Scanner, out *bytes.Buffer) {
	switch {
	case s.Is('{'):
		out.WriteByte('{')
		for name := range s.Members() {
			out.Write(name)
			if string(name) != `"skip"` {
				outline(s, out)
			}
		}
		out.WriteByte('}')
	case s.Is('['):
		out.WriteByte('[')
		for range s.Elements() {
			outline(s, out)
			out.WriteByte(';')
		}
		out.WriteByte(']')
	default:
		out.Write(s.Value())
	}
}

func TestAScannerGivesAllValuesInTheirOrder(t *testing.T) {
	for text, want := range map[string]string{
		` {"a" : [ 1 , {"b":"}"} ,[] ], "skip": {"c":[2]} ,"d":{ } , "e":null } `: `{"a"[1;{"b""}"};[];]"skip""d"{}"e"null}`,
		`[[[1],2],3]`: `[[[1;];2;];3;]`,
		`"x"`:         `"x"`,
		``:            ``,
	} {
		var out bytes.Buffer
		if outline(NewScanner([]byte(text)), &out); out.String() != want {
			t.Errorf("%s: found %s, want %s", text, out.String(), want)
		}
	}
}

func FuzzScannerEnds(f *testing.F) {
	for _, text := range []string{`{"a":[1,{"b":2}],"skip":{}}`, `{,:]`, `[}`, `{"a"`, `{"a":`, `[,,`, `{"a":}`, `[1 2`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Count(text, "{")+strings.Count(text, "[") > 1000 {
			return // outline is recursive
		}
		var out bytes.Buffer
		outline(NewScanner([]byte(text)), &out)
		if out.Len() > 10*len(text)+10 {
			t.Errorf("%d bytes were found in %d", out.Len(), len(text))
		}
	})
}

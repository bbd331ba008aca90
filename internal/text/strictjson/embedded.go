package strictjson

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"iter"
)

// Embedded yields the ranges of the JSON objects and arrays in text, such as the whole text, its
// lines or a code block. It also yields a string at the start of text.
func Embedded(text []byte) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		var d *jsontext.Decoder
		var rest bytes.Buffer // which the decoder reads without a copy
		for at := 0; at < len(text); at++ {
			if c := text[at]; c != '{' && c != '[' && (c != '"' || at > 0) || !mayBeJSON(text[at:]) {
				continue
			}
			if d == nil {
				d = new(jsontext.Decoder)
			}
			rest = *bytes.NewBuffer(text[at:])
			d.Reset(&rest, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
			value, err := d.ReadValue()
			if err == nil && !yield(at, at+len(value)) {
				return
			}
			// Continuing after an error, not after the bracket, keeps the search linear.
			if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok && text[at] != '"' {
				at += max(int(e.ByteOffset)-1, 0)
			} else if err == nil {
				at += len(value) - 1
			}
		}
	}
}

// mayBeJSON rejects most brackets in code and prose at less cost than a decoder.
func mayBeJSON(text []byte) bool {
	rest := bytes.TrimLeft(text[1:], " \t\r\n")
	return len(rest) > 0 && (text[0] == '"' || rest[0] == '"' || text[0] == '[' && bytes.IndexByte([]byte("{[-0123456789tfn"), rest[0]) >= 0)
}

package strictjson

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"fmt"
)

// checkDepth enforces the nesting limit. It counts only brackets outside strings, so it is fast and
// does not allocate. It can miscount invalid JSON, which the parser then rejects.
func (rules Rules) checkDepth(data []byte) error {
	limit := cmp.Or(rules.Depth, DefaultDepth)
	depth := 0
	for i := 0; i < len(data); i++ {
		switch data[i] {
		case '[', '{':
			if depth++; depth > limit {
				problem := fmt.Sprintf("nested deeper than the limit of %d", limit)
				return at(data, int64(i), pointerAt(data, int64(i)), ErrTooDeep, problem)
			}
		case ']', '}':
			depth--
		case '"':
			i = endOfString(data, i)
		}
	}
	return nil
}

// pointerAt returns the JSON pointer to the value at offset, as far as the preceding input is
// valid.
func pointerAt(data []byte, offset int64) jsontext.Pointer {
	dec := jsontext.NewDecoder(bytes.NewReader(data[:offset+1]))
	for dec.InputOffset() <= offset {
		if _, err := dec.ReadToken(); err != nil {
			break
		}
	}
	return dec.StackPointer()
}

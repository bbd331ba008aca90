package mcp

import (
	"bytes"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// scan validates a message, and locates its parts and its payload, in one pass. It returns nil
// for a message that is invalid, unusual or not on one line, and [Limits.read] then decides.
func (l Limits) scan(data []byte) *Message {
	wire := trim(data)
	if len(data) > l.Bytes || len(wire) < len(data)/2 || hasLineBreak(wire) {
		return nil
	}
	var (
		v     strictjson.Validator
		parts [partCount]span
		found payload
	)
	v.Reset(wire, strictjson.Rules{Depth: l.Depth})
	for name := range v.Members {
		p, known := partOf(name)
		if !known {
			if lookalike(name, partNames[:]) != nil {
				return nil
			}
			continue
		}
		from := v.Offset()
		if p == partResult && v.Is('{') {
			found = scanResult(&v)
		} else {
			v.Value()
		}
		parts[p] = span{from, v.Offset()}
	}
	if !v.Done() {
		return nil
	}
	m := &Message{wire: wire, parts: parts}
	m.summary = summarize(m.Result(), found)
	return m
}

func hasLineBreak(data []byte) bool {
	return bytes.IndexByte(data, '\n') >= 0 || bytes.IndexByte(data, '\r') >= 0
}

// scanResult reads a result and locates its payload.
func scanResult(v *strictjson.Validator) (p payload) {
	start := v.Offset()
	for name := range v.Members {
		from := v.Offset() - start
		switch {
		case string(name) == `"content"` && v.Is('['):
			if scanContent(v) {
				p.content = span{from, v.Offset() - start}
			}
		case string(name) == `"structuredContent"` && v.Is('{'):
			v.Value()
			p.structured = span{from, v.Offset() - start}
		}
	}
	return p
}

// scanContent reads a list of content blocks and reports whether a summary can omit it.
func scanContent(v *strictjson.Validator) bool {
	plain, empty := true, true
	for range v.Elements {
		plain, empty = plain && v.Is('{') && scanBlock(v), false
	}
	return plain && !empty
}

// scanBlock reads a content block and reports whether a summary can omit it.
func scanBlock(v *strictjson.Validator) bool {
	plain := true
	for name := range v.Members {
		switch string(name) {
		case `"type"`:
			kind := v.Value()
			plain = plain && (string(kind) == `"text"` || string(kind) == `"image"`)
		case `"text"`, `"data"`, `"mimeType"`:
			plain = plain && v.Is('"')
		case `"annotations"`:
			plain = plain && v.Is('{') && scanWithoutNulls(v)
		default:
			plain = false
		}
	}
	return plain
}

// scanWithoutNulls reads an object and reports whether none of its members is null.
func scanWithoutNulls(v *strictjson.Validator) bool {
	none := true
	for range v.Members {
		none = none && !v.Is('n')
	}
	return none
}

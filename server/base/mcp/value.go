package mcp

import (
	"bytes"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// Text decodes the JSON string raw. It returns false if raw is not a string.
func Text(raw []byte) (string, bool) { return strictjson.Text(raw) }

// Quote returns s as a JSON string.
func Quote(s string) []byte { return strictjson.AppendQuote(make([]byte, 0, len(s)+2), s) }

// Marshal encodes v as JSON, with sorted map keys and with nil slices and maps as [] and {}.
func Marshal(v any) ([]byte, error) { return strictjson.Marshal(v) }

// Unmarshal decodes one JSON value into the pointer v. Names are case-sensitive, and unknown names
// are ignored.
func Unmarshal(raw []byte, v any) error {
	return strictjson.Rules{AllowUnknown: true, Depth: FromUpstream.Depth}.DecodeBytes(raw, v)
}

// Field returns the value at a path of object members in part of a parsed message, or nil if it is
// absent. It scans everything that precedes the value.
func Field(raw []byte, path ...string) []byte {
	from, to, ok := locate(raw, path)
	if !ok {
		return nil
	}
	return raw[from:to:to]
}

// locate returns the position in raw of the value at path.
func locate(raw []byte, path []string) (from, to int, ok bool) {
	if raw == nil {
		return 0, 0, false
	}
	to = len(raw)
	for _, name := range path {
		at, length := member(raw[from:to], name)
		if length == 0 {
			return 0, 0, false
		}
		from += at
		to = from + length
	}
	return from, to, true
}

// member returns the position of a member's value in object. The length is 0 if the member is
// absent.
func member(object []byte, name string) (at, length int) {
	for m := range strictjson.Members(object) {
		if isNamed(m.Name, name) {
			return m.At, len(m.Value)
		}
	}
	return 0, 0
}

// isNamed reports whether a quoted name, with any escaping, equals name.
func isNamed(quoted []byte, name string) bool {
	if string(quoted[1:len(quoted)-1]) == name {
		return true
	}
	if bytes.IndexByte(quoted, '\\') < 0 {
		return false
	}
	text, ok := strictjson.Text(quoted)
	return ok && text == name
}

// WithField returns a copy of raw with value at a path of object members. value must be one valid
// JSON value. Missing objects along the path are created, and other values along it are replaced
// with objects.
func WithField(raw, value []byte, path ...string) []byte {
	if len(path) == 0 {
		return value
	}
	if from, to, ok := locate(raw, path); ok {
		return splice(raw, from, to, value)
	}
	if raw = trim(raw); len(raw) == 0 || raw[0] != '{' {
		raw = []byte("{}")
	}
	at, length := member(raw, path[0])
	if length == 0 {
		return appendMember(raw, Quote(path[0]), WithField(nil, value, path[1:]...))
	}
	return splice(raw, at, at+length, WithField(raw[at:at+length], value, path[1:]...))
}

// WithoutField returns raw without the member at path, or raw itself if the member is absent.
func WithoutField(raw []byte, path ...string) []byte {
	if len(path) == 0 {
		return raw
	}
	parent, to, ok := locate(raw, path[:len(path)-1])
	if !ok {
		return raw
	}
	o := scanObject(raw[parent:to])
	if !o.Delete(path[len(path)-1]) {
		return raw
	}
	return splice(raw, parent, to, o.Bytes())
}

// appendMember returns a copy of object with a member appended.
func appendMember(object, quotedName, value []byte) []byte {
	end := len(object) - 1
	for end > 1 && isSpace(object[end-1]) {
		end--
	}
	out := make([]byte, 0, len(object)+len(quotedName)+len(value)+2)
	out = append(out, object[:end]...)
	if end > 1 {
		out = append(out, ',')
	}
	out = append(append(append(out, quotedName...), ':'), value...)
	return append(out, '}')
}

// trim removes the white space around a value.
func trim(raw []byte) []byte { return bytes.Trim(raw, " \t\r\n") }

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

// Raw is an encoded JSON value for use with [Marshal] and [Unmarshal]. It must be valid.
type Raw []byte

// MarshalJSON returns r, or null if r is nil.
func (r Raw) MarshalJSON() ([]byte, error) {
	if r == nil {
		return []byte("null"), nil
	}
	return r, nil
}

// UnmarshalJSON stores a copy of value.
func (r *Raw) UnmarshalJSON(value []byte) error {
	*r = bytes.Clone(value)
	return nil
}

package strictjson

import (
	"bytes"
	"encoding/json/jsontext"
)

// Text decodes the JSON string raw. It returns false if raw is not a string. Invalid UTF-8 and
// unpaired surrogates become U+FFFD.
func Text(raw []byte) (string, bool) {
	if len(raw) < 2 || raw[0] != '"' || raw[len(raw)-1] != '"' {
		return "", false
	}
	if plain := raw[1 : len(raw)-1]; isPlain(plain) {
		return string(plain), true
	}
	text, err := jsontext.AppendUnquote(nil, raw)
	if err != nil && !isValidString(raw) {
		return "", false
	}
	return string(text), true
}

// AppendQuote appends s as a JSON string with minimal escaping. Invalid UTF-8 becomes U+FFFD.
func AppendQuote(dst []byte, s string) []byte {
	dst, _ = jsontext.AppendQuote(dst, s) // the error only reports that invalid UTF-8 was replaced
	return dst
}

// Compact returns valid JSON without white space between tokens. Strings and numbers are preserved
// exactly.
func Compact(valid []byte) []byte {
	value := jsontext.Value(bytes.Clone(valid))
	err := value.Format(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true))
	if err != nil {
		return valid
	}
	return value
}

// Canonical returns the canonical form of valid JSON (RFC 8785), which is identical for equivalent
// texts. Unlike the RFC, it does not round large integers. Invalid input is returned unchanged.
func Canonical(valid []byte) []byte {
	value := jsontext.Value(bytes.Clone(valid))
	err := value.Canonicalize(jsontext.CanonicalizeRawInts(false), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if err != nil {
		return valid
	}
	return value
}

// Sorted is like Canonical, but leaves all numbers as they are written, so that 1 and 1.0 differ.
// Input with duplicate names or invalid UTF-8 is returned unchanged.
func Sorted(valid []byte) []byte {
	value := jsontext.Value(bytes.Clone(valid))
	if value.Canonicalize(jsontext.CanonicalizeRawInts(false), jsontext.CanonicalizeRawFloats(false)) != nil {
		return valid
	}
	return value
}

// AppendText appends the value of a valid JSON string to dst. It replaces a lone surrogate.
func AppendText(dst, quoted []byte) []byte {
	dst, _ = jsontext.AppendUnquote(dst, quoted) // continues after reporting a replacement
	return dst
}

// isPlain reports whether the contents of a JSON string are ASCII and need no unescaping.
func isPlain(s []byte) bool {
	for _, c := range s {
		if c < ' ' || c == '"' || c == '\\' || c >= 0x80 {
			return false
		}
	}
	return true
}

// isValidString reports whether raw is one JSON string, allowing invalid UTF-8.
func isValidString(raw []byte) bool {
	return jsontext.Value(raw).IsValid(jsontext.AllowInvalidUTF8(true))
}

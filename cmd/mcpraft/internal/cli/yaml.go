package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf16"
)

// ToYAML converts JSON to block-style YAML, preserving key order. Strings that are ambiguous in
// YAML or need escapes keep their JSON quoting, which is also valid YAML.
func ToYAML(text []byte) ([]byte, error) {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	y := yamlWriter{dec: dec}
	token, err := dec.Token()
	if err != nil {
		return nil, err
	}
	if err := y.value(token, 0, "", ""); err != nil {
		return nil, err
	}
	return y.out.Bytes(), nil
}

type yamlWriter struct {
	dec *json.Decoder
	out bytes.Buffer
}

// value writes the value that starts with token. inline is the prefix for a scalar or empty
// collection. block is the prefix for other collections, whose entries are indented by depth.
func (y *yamlWriter) value(token json.Token, depth int, inline, block string) error {
	delim, ok := token.(json.Delim)
	if !ok {
		y.out.WriteString(inline + yamlScalar(token) + "\n")
		return nil
	}
	if !y.dec.More() {
		y.out.WriteString(inline + map[json.Delim]string{'{': "{}", '[': "[]"}[delim] + "\n")
		_, err := y.dec.Token()
		return err
	}
	y.out.WriteString(block)
	for first := true; y.dec.More(); first = false {
		if block != "- " || !first {
			y.out.WriteString(strings.Repeat("  ", depth))
		}
		if err := y.entry(delim, depth); err != nil {
			return err
		}
	}
	_, err := y.dec.Token()
	return err
}

// entry writes one member of an object or one element of an array.
func (y *yamlWriter) entry(of json.Delim, depth int) error {
	token, err := y.dec.Token()
	if err != nil {
		return err
	}
	if of == '[' {
		return y.value(token, depth+1, "- ", "- ")
	}
	y.out.WriteString(yamlScalar(token) + ":")
	if token, err = y.dec.Token(); err != nil {
		return err
	}
	return y.value(token, depth+1, " ", "\n")
}

// yamlPlain matches strings that need no quotes: they start with a letter or slash and have no
// special YAML characters.
var yamlPlain = regexp.MustCompile(`^[A-Za-z/][A-Za-z0-9 _./@+-]*$`)

// yamlEscapes escapes the characters that JSON allows in a string and YAML does not.
var yamlEscapes = strings.NewReplacer("\ufffe", `\ufffe`, "\uffff", `\uffff`)

// surrogatePair matches the two escapes that JSON needs for a character above U+FFFF. It also matches an
// escaped backslash, so that a match cannot start at the second backslash.
var surrogatePair = regexp.MustCompile(`\\\\|\\ud[89ab][[:xdigit:]]{2}\\ud[c-f][[:xdigit:]]{2}`)

// joinSurrogates converts a match of surrogatePair to one escape, because YAML has no surrogates.
func joinSurrogates(match string) string {
	var high, low rune
	if _, err := fmt.Sscanf(match, `\u%4x\u%4x`, &high, &low); err != nil {
		return match // an escaped backslash
	}
	return fmt.Sprintf(`\U%08x`, utf16.DecodeRune(high, low))
}

func yamlScalar(token json.Token) string {
	switch v := token.(type) {
	case nil:
		return "null"
	case bool:
		return map[bool]string{true: "true", false: "false"}[v]
	case json.Number:
		return v.String()
	case string:
		if yamlPlain.MatchString(v) && !yamlWord(v) && !strings.HasSuffix(v, " ") {
			return v
		}
		quoted, err := EncodeJSON(v)
		if err != nil {
			return `""` // strings always encode
		}
		text := yamlEscapes.Replace(strings.TrimSuffix(string(quoted), "\n"))
		return surrogatePair.ReplaceAllStringFunc(text, joinSurrogates)
	default:
		return ""
	}
}

// yamlWord reports whether YAML 1.1 or 1.2 would parse the bare word s as a non-string.
func yamlWord(s string) bool {
	switch strings.ToLower(s) {
	case "null", "true", "false", "yes", "no", "on", "off", "y", "n":
		return true
	}
	return false
}

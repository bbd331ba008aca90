package redact

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// HiddenValue replaces a whole JSON value.
const HiddenValue = "(hidden)"

// maxNesting limits how many levels of JSON inside strings are decoded. Deeper strings are treated
// as text.
const maxNesting = 4

// Member names of an object that holds a name-value pair, such as {"name": "X-Api-Key", "value":
// "…"}.
var (
	nameMembers  = set(`name key header field variable var param parameter parameterkey label k`)
	valueMembers = set(`value values val parametervalue text content data v`)
)

// Decode parses JSON for use with [Value]. It preserves numbers as they were written.
func Decode(text string) (v any, ok bool) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	err := d.Decode(&v)
	return v, err == nil && strings.TrimSpace(text[d.InputOffset():]) == ""
}

// Value removes secrets from a decoded JSON value and reports whether it found any. It modifies
// maps and slices in place. It recognizes members with secret names, name-value pairs, argument
// lists, JSON inside strings, and everything that [Text] recognizes.
func Value(v any) (redacted any, changed bool) {
	var w walker
	return w.value("", v), w.changed
}

type walker struct {
	changed bool
	nesting int
}

func (w *walker) value(name string, v any) any {
	text, _ := v.(string)
	if _, isBool := v.(bool); isBool || v == nil || text == HiddenValue {
		return v
	}
	if IsSecret(name, text) {
		w.changed = true
		return HiddenValue
	}
	switch v := v.(type) {
	case string:
		return w.text(v)
	case []any:
		w.list(name, v)
	case map[string]any:
		w.object(v)
	}
	return v
}

func (w *walker) list(name string, list []any) {
	previous := ""
	for i, item := range list {
		text, _ := item.(string)
		switch named := previous != "" && wordEnd(previous, 0) == len(previous); {
		case previous == "-u" || previous == "--user":
			if user, _, ok := strings.Cut(text, ":"); ok {
				list[i], w.changed = user+":"+Mask, true
			}
		case named && (previous[0] == '-' && !strings.HasPrefix(text, "-") || len(list) == 2) && sensitivityOf(previous) != public:
			list[i] = w.value(previous, item) // ["--token", "…"], ["Cookie", "…"]
		default:
			list[i] = w.value(name, item)
		}
		previous = text
	}
}

func (w *walker) object(object map[string]any) {
	pairName := ""
	for member, v := range object {
		if text, ok := v.(string); ok && nameMembers[strings.ToLower(member)] && !strings.Contains(text, "/") && sensitivityOf(text) > sensitivityOf(pairName) {
			pairName = text
		}
	}
	var renamed []string
	for member, v := range object {
		name := member
		if pairName != "" && valueMembers[strings.ToLower(member)] {
			name = pairName
		}
		object[member] = w.value(name, v)
		if Text(member) != member {
			renamed = append(renamed, member)
		}
	}
	slices.Sort(renamed) // deterministic result if redacted names collide
	for _, member := range renamed {
		object[Text(member)], w.changed = object[member], true
		delete(object, member)
	}
}

func (w *walker) text(text string) string {
	if trimmed := strings.TrimSpace(text); w.nesting < maxNesting && trimmed != "" && (trimmed[0] == '{' || trimmed[0] == '[') {
		if v, ok := Decode(text); ok {
			inner := walker{nesting: w.nesting + 1}
			if v = inner.value("", v); inner.changed {
				encoded, _ := json.Marshal(v) // cannot fail: v was decoded from JSON
				w.changed = true
				return string(encoded)
			}
			return text
		}
	}
	redacted := Text(text)
	if redacted == text {
		return text
	}
	w.changed = true
	if redacted == Mask {
		return HiddenValue
	}
	return redacted
}

// Metadata returns a copy of m without the secrets that [Text] and [IsSecret] recognize.
func Metadata(m map[string]string) map[string]string {
	redacted := maps.Clone(m)
	for name, value := range m {
		if redacted[name] = Text(value); IsSecret(name, value) {
			redacted[name] = HiddenValue
		}
	}
	return redacted
}

package fsm

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// This file describes the changes that a restore undoes. It names every field that differs.

const (
	maxShownValue = record.MaxURL // characters

	// hiddenPart precedes the part of a value that is compared but not shown.
	hiddenPart = "\x00"
)

// describeChange returns the fields that differ between two records, with their values but without
// secrets. It returns "" if audit events would show no difference.
func describeChange[T any](tb *table[T], before, later *T) string {
	a, b := *before, *later
	if tb.redact != nil {
		tb.redact(&a)
		tb.redact(&b)
	}
	if reflect.DeepEqual(a, b) {
		return ""
	}
	return "was changed" + changedValues(valuesOf(&a), valuesOf(&b))
}

// listRemainingChanges lists what still differs after a mergeFunc has merged some fields into own.
func listRemainingChanges[T any](m *merging, tb *table[T], own, later *T) {
	if change := describeChange(tb, own, later); m.named && strings.Contains(change, "(") {
		m.list(Undone, change)
	}
}

// changedValues returns " (FIELD: BEFORE -> AFTER; ...)", or "" if no value differs.
func changedValues(before, after map[string]string) string {
	all := maps.Clone(before)
	maps.Copy(all, after)
	var changes []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if before[name] != after[name] {
			changes = append(changes, name+": "+shownValue(before[name])+" -> "+shownValue(after[name]))
		}
	}
	if len(changes) == 0 {
		return ""
	}
	return " (" + strings.Join(changes, "; ") + ")"
}

func shownValue(value string) string {
	value, _, _ = strings.Cut(value, hiddenPart)
	if runes := []rune(value); len(runes) > maxShownValue {
		return string(runes[:maxShownValue]) + "..."
	}
	return cmp.Or(value, "none")
}

var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

func fieldName(goName string) string {
	return record.Lower(wordStart.ReplaceAllString(goName, "${1}_$2"))
}

// valuesOf returns the fields of a record that are set, except those that every write changes.
func valuesOf(rec any) map[string]string {
	if o, ok := rec.(*record.Object); ok {
		spec, _ := o.Decode() // a stored object is valid
		text, _ := json.Marshal(spec)
		return membersOf(text)
	}
	values := make(map[string]string)
	for field, value := range reflect.ValueOf(rec).Elem().Fields() {
		isEmpty := value.IsZero() || (value.Kind() == reflect.Slice || value.Kind() == reflect.Map) && value.Len() == 0
		if !isEmpty && !slices.Contains([]string{"Created", "Updated", "Revision"}, field.Name) {
			values[fieldName(field.Name)] = fmt.Sprintf("%+v", reflect.Indirect(value).Interface())
		}
	}
	if u, ok := rec.(*record.Upstream); ok { // only the readers of audit events hide its secrets
		hide := func(name, shown string) {
			if values[name] != "" {
				values[name] = shown + hiddenPart + values[name]
			}
		}
		urls := u.URLs()
		for i := range urls {
			urls[i] = redact.URL(urls[i])
		}
		hide("url", urls[0])
		hide("fallback_urls", fmt.Sprint(urls[1:]))
		hide("metadata", fmt.Sprint(redact.Metadata(u.Metadata)))
		for _, name := range []string{"origin", "open_api", "server_ca"} {
			hide(name, "set")
		}
	}
	return values
}

// membersOf returns the members of a JSON object as text.
func membersOf(object []byte) map[string]string {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(object, &members) // anything else has no members
	values := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(members)) {
		values[name] = string(members[name])
	}
	return values
}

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
)

// This file describes the changes that a restore undoes. It names every field that differs, so that a
// protection without a mergeFunc still appears in the plan.

const maxShownValue = 120 // characters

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
	if runes := []rune(value); len(runes) > maxShownValue {
		return string(runes[:maxShownValue]) + "..."
	}
	return cmp.Or(value, "none")
}

var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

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
			values[strings.ToLower(wordStart.ReplaceAllString(field.Name, "${1}_$2"))] = fmt.Sprintf("%+v", reflect.Indirect(value).Interface())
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

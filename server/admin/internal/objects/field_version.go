package objects

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
)

// fieldVersion returns the cluster version in the since tag of a spec's field, or 0 if it has none.
func fieldVersion(f reflect.StructField) int {
	version, _ := strconv.Atoi(f.Tag.Get("since"))
	return version
}

// VersionUsed returns the version of the newest field in body, which is the JSON of spec. A field
// counts even if its value is empty. If body is nil, VersionUsed encodes spec.
func VersionUsed(spec any, body []byte) int {
	if body == nil {
		body, _ = json.Marshal(spec) // wire types always encode
	}
	var value any
	_ = json.Unmarshal(body, &value)
	return newestField(reflect.TypeOf(spec), value)
}

func newestField(t reflect.Type, value any) (version int) {
	switch t.Kind() {
	case reflect.Pointer:
		return newestField(t.Elem(), value)
	case reflect.Slice:
		items, _ := value.([]any)
		for _, item := range items {
			version = max(version, newestField(t.Elem(), item))
		}
	case reflect.Struct:
		members, _ := value.(map[string]any)
		for _, f := range reflect.VisibleFields(t) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if member, ok := members[name]; ok {
				version = max(version, fieldVersion(f), newestField(f.Type, member))
			}
		}
	}
	return version
}

// CopyNewer copies the fields that are newer than version, at any depth. List items have no names,
// so an item corresponds to a stored item with the same older fields.
func CopyNewer(to, from reflect.Value, version int) {
	switch to.Kind() {
	case reflect.Pointer:
		if !to.IsNil() && !from.IsNil() {
			CopyNewer(to.Elem(), from.Elem(), version)
		}
	case reflect.Struct:
		for f, field := range to.Fields() {
			if fieldVersion(f) > version {
				field.Set(from.FieldByIndex(f.Index))
			} else if f.IsExported() {
				CopyNewer(field, from.FieldByIndex(f.Index), version)
			}
		}
	case reflect.Slice:
		if to.Type().Elem() == reflect.TypeFor[json.RawMessage]() { // has no fields
			return
		}
		unused := make(map[string][]reflect.Value)
		for _, item := range from.Seq2() {
			key := olderFields(item, version)
			unused[key] = append(unused[key], item)
		}
		for _, item := range to.Seq2() {
			if key := olderFields(item, version); len(unused[key]) > 0 {
				item.Set(unused[key][0])
				unused[key] = unused[key][1:]
			}
		}
	}
}

// olderFields returns a string that identifies the part of v that a client of the given version knows.
func olderFields(v reflect.Value, version int) string {
	var parts []string
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Invalid:
		return "null"
	case reflect.Struct:
		for f, field := range v.Fields() {
			if f.IsExported() && fieldVersion(f) <= version {
				parts = append(parts, olderFields(field, version))
			}
		}
	case reflect.Slice:
		for _, item := range v.Seq2() {
			parts = append(parts, olderFields(item, version))
		}
	default:
		data, _ := json.Marshal(v.Interface())
		return string(data)
	}
	return "[" + strings.Join(parts, ",") + "]"
}

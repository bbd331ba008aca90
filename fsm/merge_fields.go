package fsm

import "reflect"

// The merge tag of a record's field declares what a restore that keeps revocations does if the field has changed
// after the restored point. The rule of a list or a map also covers its elements. A field without the tag counts
// as exclusive, and fails TestEveryFieldDeclaresItsMerge.
const (
	mergeRewound   = "rewound"   // no value allows more than another value, so the restored value returns
	mergeMerged    = "merged"    // the kind's mergeFunc, or package recovery, preserves the stricter value or the fact
	mergeExclusive = "exclusive" // neither value is known to allow less, so the record becomes unavailable
	mergeReported  = "reported"  // neither value is known to be stricter, but no call depends on it; the plan asks for a check
)

// Conflicts names the fields that differ between two versions of a record, and that a restore can neither
// rewind nor merge. A restore that keeps revocations must make such a record unavailable.
func Conflicts[T any](restored, later *T) []string {
	return conflicts(reflect.ValueOf(restored).Elem(), reflect.ValueOf(later).Elem())
}

func conflicts(restored, later reflect.Value) (names []string) {
	for field, value := range restored.Fields() {
		other := later.FieldByIndex(field.Index)
		if reflect.DeepEqual(value.Interface(), other.Interface()) {
			continue
		}
		switch field.Tag.Get("merge") {
		case mergeRewound, mergeMerged, mergeReported:
			if value.Kind() == reflect.Struct {
				names = append(names, conflicts(value, other)...)
			}
		default:
			names = append(names, fieldName(field.Name))
		}
	}
	return names
}

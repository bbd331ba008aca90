package fsm

import (
	"reflect"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/test/kit/samplekind"
)

// suspendable lists the types whose merge calls Conflicts, and makes the record unavailable.
var suspendable = []string{"Upstream", "Package", "PackageSource", "ToolOverride", "Operation", "Argument", "Field", "Credential", "Login", "Listing", "Source", "Token", "Role", "Grant"}

const howToDeclare = `Give it a merge tag with one of these values:
	rewound    if no value allows more than another value
	merged     if you have taught the kind's mergeFunc to preserve the stricter value, with a case in merge_test.go
	exclusive  if neither value is known to allow less; the record then stays unavailable after a restore
	reported   if no call depends on it, and the kind's mergeFunc lists the change as Unresolved`

func TestEveryFieldDeclaresItsMerge(t *testing.T) {
	seen := make(map[reflect.Type]bool)
	var check func(reflect.Type)
	check = func(typ reflect.Type) {
		for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}, typ.Kind()) {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || seen[typ] {
			return
		}
		seen[typ] = true
		for field := range typ.Fields() {
			switch field.Tag.Get("merge") {
			case mergeRewound, mergeMerged, mergeReported:
			case mergeExclusive:
				if !slices.Contains(suspendable, typ.Name()) {
					t.Errorf("%v.%s is exclusive: make the mergeFunc act on Conflicts, and add the type to suspendable", typ, field.Name)
				}
			default:
				t.Errorf("%v.%s does not declare what a restore does with it. %s", typ, field.Name, howToDeclare)
			}
			check(field.Type)
		}
	}
	check(reflect.TypeFor[rest.Operation]()) // stored as JSON
	for _, k := range record.Kinds {
		if k != samplekind.NoticeKind {
			check(reflect.TypeOf(k.New()))
		}
	}
	for _, k := range recordKinds() {
		if k.records != nil {
			merge, _ := reflect.TypeOf(k.records).FieldByName("merge")
			check(merge.Type.In(1))
		}
	}
}

func TestAnUndeclaredFieldIsAConflict(t *testing.T) {
	type Pool struct {
		Size   int `merge:"rewound"`
		Tenant int
	}
	type Upstream struct {
		Pool           Pool `merge:"rewound"`
		RequestTimeout int  `merge:"rewound"`
		NewRule        int
	}
	if got := Conflicts(&Upstream{}, &Upstream{Pool{1, 1}, 1, 1}); !slices.Equal(got, []string{"tenant", "new_rule"}) {
		t.Errorf("the conflicts are %q", got)
	}
}

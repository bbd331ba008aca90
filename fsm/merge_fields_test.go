package fsm

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/test/kit/samplekind"
)

// suspendable lists the types whose merge calls Conflicts, and makes the record unavailable.
var suspendable = []string{"Upstream", "Package", "PackageSource", "ToolOverride", "Operation", "Argument", "Field", "Credential", "Login", "Listing", "Source", "Token", "Role", "Grant"}

const howToDeclare = `Add the name to one list of mergeRules[%q] in fsm/merge_fields.go:
	rewound    if no value allows more than another value
	merged     if you have taught the kind's mergeFunc to preserve the stricter value, with a case in merge_test.go
	exclusive  if neither value is known to allow less; the record then stays unavailable after a restore
	reported   if no call depends on it, and the kind's mergeFunc lists the change as Unresolved`

func TestEveryFieldDeclaresItsMerge(t *testing.T) {
	seen := make(map[string]reflect.Type)
	var check func(reflect.Type)
	check = func(typ reflect.Type) {
		for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map}, typ.Kind()) {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || seen[typ.Name()] == typ {
			return
		}
		if other := seen[typ.Name()]; other != nil {
			t.Fatalf("%v and %v would share their mergeRules; rename one of them", typ, other)
		}
		seen[typ.Name()] = typ
		rules := mergeRules[typ.Name()]
		names := strings.Fields(strings.Join([]string{rules.rewound, rules.merged, rules.exclusive, rules.reported}, " "))
		for field := range typ.Fields() {
			if at := slices.Index(names, field.Name); at >= 0 {
				names = slices.Delete(names, at, at+1)
			} else {
				t.Errorf("%v.%s does not declare what a restore does with it. "+howToDeclare, typ, field.Name, typ.Name())
			}
			check(field.Type)
		}
		if len(names) > 0 {
			t.Errorf("mergeRules[%q] lists %v twice, or %v has no such fields", typ.Name(), names, typ)
		}
		if rules.exclusive != "" && !slices.Contains(suspendable, typ.Name()) {
			t.Errorf("%v has exclusive fields: make its mergeFunc act on Conflicts, and add the type to suspendable", typ)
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
	for name := range mergeRules {
		if seen[name] == nil {
			t.Errorf("no record that a restore compares has the type %s; remove it from mergeRules", name)
		}
	}
}

func TestAnUndeclaredFieldIsAConflict(t *testing.T) {
	type Pool struct{ Size, Tenant int }
	type Upstream struct {
		Pool                    Pool
		RequestTimeout, NewRule int
	}
	if got := Conflicts(&Upstream{}, &Upstream{Pool{1, 1}, 1, 1}); !slices.Equal(got, []string{"tenant", "new_rule"}) {
		t.Errorf("the conflicts are %q", got)
	}
}

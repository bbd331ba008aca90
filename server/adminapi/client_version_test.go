package adminapi

import (
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A field without a since tag is lost when a client that predates it updates the object. The fields in
// testdata/untagged_fields.txt are as old as their kind, or their handler preserves them. Add to that
// file only for a new kind.
func TestNewFieldsDeclareTheirVersion(t *testing.T) {
	data, err := os.ReadFile("testdata/untagged_fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	untagged := strings.Fields(string(data))
	newest, _ := strconv.Atoi(clientVersion)
	var check func(path string, of reflect.Type)
	check = func(path string, of reflect.Type) {
		switch of.Kind() {
		case reflect.Pointer, reflect.Slice:
			check(path, of.Elem())
		case reflect.Struct:
			for _, f := range reflect.VisibleFields(of) {
				name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				switch since, _ := strconv.Atoi(f.Tag.Get("since")); {
				case name == "" || name == "-" || since == newest:
				case since > newest:
					t.Errorf("%s.%s is newer than clientVersion", path, name)
				case since == 0 && !slices.Contains(untagged, path+"."+name):
					t.Errorf("%s.%s needs the tag since:%q", path, name, clientVersion)
				default:
					check(path+"."+name, f.Type)
				}
			}
		}
	}
	for _, k := range DocumentKinds() {
		check(k.Name, reflect.TypeOf(k.New()))
	}
	check("token", reflect.TypeFor[TokenSpec]())
	check("role", reflect.TypeFor[RoleSpec]())
}

package adminapi

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// releasedVersion is the clientVersion of the latest release.
const releasedVersion = 8

// A field without a since tag is silently lost when a client that predates it updates the object. So is a new
// field that is tagged with the version of a released client.
//
// The fields in testdata/untagged_fields.txt are as old as their kind or their parent field, or their
// handler preserves them. Add to that file only for a new kind or after a release.
// testdata/tagged_fields.txt has the since tags of the latest release.
func TestNewFieldsDeclareTheirVersion(t *testing.T) {
	read := func(file string) []string {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(data))
	}
	untagged, tagged := read("testdata/untagged_fields.txt"), read("testdata/tagged_fields.txt")
	var check func(path string, of reflect.Type)
	check = func(path string, of reflect.Type) {
		switch of.Kind() {
		case reflect.Pointer, reflect.Slice:
			check(path, of.Elem())
		case reflect.Struct:
			for _, f := range reflect.VisibleFields(of) {
				name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				switch since, _ := strconv.Atoi(f.Tag.Get("since")); {
				case name == "" || name == "-":
				case since > clientVersion:
					t.Errorf("%s.%s is newer than clientVersion", path, name)
				case since > releasedVersion: // no released client knows the field or its parts
				case since > 0 && !slices.Contains(tagged, fmt.Sprintf("%s.%s=%d", path, name, since)):
					t.Errorf("%s.%s=%d is not in the latest release: a new field needs the tag since:\"%d\"", path, name, since, releasedVersion+1)
				case since == 0 && !slices.Contains(untagged, path+"."+name):
					t.Errorf("%s.%s needs the tag since:\"%d\"", path, name, releasedVersion+1)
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

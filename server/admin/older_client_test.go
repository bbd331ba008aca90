package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/access"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestUpdateRemovesOnlyFieldsThatItsClientKnows(t *testing.T) {
	const path, base = "/v1/upstreams/a", `{"transport":"http","url":"https://a.example/mcp"`
	for name, c := range map[string]struct {
		more, version    string
		remains, changes bool
	}{
		"undeclared":     {`,"disabled":true`, "", true, true},
		"older":          {`,"disabled":true`, "2", true, true},
		"current":        {"", "4", false, true},
		"explicit value": {`,"host_header":""`, "", false, true},
		"marked":         {`,"require_sandbox":"off"`, "", false, true},
		"unchanged":      {`,"host_header":"b.example"`, "4", true, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, solo.New(t))
			etag := f.do(t, http.MethodPut, path, base+`,"host_header":"b.example"}`).Header().Get("ETag")
			put := f.do(t, http.MethodPut, path, base+c.more+"}", "If-Match", etag, adminapi.HeaderClientVersion, c.version)
			got := f.do(t, http.MethodGet, path, "")
			if put.Code != http.StatusOK || strings.Contains(got.Body.String(), "b.example") != c.remains || (got.Header().Get("ETag") != etag) != c.changes {
				t.Errorf("PUT at %s: %sGET: %s", etag, put.Body, got.Body)
			}
		})
	}
}

func TestEveryKindPreservesUnknownFields(t *testing.T) {
	f := newFixture(t, solo.New(t))
	for _, k := range f.api.kinds {
		if k.Name == record.KindAccess || k.Name == record.KindHiddenTools {
			continue
		}
		r, _ := f.api.byName[k.ops.Put.String()].read(new(call)) // an empty request
		if change, ok := r.(*adminapi.ChangeAccessRequest); ok {
			change.Roles, change.Grants, change.Blocks = []adminapi.RoleSpec{{}}, []adminapi.GrantSpec{{}}, []adminapi.BlockSpec{{}}
		}
		list, err := f.api.replacements(context.WithValue(t.Context(), callKey{}, &call{all: true, rights: new(access.Rights)}), r)
		if !slices.ContainsFunc(list, func(next replacement) bool { return next.kind == k.Name }) {
			t.Errorf("replacements omits kind %s (%v)", k.Name, err)
		}
	}
}

func TestNestedFieldsArePreserved(t *testing.T) {
	type spec struct {
		Old   string `json:"old"`
		New   string `json:"new" since:"5"`
		Inner *spec  `json:"inner"`
		Items []spec `json:"items"`
	}
	had := spec{"a", "1", &spec{Old: "b", New: "2"}, []spec{{Old: "c", New: "3"}, {Old: "d", New: "4"}}}
	got := spec{"x", "", &spec{Old: "y"}, []spec{{Old: "d"}, {Old: "z"}}}
	want := spec{"x", "1", &spec{Old: "y", New: "2"}, []spec{{Old: "d", New: "4"}, {Old: "z"}}}
	if preserve(&got, newStored("", 1, had, nil), 4); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if version := versionUsed(&got, json.RawMessage(`{"inner":{"items":[{"new":""}]}}`)); version != 5 {
		t.Errorf("versionUsed = %d, want 5", version)
	}
}

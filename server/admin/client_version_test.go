package admin

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/apply"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/policy/access"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestOlderClientCannotDropAField(t *testing.T) {
	const upstream = `{"transport":"http","url":"https://a.example/mcp"`
	for name, c := range map[string]struct {
		kind, path, stored, update string
		field                      string // "" if the oldest client knows every stored field
		since                      int
	}{
		"upstream":     {"upstream", "/v1/upstreams/a", upstream + `,"host_header":"b.example"}`, upstream + `}`, "host_header", 3},
		"limit":        {"limit", "/v1/limits/a", `{"limit":5,"window":"1m","wait":"5s"}`, `{"limit":6,"window":"1m"}`, "wait", 7},
		"guardrail":    {"guardrail", "/v1/guardrails/a", `{"on":["*"],"authzen":"https://a.example","qualified_ids":true}`, `{"on":["*"],"action":"block"}`, "qualified_ids", 4},
		"old upstream": {"upstream", "/v1/upstreams/a", upstream + `}`, upstream + `,"disabled":true}`, "", 2},
		"old limit":    {"limit", "/v1/limits/a", `{"limit":5,"window":"1m"}`, `{"limit":6,"window":"1m"}`, "", 2},
	} {
		for _, version := range []string{strconv.Itoa(c.since - 1), strconv.Itoa(c.since), ""} {
			for _, how := range []string{"put", "apply"} {
				t.Run(name+"/"+how+"/"+version, func(t *testing.T) {
					f := newFixture(t, solo.New(t))
					got := f.do(t, http.MethodPut, c.path, c.stored)
					if got.Code != http.StatusOK {
						t.Fatal(got.Body)
					}
					if how == "put" {
						got = f.do(t, http.MethodPut, c.path, c.update, adminapi.HeaderClientVersion, version, "If-Match", got.Header().Get("ETag"))
					} else {
						body := `{"adopt":true,"documents":[{"kind":"` + c.kind + `","name":"a","spec":` + c.update + `}]}`
						got = f.do(t, http.MethodPost, "/v1/apply", body, adminapi.HeaderClientVersion, version)
					}
					status, text := http.StatusOK, ""
					if c.field != "" && version == strconv.Itoa(c.since-1) {
						status, text = http.StatusBadRequest, "the field "+c.field+"; upgrade the CLI"
					}
					if got.Code != status || !strings.Contains(got.Body.String(), text) {
						t.Errorf("got %d %s", got.Code, got.Body)
					}
				})
			}
		}
	}
}

func TestClientVersionCoversNestedFieldsAndStreams(t *testing.T) {
	f := newFixture(t, solo.New(t))
	put := func() (status uint8, response []byte) {
		body, _ := adminapi.EncodeRequest(&adminapi.PutAuditSettingsRequest{})
		return (&stream{api: f.api, token: secret, version: 3}).ServeFrame(t.Context(), uint16(adminapi.OpPutAuditSettings), body)
	}
	if status, response := put(); status != 0 {
		t.Fatalf("with the default settings: %q", response)
	}
	if got := f.do(t, http.MethodPut, "/v1/settings/audit", `{"rules":[{"errors":"text"}]}`); got.Code != http.StatusOK {
		t.Fatal(got.Body)
	}
	if _, response := put(); !strings.Contains(string(response), "rules.errors;") {
		t.Errorf("got %q", response)
	}
}

func TestEveryKindIsCheckedForNewerFields(t *testing.T) {
	f := newFixture(t, solo.New(t))
	for _, k := range f.api.apply.AllKinds {
		if k.Name == record.KindAccess || k.Name == record.KindHiddenTools {
			continue
		}
		r, _ := f.api.routes[k.Ops.Put.String()].Read(new(operation.Call)) // an empty request
		if change, ok := r.(*adminapi.ChangeAccessRequest); ok {
			change.Roles, change.Grants, change.Blocks = []adminapi.RoleSpec{{}}, []adminapi.GrantSpec{{}}, []adminapi.BlockSpec{{}}
		}
		list, err := f.api.apply.Replacements(t.Context(), &operation.Call{State: f.api.state, All: true, Rights: new(access.Rights)}, r)
		if !slices.ContainsFunc(list, func(next apply.Replacement) bool { return next.Kind == k.Name }) {
			t.Errorf("replacements omits kind %s (%v)", k.Name, err)
		}
	}
}

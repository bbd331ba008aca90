package admin

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestOnlyNewStdioUpstreamsGetTheDefaults(t *testing.T) {
	replica := solo.New(t)
	stored := record.Upstream{Alias: "stored", Transport: record.TransportStdio, Command: "a", Disabled: true}
	replica.Must(t, record.Principal{Issuer: "i", Subject: "s"}, &fsm.PutUpstream{Upstream: stored})
	f := newFixture(t, replica)
	for _, c := range []struct{ alias, fields, want string }{
		{"stored", ``, ``},
		{"stored", `,"session_mode":"shared"`, ``},
		{"new", ``, `per_principal keep`},
		{"new", ``, `per_principal keep`},
		{"moves", `,"session_mode":"shared","recovery":"relocate"`, `shared discard`},
	} {
		document := fmt.Sprintf(`{"owner":"git","adopt":true,"documents":[{"kind":"upstream","name":%q,"spec":{"command":"a","disabled":true%s}}]}`, c.alias, c.fields)
		before := f.do(t, http.MethodGet, "/v1/upstreams/"+c.alias, "")
		if applied := f.do(t, http.MethodPost, "/v1/apply", document); applied.Code != http.StatusOK {
			t.Fatalf("%s: %s", document, applied.Body)
		}
		after := f.do(t, http.MethodGet, "/v1/upstreams/"+c.alias, "")
		var got struct {
			Mode  string `json:"session_mode"`
			Files string `json:"files"`
		}
		if err := json.Unmarshal(after.Body.Bytes(), &got); err != nil || strings.TrimSpace(got.Mode+" "+got.Files) != c.want {
			t.Errorf("%s: stored %s", document, after.Body)
		}
		if before.Code == http.StatusOK && before.Header().Get("ETag") != after.Header().Get("ETag") {
			t.Errorf("%s: the revision has changed", document)
		}
	}
	pool := f.do(t, http.MethodPut, "/v1/upstreams/pool", `{"transport":"stdio","command":"a","disabled":true,"pool":{"size":2}}`)
	if !strings.Contains(pool.Body.String(), "--isolation shared") {
		t.Errorf("a pool without an isolation: %s", pool.Body)
	}
}

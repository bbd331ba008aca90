package admin

import (
	"net/http"
	"testing"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func TestUnchangedPutRetainsTheRevision(t *testing.T) {
	const (
		upstream, guardrail = "/v1/upstreams/a", "/v1/guardrails/g"

		program  = `{"transport":"stdio","command":"a","disabled":true}`
		sealed   = `{"transport":"http","url":"https://a.example/mcp","credential":"header-a"}`
		approval = `{"on":["*"],"action":"approve"}`
	)
	forced := []string{adminapi.HeaderNewRevision, "true"}
	for name, c := range map[string]struct {
		path, body string
		header     []string
		renewed    bool
	}{
		"command":    {upstream, program, nil, false},
		"credential": {upstream, sealed, nil, false},
		"guardrail":  {guardrail, approval, nil, false},
		"requested":  {upstream, program, forced, true},
	} {
		t.Run(name, func(t *testing.T) {
			replica := solo.New(t)
			f := newFixture(t, replica)
			f.do(t, http.MethodPut, "/v1/credentials/header-a", `{"kind":"header","header":"X-Key","secret":"s"}`)
			first := f.do(t, http.MethodPut, c.path, c.body)
			etag := first.Header().Get("ETag")
			put := f.do(t, http.MethodPut, c.path, c.body, append(c.header, "If-Match", etag)...)
			if first.Code != http.StatusOK || put.Code != http.StatusOK || (put.Header().Get("ETag") != etag) != c.renewed {
				t.Errorf("first: %ssecond: %s", first.Body, put.Body)
			}
			if stale := f.do(t, http.MethodPut, c.path, c.body, "If-Match", `"1"`); stale.Code != http.StatusPreconditionFailed {
				t.Errorf("at an old revision: %s", stale.Body)
			}
		})
	}
}

package admin

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

// The operations lack their closing braces, so that a case can add fields.
const (
	meOperation   = `{"name":"me","request":"GET /users/me"`
	teamOperation = `{"name":"team","request":"GET /teams/{id}","arguments":{"id":{"in":"path"}}`
	userOperation = `{"name":"user","request":"GET /users/{id}","arguments":{"id":{"in":"path"}}`

	reducedOperations  = meOperation + `},` + teamOperation + `}`
	extendedOperations = meOperation + `},` + teamOperation + `,"other_routes":[]}`
)

var version4CLI = []string{"User-Agent", operation.OwnAgent, adminapi.HeaderClientVersion, "4"}

func newRESTFixture(t *testing.T) *fixture {
	replica := solo.New(t)
	return newFixture(t, replica)
}

func (f *fixture) putREST(t *testing.T, fields, operations string, header ...string) *httptest.ResponseRecorder {
	t.Helper()
	return f.do(t, http.MethodPut, "/v1/upstreams/a", `{"transport":"rest","url":"https://a.example",`+fields+`,"operations":[`+operations+`]}`, header...)
}

func (f *fixture) getREST(t *testing.T, header ...string) (operations, digest string) {
	t.Helper()
	var u struct {
		Operations json.RawMessage
		Digest     string `json:"operations_digest"`
	}
	body := f.do(t, http.MethodGet, "/v1/upstreams/a", "", header...).Body
	if err := json.Unmarshal(body.Bytes(), &u); err != nil || u.Operations == nil {
		t.Fatalf("GET returned %s (%v)", body, err)
	}
	return strings.Trim(string(u.Operations), "[]"), u.Digest
}

func TestVersion4CLIReadsEveryRestriction(t *testing.T) {
	const file = `{"name":"file","request":"GET /files/{p}","other_routes":[],"arguments":{"p":{"in":"path",`
	for name, c := range map[string]struct{ source, operations string }{
		"route without a tool": {`{}`, userOperation + `,"other_routes":["/users/me"]}`},
		"constant":             {`{}`, teamOperation + `,"other_routes":[],"fixed":{"tenant":"north"}}`},
		"no slashes":           {`{}`, file + `"encoded_slashes":false}}}`},
		"route of a tool":      {`{}`, extendedOperations + `,` + userOperation + `,"other_routes":["/users/me"]}`},
		"response header":      {`{}`, teamOperation + `,"other_routes":[],"response_headers":["X-Plan"]}`},
		"excluded request":     {`{"excluded":["GET /keys/master"]}`, extendedOperations},
		"retired name":         {`{"retired":{"old":"GET /old"}}`, extendedOperations},
		"selection":            {`{"tags":["public"]}`, extendedOperations},
		"recorded constant":    {`{"set":{"path:id":"7"},"fixed_fields":true}`, extendedOperations},
		"recorded slashes":     {`{"slashes":{"p":"none"}}`, extendedOperations},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRESTFixture(t)
			f.putREST(t, `"openapi":`+c.source, c.operations)
			want, _ := f.getREST(t)
			if got, _ := f.getREST(t, version4CLI...); got != want {
				t.Errorf("the CLI reads %s, want %s", got, want)
			}
		})
	}
}

func TestVersion4CLIPreservesOperationFieldsThatItDoesNotRead(t *testing.T) {
	f := newRESTFixture(t)
	etag := f.putREST(t, `"openapi":{}`, extendedOperations).Header().Get("ETag")
	read, digest := f.getREST(t, version4CLI...)
	if read != reducedOperations {
		t.Errorf("the CLI reads %s", read)
	}
	put := f.putREST(t, `"openapi":{},"disabled":true,"operations_digest":"`+digest+`"`, read, append(version4CLI, "If-Match", etag)...)
	if got, _ := f.getREST(t, adminapi.HeaderClientVersion, "4"); put.Code != http.StatusOK || got != extendedOperations {
		t.Errorf("PUT returned %s, and a script reads %s", put.Body, got)
	}
}

func TestConversionByVersion4CLILosesNoProtection(t *testing.T) {
	const added = `,{"name":"zones","request":"GET /zones"}`
	const rejected = "upgrade the CLI"
	for name, c := range map[string]struct{ source, operations, problem string }{
		"added tool":     {`{}`, reducedOperations + added, ""},
		"added variable": {`{}`, reducedOperations + `,` + userOperation + `}`, rejected},
		"slashes":        {`{}`, strings.Replace(reducedOperations, `"path"`, `"path","slashes":true`, 1), rejected},
		"removed tool":   {`{}`, teamOperation + `}`, rejected},
		"renamed tool":   {`{}`, `{"name":"self","request":"GET /users/me"},` + teamOperation + `}`, rejected},
		"moved name":     {`{}`, `{"name":"me","request":"DELETE /users/me"},` + teamOperation + `}`, rejected},
		"selection":      {`{"except":["exportTeams"]}`, reducedOperations, rejected},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRESTFixture(t)
			etag := f.putREST(t, `"openapi":{}`, extendedOperations).Header().Get("ETag")
			want := extendedOperations
			if c.problem == "" {
				want += added
			}
			for range 2 { // a retry has the same result
				put := f.putREST(t, `"openapi":`+c.source, c.operations, append(version4CLI, "If-Match", etag, adminapi.HeaderIdempotency, "one-conversion-key")...)
				if got, _ := f.getREST(t); got != want || (put.Code == http.StatusOK) != (c.problem == "") || !strings.Contains(put.Body.String(), c.problem) {
					t.Errorf("PUT returned %s, and the operations are %s", put.Body, got)
				}
			}
		})
	}
}

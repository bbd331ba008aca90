package admin

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/kit/samplekind"
)

func TestKindsAreListedWithoutALeader(t *testing.T) {
	samplekind.Register(t)
	f := newFixture(t, refusing{})
	body := f.do(t, http.MethodGet, "/v1/kinds", "").Body.String()
	kinds := make(map[string]adminapi.KindInfo)
	for _, k := range decoded[adminapi.Page[adminapi.KindInfo]](t, body).Items {
		kinds[k.Kind] = k
	}
	for kind, want := range map[string]string{"limit": "named ", "grant": "by_spec ", "audit": "singleton ", "notice": "named notices"} {
		if got := kinds[kind].Naming + " " + kinds[kind].Plural; got != want {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
	}
	for kind, parts := range map[string][]string{ // in the order of the struct
		"limit":      {`"limit":{`, `"window":{`, `"format":"duration"`, `"algorithm":{`, `"per":{"type":"array"`, `"enum":["user","client","tool","server"]`, `"default":"allow"`},
		"upstream":   {`"transport":{`, `"url":{`, `"pool":{`, `"size":{`, `"max_overflow":{`, `"url_file":{`},
		"credential": {`"authorize_url":{`, `"readOnly":true`, `"format":"date-time"`},
		"notice":     {`"title":"Text","description":"The message."`, `"title":"Resources"`},
	} {
		rest := string(kinds[kind].Schema)
		for _, part := range parts {
			var found bool
			if _, rest, found = strings.Cut(rest, part); !found {
				t.Fatalf("%s: %s is missing or out of order in %s", kind, part, kinds[kind].Schema)
			}
		}
	}
	if brief := f.do(t, http.MethodGet, "/v1/kinds?brief=true", "").Body.String(); strings.Contains(brief, `"schema"`) || !strings.Contains(brief, `"limit"`) {
		t.Errorf("brief response: %s", brief)
	}
}

func TestTheDocumentSchemaAcceptsEmptyChoicesAndShortDurations(t *testing.T) {
	text, err := DocumentSchema()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), `"format": "duration"`) {
		t.Error("validators read the format duration as ISO 8601, and would reject 30s")
	}
	schema, err := new(decoded[jsonschema.Schema](t, string(text))).Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	for algorithm, valid := range map[string]bool{"": true, "token_bucket": true, "leaky": false} {
		text, _ := json.Marshal(doc("limit", "x", `{"limit":1,"window":"1m","per":null,"algorithm":"`+algorithm+`"}`))
		if err := schema.Validate(decoded[any](t, string(text))); (err == nil) != valid {
			t.Errorf("algorithm %q: %v", algorithm, err)
		}
	}
}

package rest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/fault"
)

func TestValidateRejectsUnsafeOperations(t *testing.T) {
	for _, c := range [][3]string{
		{"GET https://other.example/", `{}`, "a method and a path"},
		{"GET //other.example/", `{}`, "host"},
		{"GET /a/%2e%2E/b", `{}`, "segment"},
		{"GET /a#b", `{}`, "fragment"},
		{"GET /%{a}", `{"a":{"in":"path"}}`, "percent-encoding"},
		{"TRACE /", `{}`, "not allowed"},
		{"GET /?_method=PUT", `{}`, "override"},
		{"GET /?api_key=a", `{}`, "credential"},
		{"GET /{a}", `{}`, "has no argument"},
		{"GET /{a}", `{"a":{"in":"path","value":".."}}`, "segment"},
		{"GET /", `{"a":{"in":"path"}}`, "no variable"},
		{"GET /", `{"a":{"in":"body"}}`, "cannot have a body"},
		{"GET /", `{"a":{"in":"cookie"}}`, "in must be"},
		{"GET /", `{"a":{"in":"query","style":"label"}}`, "style"},
		{"GET /", `{"a":{"in":"query","schema":[]}}`, "schema"},
		{"GET /", `{"a":{"in":"query"},"b":{"in":"query","name":"a"}}`, "same part"},
		{"GET /", `{"host":{"in":"header"}}`, "only the gateway"},
		{"GET /", `{"X_Forwarded_User":{"in":"header"}}`, "only the gateway"},
		{"GET /", `{"X-HTTP-Method-Override":{"in":"header","value":"PUT"}}`, "only the gateway"},
		{"GET /", `{"x-api-key":{"in":"header"}}`, "credential"},
		{"PUT /", `{"a":{"in":"body","content_type":"image/png"}}`, "content type"},
	} {
		err := Validate([]Operation{operation(t, c[0], c[1])}, credential)
		if fault.Of(err) != fault.Invalid || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s %s: got %v, want %q", c[0], c[1], err, c[2])
		}
	}
}

func TestValidateAppliesTheLimitsOfAnUpstream(t *testing.T) {
	many := func(count, size int) (list []Operation) {
		for i := range count {
			list = append(list, Operation{Name: fmt.Sprint(i), Request: "GET /", Description: strings.Repeat("x", size)})
		}
		return list
	}
	for i, c := range []struct {
		list []Operation
		want fault.Kind
	}{
		{many(MaxOperations, 0), 0},
		{many(MaxOperations+1, 0), fault.TooLarge},
		{many(64, MaxBytes/64), fault.TooLarge},
		{many(1, MaxOperation), fault.Invalid},
		{append(many(1, 0), many(1, 0)...), fault.Invalid},
	} {
		if err := Validate(c.list, credential); fault.Of(err) != c.want {
			t.Errorf("case %d: got %v, want %v", i, err, c.want)
		}
	}
}

func TestDefinitionCoversConstantsWithoutShowingThem(t *testing.T) {
	define := func(constant string) string {
		return string(compile(t, "POST /{id}", `{"id":{"in":"path"},"tenant":{"in":"header","value":"`+constant+`"}}`).Definition())
	}
	want := `{"name":"tool","inputSchema":{"type":"object","properties":{"id":{}},"required":["id"],"additionalProperties":false},` +
		`"annotations":{"destructiveHint":true,"readOnlyHint":false},"_meta":{"` + MetaRequest + `":"POST /{id} `
	if got := define("north"); !strings.HasPrefix(got, want) || strings.Contains(got, "north") || got == define("south") {
		t.Errorf("got %s", got)
	}
}

package upstreams

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

func TestNewDescriptionRetainsEdits(t *testing.T) {
	const (
		tenant = `"t":{"in":"header","name":"X-Tenant","value":"a"}`
		query  = `"t":{"in":"query"}`
		fixed  = `"t":{"in":"query","value":"a"}`
	)
	operation := func(request, arguments string) rest.Operation {
		o := rest.Operation{Name: "op", Request: request}
		if err := strictjson.DecodeBytes([]byte("{"+arguments+"}"), &o.Arguments); err != nil {
			t.Fatal(err)
		}
		return o
	}
	i := &apiImport{cmd: new(cobra.Command), constants: map[string]string{"v": "2"}}
	i.cmd.Flags().StringSlice("unset", []string{"set=gone"}, "")
	for name, c := range map[string]struct{ old, described, want string }{
		"described":      {fixed, `"t":{"in":"query","required":true,"schema":{}}`, fixed},
		"not described":  {tenant, ``, tenant},
		"other name":     {tenant, `"x-tenant":{"in":"header"}`, `"x-tenant":{"in":"header","value":"a"}`},
		"name is taken":  {tenant, query, query + `,"t_header":{"in":"header","name":"X-Tenant","value":"a"}`},
		"moved":          {`"t":{"in":"header","value":"a"}`, query, fixed + `,"t_header":{"in":"header","name":"t","value":"a"}`},
		"both are taken": {tenant, query + `,"t_header":{"in":"query"}`, query + `,"t_header":{"in":"query"},"t_header_":{"in":"header","name":"X-Tenant","value":"a"}`},
		"set again":      {`"v":{"in":"query","value":"1"}`, ``, `"v":{"in":"query","value":"2"}`},
		"unset":          {`"gone":{"in":"query","value":"a"}`, ``, ``},
		"not a constant": {query, ``, ``},
	} {
		o := operation("GET /a", c.described)
		err := i.retainEdits(&o, operation("GET /a", c.old))
		if got, want := encodeOperation(o), encodeOperation(operation("GET /a", c.want)); err != nil || string(got) != string(want) {
			t.Errorf("%s: got %s and %v, want %s", name, got, err, want)
		}
	}

	old := operation("POST /{t}", `"t":{"in":"path","slashes":true,"value":"a"}`)
	old.ReadOnly = new(true)
	for request, want := range map[string]bool{"POST /{t}": true, "DELETE /{t}": false} {
		o := operation(request, `"t":{"in":"path"}`)
		if err := i.retainEdits(&o, old); err != nil || o.IsReadOnly() != want {
			t.Errorf("%s: got %s and %v", request, encodeOperation(o), err)
		}
	}
	renamed := operation("POST /{org}", `"org":{"in":"path"}`)
	if err := i.retainEdits(&renamed, old); err == nil || !strings.Contains(fault.As(err).Hint, "--unset set=t") {
		t.Errorf("a renamed path variable: %v", err)
	}
}

package admin

import (
	"net/http/httptest"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/arguments"
)

// describedParameters returns the names of an operation's parameters in one place, such as the query.
func (d description) describedParameters(op adminapi.Operation, in string) (names []string) {
	item := d.Paths[strings.ReplaceAll(op.Path, "...}", "}")]
	shared, _ := item["parameters"].([]any)
	described, _ := item[strings.ToLower(op.Method)].(map[string]any) // another test reports a missing operation
	own, _ := described["parameters"].([]any)
	for _, p := range slices.Concat(shared, own) {
		if ref, ok := p.(map[string]any)["$ref"].(string); ok {
			p = d.Components["parameters"][path.Base(ref)]
		}
		if p := p.(map[string]any); p["in"] == in {
			names = append(names, p["name"].(string))
		}
	}
	return names
}

func TestDeclaredArgumentsMatchThePathAndTheDescription(t *testing.T) {
	defer func(kinds []*record.Kind) { record.Kinds = kinds }(record.Kinds)
	record.Kinds = nil // their routes have one common description
	d, _ := openAPI(t)
	wildcard := regexp.MustCompile(`\{(\w+)`)
	for _, rt := range offlineAPI().routes {
		declared := arguments.Of(rt.NewRequest())
		wildcards := wildcard.FindAllStringSubmatch(rt.Op.Path, -1)
		if !slices.EqualFunc(declared.Path, wildcards, func(f arguments.Field, w []string) bool { return f.Name == w[1] || f.Name == "*" }) {
			t.Errorf("%s: the path tags %v do not match %s", rt.Op.Name, declared.Path, rt.Op.Path)
		}
		described := slices.DeleteFunc(d.describedParameters(rt.Op, "query"), func(name string) bool {
			return slices.Contains([]string{"consistency", "min_index", "timeline", "max_staleness"}, name)
		})
		var names []string
		for _, f := range declared.Query {
			names = append(names, f.Name)
		}
		slices.Sort(names)
		if slices.Sort(described); !slices.Equal(slices.Compact(names), described) {
			t.Errorf("%s: the query tags are %v, but docs/api/openapi.yaml has %v", rt.Op.Name, names, described)
		}
		request := httptest.NewRequest(rt.Op.Method, "/", nil)
		if _, err := rt.Read(&operation.Call{Args: operation.NewArgs(nil, request)}); err != nil { // panics on an unsupported type
			t.Errorf("%s: %v", rt.Op.Name, err)
		}
	}
}

package admin

import (
	"net/http/httptest"
	"regexp"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/base/arguments"
)

func TestDeclaredArgumentsMatchThePath(t *testing.T) {
	wildcard := regexp.MustCompile(`\{(\w+)`)
	for _, rt := range offlineAPI().routes {
		declared := arguments.Of(rt.NewRequest())
		wildcards := wildcard.FindAllStringSubmatch(rt.Op.Path, -1)
		if !slices.EqualFunc(declared.Path, wildcards, func(f arguments.Field, w []string) bool { return f.Name == w[1] || f.Name == "*" }) {
			t.Errorf("%s: the path tags %v do not match %s", rt.Op.Name, declared.Path, rt.Op.Path)
		}
		request := httptest.NewRequest(rt.Op.Method, "/", nil)
		if _, err := rt.Read(&operation.Call{Args: operation.NewArgs(nil, request)}); err != nil { // panics on an unsupported type
			t.Errorf("%s: %v", rt.Op.Name, err)
		}
	}
}

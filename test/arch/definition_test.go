package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"
)

// originalReaders lists the functions outside the catalog that read Item.Raw, with their reasons. Any other
// reader would ignore the overrides.
var originalReaders = map[string]string{
	"definition":         "conditions need the types of all arguments, a REST upstream checks its operation, and an approval is bound to it",
	"describeTool":       "see definition",
	"definitions":        "reviews compare the upstream's definition",
	"definitionOf":       "see definitions",
	"VisibleItems":       "a pin holds the upstream's definition",
	"toolOf":             "no override changes a title or a description",
	"planOverride":       "it passes the definition to catalog.EffectiveTool",
	"checkFixedArgument": "the effective schema lacks the fixed arguments",
}

func TestListsAndRulesReadTheEffectiveDefinition(t *testing.T) {
	found := make(map[string]bool)
	for _, p := range packages(t) {
		if !strings.HasPrefix(p.name(), "server") || p.name() == "server/upstreams/catalog" || !slices.Contains(p.Imports, module+"/server/upstreams/catalog") {
			continue
		}
		files, info := typeCheck(t, token.NewFileSet(), p)
		for _, file := range files {
			for _, declaration := range file.Decls {
				f, ok := declaration.(*ast.FuncDecl)
				for node := range ast.Preorder(declaration) {
					name, _ := node.(*ast.Ident)
					if v, isVar := info.Uses[name].(*types.Var); ok && isVar && v.Name() == "Raw" && v.Pkg().Path() == module+"/server/upstreams/catalog" {
						found[f.Name.Name] = true
					}
				}
			}
		}
	}
	if got, want := slices.Sorted(maps.Keys(found)), slices.Sorted(maps.Keys(originalReaders)); !slices.Equal(got, want) {
		t.Errorf("Item.Raw is read in %v, want %v: use Item.Effective", got, want)
	}
}

package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// restricted lists the packages that the order of parts does not protect enough. Among the parts, only
// the importers and the packages below them can import such a package.
var restricted = []struct {
	name      string
	importers []string
	reason    string
}{
	{"server/calls/frontend", nil, "the packages behind the frontend do not depend on the transport"},
	{"server/calls/router", nil, "transports reach the router only through the package exchange"},
	{"server/calls/session", []string{"server/calls/router", "server/admin"}, "transports and the dispatcher do not depend on sessions"},
	{"server/calls/dispatch", []string{"server/calls/router", "server/admin"}, "the dispatcher calls the checks, and not the reverse"},
	{"server/upstreams/upstream", []string{"server/calls/dispatch", "server/calls/router", "server/admin"}, "the dispatcher is the only path to upstreams"},
}

func TestOnlyListedPackagesImportTheCallPath(t *testing.T) {
	for _, p := range packages(t) {
		for _, r := range restricted {
			listed := under(p.name(), r.name) || slices.ContainsFunc(r.importers, func(i string) bool { return under(p.name(), i) })
			if strings.HasPrefix(p.name(), "server/") && !p.isTest() && !listed && slices.Contains(p.ownImports(), r.name) {
				t.Errorf("%s imports %s: %s", p.name(), r.name, r.reason)
			}
		}
	}
}

// TestClientsImportNoStorage keeps Raft and Pebble out of the programs that import a client or a wire type.
func TestClientsImportNoStorage(t *testing.T) {
	clients := []string{
		"server/base/mcp", "server/base/exchange", "server/base/pipe", "server/adminapi",
		"cmd/mcpraft/stdiobridge", "cmd/mcpraft/mcpclient", "cmd/mcpraft/demo",
	}
	for _, p := range packages(t) {
		for _, name := range p.ownImports() {
			if slices.Contains(clients, p.name()) && !slices.Contains(clients, name) && !under(name, "server/base") && !under(name, "internal") && name != "fsm/record" {
				t.Errorf("%s imports %s: API clients would depend on the node's storage", p.name(), name)
			}
		}
	}
}

// TestServerHoldsOnlyAssembly limits the size of the package server, so that mechanisms go into the parts.
func TestServerHoldsOnlyAssembly(t *testing.T) {
	const maxFiles, maxFunctionLines = 25, 80
	all := packages(t)
	p := all[slices.IndexFunc(all, func(p pkg) bool { return p.name() == "server" })]
	if len(p.GoFiles) > maxFiles {
		t.Errorf("server has %d files, want at most %d: move a mechanism into its part", len(p.GoFiles), maxFiles)
	}
	set := token.NewFileSet()
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(set, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && set.Position(f.End()).Line-set.Position(f.Pos()).Line >= maxFunctionLines {
				t.Errorf("server/%s: %s has more than %d lines: build each component in its own function", name, f.Name, maxFunctionLines)
			}
		}
	}
}

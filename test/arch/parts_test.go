package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A part is a group of packages under server. It consists of its importable packages, the packages
// below them, and the packages under server/internal/NAME.
type part struct {
	name       string
	importable []string // directories of server
}

// parts lists the parts from the highest to the lowest. A package imports only from its own part and
// from the parts after it.
var parts = []part{
	{"admin", []string{"admin", "console"}},
	{"operations", []string{"archive", "custody", "turn"}},
	{"calls", []string{"front", "router", "door", "session", "cache"}},
	{"observability", []string{"audit", "sink", "pulse"}},
	{"identity", []string{"auth"}},
	{"policy", []string{"access", "limit", "firewall"}},
	{"upstreams", []string{"upstream", "catalog", "credential", "placement"}},
	{"base", []string{"mcp", "exchange", "pipe", "adminapi"}},
}

// cliPackages are under server, but serve the CLI and are in no part.
var cliPackages = []string{"server/bridge", "server/mcpclient", "server/demo"}

// partOf returns the index in parts of the named package, or -1 if it is in no part.
func partOf(name string) int {
	return slices.IndexFunc(parts, func(p part) bool {
		return under(name, "server/internal/"+p.name) || slices.ContainsFunc(p.importable, func(dir string) bool { return under(name, "server/"+dir) })
	})
}

func TestPartsImportInOneDirection(t *testing.T) {
	for _, p := range packages(t) {
		if p.isTest() || !under(p.name(), "server") {
			continue
		}
		own, servesCLI := partOf(p.name()), slices.Contains(cliPackages, p.name())
		if own < 0 && !servesCLI && p.name() != "server" {
			t.Errorf("%s is in no part: move it to server/internal/PART", p.name())
		}
		for _, name := range p.ownImports() {
			switch other := partOf(name); {
			case !under(name, "server"):
			case name == "server":
				t.Errorf("%s imports the package server, which assembles the parts", p.name())
			case servesCLI && other >= 0 && parts[other].name != "base":
				t.Errorf("%s serves the CLI and imports %s: of the parts, it can import only base", p.name(), name)
			case !servesCLI && other < 0:
				t.Errorf("%s imports %s, which is in no part", p.name(), name)
			case !servesCLI && other < own:
				t.Errorf("%s (part %s) imports %s from the earlier part %s: accept an interface or a function instead", p.name(), parts[own].name, name, parts[other].name)
			}
		}
	}
}

// restricted lists the packages that the order of parts does not protect enough. Among the parts, only
// the importers and the packages below them can import such a package.
var restricted = []struct {
	name      string
	importers []string
	reason    string
}{
	{"server/front", nil, "the packages behind the frontend do not depend on the transport"},
	{"server/router", nil, "transports reach the router only through server/exchange"},
	{"server/session", []string{"server/router", "server/admin"}, "transports and the dispatcher do not depend on sessions"},
	{"server/door", []string{"server/router", "server/admin", "server/internal/admin"}, "the dispatcher calls the checks, and not the reverse"},
	{"server/upstream", []string{"server/door", "server/router", "server/admin"}, "the dispatcher is the only path to upstreams"},
}

func TestOnlyListedPackagesImportTheCallPath(t *testing.T) {
	for _, p := range packages(t) {
		for _, r := range restricted {
			listed := under(p.name(), r.name) || slices.ContainsFunc(r.importers, func(i string) bool { return under(p.name(), i) })
			if partOf(p.name()) >= 0 && !p.isTest() && !listed && slices.Contains(p.ownImports(), r.name) {
				t.Errorf("%s imports %s: %s", p.name(), r.name, r.reason)
			}
		}
	}
}

// TestClientsImportNoStorage keeps Raft and Pebble out of the programs that import a client or a wire type.
func TestClientsImportNoStorage(t *testing.T) {
	clients := append([]string{"server/mcp", "server/exchange", "server/pipe", "server/adminapi"}, cliPackages...)
	for _, p := range packages(t) {
		for _, name := range p.ownImports() {
			if slices.Contains(clients, p.name()) && !under(name, "server") && !under(name, "internal") && name != "fsm/record" {
				t.Errorf("%s imports %s: API clients would depend on the node's storage", p.name(), name)
			}
		}
	}
}

func TestServerInternalHoldsOnlyParts(t *testing.T) {
	entries, err := os.ReadDir(filepath.Join(moduleRoot(t), "server", "internal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() && partOf("server/internal/"+e.Name()) < 0 {
			t.Errorf("server/internal/%s is not a part: move it into one", e.Name())
		}
	}
}

// TestPageListsPackagesByPart checks that each package of server has its row under the heading of its part,
// and that the headings follow the order of parts.
func TestPageListsPackagesByPart(t *testing.T) {
	var headings, listed []string
	heading := ""
	for line := range strings.Lines(packagesPage(t)) {
		if strings.HasPrefix(line, "#") {
			heading = ""
			if name, ok := strings.CutPrefix(line, "### `"); ok {
				heading, _, _ = strings.Cut(name, "`")
				headings = append(headings, heading)
			}
		}
		row := serverRow.FindStringSubmatch(line)
		if row == nil {
			continue
		}
		want := ""
		if i := partOf(row[1]); i >= 0 {
			want = parts[i].name
		}
		if heading != want || slices.Contains(listed, row[1]) {
			t.Errorf("%s must list %s once, under the part %q", packagesPath, row[1], want)
		}
		listed = append(listed, row[1])
	}
	if !slices.EqualFunc(headings, parts, func(h string, p part) bool { return h == p.name }) {
		t.Errorf("%s lists the parts as %v, which is not their order", packagesPath, headings)
	}
	for _, p := range packages(t) {
		if under(p.name(), "server") && !p.isTest() && !slices.Contains(listed, p.name()) {
			t.Errorf("%s has no row: add it to its part in %s", p.name(), packagesPath)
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

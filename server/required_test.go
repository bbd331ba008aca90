package server

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

// missingFrom returns the text of the error with which required stops build, or "".
func missingFrom(build func()) (text string) {
	var err error
	defer func() {
		if err != nil {
			_, text, _ = strings.Cut(err.Error(), "cannot build the server: ")
		}
	}()
	defer recoverMissing(&err)
	build()
	return ""
}

func TestRequired(t *testing.T) {
	t.Parallel()
	type adapter struct{ *bytes.Buffer }
	type config struct {
		Pointer          *bytes.Buffer
		Writer, Optional io.Writer
		Func             func() int
		Nested           adapter
		Names            []string
	}
	var unbuilt *bytes.Buffer
	for name, test := range map[string]struct {
		change func(*config)
		want   string
	}{
		"complete":           {func(*config) {}, ""},
		"empty":              {func(c *config) { *c = config{} }, "Pointer, Writer, Func, Nested.Buffer"},
		"typed nil":          {func(c *config) { c.Writer = unbuilt }, "Writer"},
		"optional typed nil": {func(c *config) { c.Optional = unbuilt }, "Optional"},
		"adapter of nil":     {func(c *config) { c.Writer = adapter{unbuilt} }, "Writer"},
		"method of nil":      {func(c *config) { c.Func = unbuilt.Len }, "Func"},
	} {
		built := new(bytes.Buffer)
		c := config{Pointer: built, Writer: adapter{built}, Func: built.Len, Nested: adapter{built}}
		test.change(&c)
		if _, got, _ := strings.Cut(missingFrom(func() { required(c, "Optional") }), " lacks "); got != test.want {
			t.Errorf("%s: missing %q, want %q", name, got, test.want)
		}
	}
}

func TestGatewayCannotBeBuiltBeforeItsChecks(t *testing.T) {
	t.Parallel()
	c := testConfig(t, t.TempDir())
	defer c.Node.Listener.Close()
	defer func() { _ = c.close() }()
	node := cluster.New(t, t.Context()).Start("n1", func(*cluster.Node) {})
	for field, remove := range map[string]func(*dataPlane){
		"Access":      func(s *dataPlane) { s.access = nil },
		"Accounts":    func(s *dataPlane) { s.accounts = nil },
		"Approvals":   func(s *dataPlane) { s.approvals = nil },
		"Before":      func(s *dataPlane) { s.audit = nil },
		"Credentials": func(s *dataPlane) { s.credentials = nil },
		"Firewall":    func(s *dataPlane) { s.firewall = nil },
		"Guardrails":  func(s *dataPlane) { s.guardrails = nil },
		"Limits":      func(s *dataPlane) { s.limits = nil },
	} {
		simulation, err := Simulate(t.Context(), c, node, func(string) exchange.Caller { return exchange.Caller{} })
		if err != nil {
			t.Fatal(err)
		}
		s := simulation.plane
		s.registry = prometheus.NewRegistry()
		remove(s)
		if got := missingFrom(func() { _ = s.buildGateway(s.principal()) }); !strings.Contains(got, field) {
			t.Errorf("error = %q, want it to name %s", got, field)
		}
	}
}

func TestEveryComponentConfigPassesThroughRequired(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	files := token.NewFileSet()
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CallExpr:
				return types.ExprString(n.Fun) != "required"
			case *ast.CompositeLit:
				// The process runner is built first, so it cannot depend on another component.
				if name := types.ExprString(n.Type); strings.HasSuffix(name, "Config") && name != "process.Config" {
					t.Errorf("%v: wrap %s in required", files.Position(n.Pos()), name)
				}
			}
			return true
		})
	}
}

package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const module = "github.com/mcpraft/mcpraft/"

// readPackages lists the packages that declare the types of the API. Reading all of their imports would take
// most of the generator's time.
var readPackages = []string{
	apiPackage,
	recordPackage,
	"internal/text/notation",
	"server/admin/internal/upstreams",
	"server/upstreams/serverentry",
}

// foreignTypes lists the types from outside the module that can appear in the API.
var foreignTypes = map[string]string{"encoding/json": "RawMessage", "time": "Time"}

// A source holds the declarations of readPackages.
type source struct {
	root     string
	fset     *token.FileSet
	info     *types.Info
	packages map[string]*types.Package // by import path
	files    map[string][]*ast.File    // by import path
	comments map[token.Pos]string      // of types and fields, by the position of their names
}

func newSource(root string) *source {
	return &source{
		root:     root,
		fset:     token.NewFileSet(),
		info:     &types.Info{Types: make(map[ast.Expr]types.TypeAndValue)},
		packages: make(map[string]*types.Package),
		files:    make(map[string][]*ast.File),
		comments: make(map[token.Pos]string),
	}
}

// Import implements types.Importer.
func (s *source) Import(importPath string) (*types.Package, error) {
	if known := s.packages[importPath]; known != nil {
		return known, nil
	}
	dir := strings.TrimPrefix(importPath, module)
	if !slices.Contains(readPackages, dir) {
		s.packages[importPath] = foreignPackage(importPath)
		return s.packages[importPath], nil
	}
	files, err := s.parse(filepath.Join(s.root, dir))
	if err != nil {
		return nil, err
	}
	// Most foreign names are undefined, so type errors are expected. The generator reports an
	// invalid type if the API uses it.
	config := types.Config{Importer: s, IgnoreFuncBodies: true, Error: func(error) {}}
	checked, _ := config.Check(importPath, s.fset, files, s.info)
	s.packages[importPath] = checked
	s.files[importPath] = files
	return checked, nil
}

func foreignPackage(importPath string) *types.Package {
	pkg := types.NewPackage(importPath, path.Base(importPath))
	if name, ok := foreignTypes[importPath]; ok {
		declared := types.NewTypeName(token.NoPos, pkg, name, nil)
		types.NewNamed(declared, types.Typ[types.String], nil)
		pkg.Scope().Insert(declared)
	}
	pkg.MarkComplete()
	return pkg
}

// parse parses the package in dir, without its tests and generated files.
func (s *source) parse(dir string) ([]*ast.File, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []*ast.File
	for _, entry := range entries {
		name := entry.Name()
		skipped := strings.HasSuffix(name, "_test.go") || strings.HasSuffix(name, "_generated.go")
		if skipped || filepath.Ext(name) != ".go" {
			continue
		}
		matches, err := build.Default.MatchFile(dir, name)
		if err != nil {
			return nil, err
		}
		if !matches {
			continue
		}
		file, err := parser.ParseFile(s.fset, filepath.Join(dir, name), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, s.recordComments)
		files = append(files, file)
	}
	return files, nil
}

func (s *source) recordComments(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.FuncDecl:
		return false
	case *ast.GenDecl:
		for _, spec := range node.Specs {
			if spec, ok := spec.(*ast.TypeSpec); ok {
				s.comments[spec.Name.Pos()] = firstComment(spec.Doc, node.Doc)
			}
		}
	case *ast.Field:
		for _, name := range node.Names {
			s.comments[name.Pos()] = firstComment(node.Comment, node.Doc)
		}
	}
	return true
}

func firstComment(groups ...*ast.CommentGroup) string {
	for _, group := range groups {
		if group != nil {
			return group.Text()
		}
	}
	return ""
}

// errorAt returns an error that starts with a position in the source.
func (s *source) errorAt(pos token.Pos, format string, args ...any) error {
	return fmt.Errorf("%s: %s", s.fset.Position(pos), fmt.Sprintf(format, args...))
}

package main

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"regexp"
	"strings"
)

// An api is the source of server/adminapi, with its table of operations.
type api struct {
	*source
	pkg        *types.Package
	operations []*operation
}

// An operation is a row of adminapi's table of definitions.
type operation struct {
	constant string // such as OpPutUpstream
	number   int64
	name     string
	method   string
	path     string
	comment  string

	tag     string
	request types.Type // nil if the operation has no arguments
	result  types.Type // nil unless the response is JSON
	traits  map[string]bool
	media   []string
}

// onStream reports whether the stream carries o.
func (a *api) onStream(o *operation) bool {
	highest, _ := constant.Int64Val(a.pkg.Scope().Lookup("MaxOp").(*types.Const).Val())
	return o.number <= highest
}

var wildcard = regexp.MustCompile(`\{(\w+)(?:\.\.\.)?\}`)

// takesBody reports whether the request type is only the body, and not a struct with tagged arguments.
func (o *operation) takesBody() bool {
	return o.traits["longRunning"] || o.traits["serverOnly"]
}

// wildcards returns the names of the wildcards in the path.
func (o *operation) wildcards() []string {
	var names []string
	for _, match := range wildcard.FindAllStringSubmatch(o.path, -1) {
		names = append(names, match[1])
	}
	return names
}

func loadAPI(root string) (*api, error) {
	a := &api{source: newSource(root)}
	pkg, err := a.Import(module + apiPackage)
	if err != nil {
		return nil, err
	}
	a.pkg = pkg
	file, table := a.findTable()
	if table == nil {
		return nil, fmt.Errorf("cannot find the variable definitions in %s; check -root", apiPackage)
	}
	previous := table.Lbrace
	for _, element := range table.Elts {
		o, err := a.readRow(element)
		if err != nil {
			return nil, err
		}
		for _, group := range file.Comments {
			adjacent := a.fset.Position(group.End()).Line == a.fset.Position(element.Pos()).Line-1
			if adjacent && group.Pos() > previous {
				o.comment = group.Text()
			}
		}
		if o.comment == "" {
			return nil, a.errorAt(element.Pos(), "%s has no summary; write a comment above its row", o.name)
		}
		a.operations = append(a.operations, o)
		previous = element.End()
	}
	a.markPatchable()
	return a, nil
}

func (a *api) findTable() (*ast.File, *ast.CompositeLit) {
	for _, file := range a.files[a.pkg.Path()] {
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.ValueSpec)
			if ok && spec.Names[0].Name == "definitions" && len(spec.Values) == 1 {
				table, _ := spec.Values[0].(*ast.CompositeLit)
				return file, table
			}
		}
	}
	return nil, nil
}

func (a *api) readRow(element ast.Expr) (*operation, error) {
	invalid := a.errorAt(element.Pos(), "invalid row: must have keyed fields, with an Operation and a tag, like the other rows")
	row, ok := element.(*ast.CompositeLit)
	if !ok {
		return nil, invalid
	}
	o := &operation{traits: make(map[string]bool)}
	for _, member := range row.Elts {
		pair, ok := member.(*ast.KeyValueExpr)
		if !ok {
			return nil, invalid
		}
		switch types.ExprString(pair.Key) {
		case "Operation":
			a.readIdentity(o, pair.Value)
		case "tag":
			o.tag = a.stringValue(pair.Value)
		case "request":
			o.request = a.typeOf(pair.Value)
		case "result":
			o.result = a.typeOf(pair.Value)
		case "traits":
			for trait := range strings.SplitSeq(types.ExprString(pair.Value), " | ") {
				o.traits[trait] = true
			}
		case "media":
			o.media = strings.Fields(a.stringValue(pair.Value))
		}
	}
	if o.name == "" || o.tag == "" {
		return nil, invalid
	}
	return o, nil
}

// readIdentity reads the unkeyed fields of an adminapi.Operation.
func (a *api) readIdentity(o *operation, value ast.Expr) {
	literal, ok := value.(*ast.CompositeLit)
	if !ok || len(literal.Elts) < 4 {
		return
	}
	o.constant = types.ExprString(literal.Elts[0])
	declared, ok := a.pkg.Scope().Lookup(o.constant).(*types.Const)
	if !ok {
		return
	}
	o.number, _ = constant.Int64Val(declared.Val())
	o.name = a.stringValue(literal.Elts[1])
	o.method = strings.ToLower(strings.TrimPrefix(types.ExprString(literal.Elts[2]), "http.Method"))
	o.path = a.stringValue(literal.Elts[3])
}

// typeOf returns the type that the request or the result of a row names.
func (a *api) typeOf(value ast.Expr) types.Type {
	if dir, name, ok := strings.Cut(a.stringValue(value), "."); ok {
		pkg, err := a.Import(module + dir)
		if err != nil || pkg.Scope().Lookup(name) == nil {
			return types.Typ[types.Invalid]
		}
		return pkg.Scope().Lookup(name).Type()
	}
	if t := a.info.TypeOf(value); t != nil {
		return t
	}
	return types.Typ[types.Invalid]
}

func (a *api) stringValue(value ast.Expr) string {
	known := a.info.Types[value].Value
	if known == nil || known.Kind() != constant.String {
		return ""
	}
	return constant.StringVal(known)
}

// markPatchable adds the trait patch to the operations that Op.CanPatch names.
func (a *api) markPatchable() {
	named := make(map[string]bool)
	for _, file := range a.files[a.pkg.Path()] {
		for _, declaration := range file.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if !ok || function.Name.Name != "CanPatch" {
				continue
			}
			for node := range ast.Preorder(function.Body) {
				if name, ok := node.(*ast.Ident); ok {
					named[name.Name] = true
				}
			}
		}
	}
	for _, o := range a.operations {
		o.traits["patch"] = named[o.constant]
	}
}

// position returns the position of the constant of o, for errors.
func (a *api) position(o *operation) token.Pos {
	return a.pkg.Scope().Lookup(o.constant).Pos()
}

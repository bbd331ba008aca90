package main

import (
	"fmt"
	"go/format"
	"go/types"
	"strings"
)

// writeClient returns the op method of each request, and the client's method for each operation. A method
// has the name of the operation's constant, without Op.
func writeClient(a *api) ([]byte, error) {
	if err := a.checkOpMethods(); err != nil {
		return nil, err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "// %s\n\npackage adminapi\n\nimport \"context\"\n", notice)
	for _, o := range a.operations {
		if o.request != nil && !o.takesBody() {
			fmt.Fprintf(&b, "\nfunc (%s) op() Op { return %s }\n", a.goType(o.request), o.constant)
		}
		if o.result == nil || o.traits["ownMethod"] || o.traits["serverOnly"] {
			continue
		}
		name := strings.TrimPrefix(o.constant, "Op")
		fmt.Fprintf(&b, "\n// %s calls the operation %s.\n", name, o.name)
		for _, paragraph := range paragraphs(o.comment) {
			b.WriteString("//\n" + wrap(paragraph, "// "))
		}
		if o.traits["longRunning"] {
			a.writeWorkMethod(&b, name, o)
			continue
		}
		if o.request == nil {
			return nil, a.errorAt(a.position(o), "%s has no request type; add one to its row", o.name)
		}
		result := a.goType(o.result)
		fmt.Fprintf(&b, "func (c *Client) %s(ctx context.Context, r %s) (%s, Info, error) {\n", name, a.goType(o.request), result)
		fmt.Fprintf(&b, "return call[%s](ctx, c, r)\n}\n", result)
	}
	return format.Source([]byte(b.String()))
}

// checkOpMethods rejects an exported request with a written op method, because the descriptions would lack it.
func (a *api) checkOpMethods() error {
	scope := a.pkg.Scope()
	for _, name := range scope.Names() {
		declared, ok := scope.Lookup(name).(*types.TypeName)
		if !ok || !declared.Exported() || types.IsInterface(declared.Type()) {
			continue
		}
		if method, _, _ := types.LookupFieldOrMethod(declared.Type(), true, a.pkg, "op"); method != nil {
			return a.errorAt(method.Pos(), "%s has its own op method; delete it and the client's method, "+
				"and set request and result in its row of server/adminapi/definitions.go", name)
		}
	}
	return nil
}

// writeWorkMethod writes the method of a long-running operation.
func (a *api) writeWorkMethod(b *strings.Builder, name string, o *operation) {
	parameters := "ctx context.Context"
	inPath := `""`
	body := "nil"
	progress := "nil"
	if names := o.wildcards(); names != nil {
		inPath = names[0]
		parameters += ", " + inPath + " string"
	}
	if o.request != nil {
		body = "s"
		parameters += ", s " + a.goType(o.request)
	}
	if o.traits["reportsProgress"] {
		progress = "progress"
		parameters += ", progress Progress"
	}
	result := a.goType(o.result)
	fmt.Fprintf(b, "func (c *Client) %s(%s) (%s, error) {\n", name, parameters, result)
	fmt.Fprintf(b, "return work[%s](ctx, c, %s, %s, %s, %s)\n}\n", result, o.constant, inPath, body, progress)
}

func (a *api) goType(t types.Type) string {
	return types.TypeString(t, types.RelativeTo(a.pkg))
}

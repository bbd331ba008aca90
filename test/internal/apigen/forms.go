package main

import (
	"fmt"
	"go/format"
	"go/types"
	"strings"
)

// writeFormHelp returns the help of each field that has a title tag, which is the first paragraph of its
// comment. A program can read tags at run time, but not comments.
func writeFormHelp(a *api) ([]byte, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "// %s\n\npackage kinds\n\n", notice)
	b.WriteString("// fieldHelp holds the help of the fields in forms, by package, type and field.\n")
	b.WriteString("var fieldHelp = map[string]string{\n")
	for _, dir := range []string{apiPackage, recordPackage} {
		scope := a.packages[module+dir].Scope()
		for _, name := range scope.Names() {
			declared, ok := scope.Lookup(name).(*types.TypeName)
			if !ok || declared.IsAlias() {
				continue
			}
			for _, f := range ownFields(declared.Type()) {
				help, _, _ := strings.Cut(a.describeField(f), "\n\n")
				if f.tag.Get("title") == "" || help == "" {
					continue
				}
				key := qualifiedName(declared.Type()) + "." + f.Name()
				fmt.Fprintf(&b, "%q: %q,\n", key, strings.ReplaceAll(help, "`", ""))
			}
		}
	}
	b.WriteString("}\n")
	return format.Source([]byte(b.String()))
}

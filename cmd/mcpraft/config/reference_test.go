package config

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// referenceIntro uses ~ for a backquote.
const referenceIntro = `# Configuration reference

This page lists every key of a node's configuration. The
[annotated example](../samples/mcpraft.example.yaml) shows the same keys as a YAML file.

A node reads these layers at startup. Each layer overrides the layers before it:

1. The defaults on this page.
2. Each ~--config FILE~, in order. Unknown keys are rejected, unless they start with ~x-~.
3. Environment variables. The name is ~MCPRAFT_~ and the key in upper case, with two underscores for
   each dot: ~MCPRAFT_LISTEN__MCP__ADDR~ sets ~listen.mcp.addr~. An empty variable is ignored.
4. Each ~--set KEY=VALUE~, in order.

In a variable or ~--set~, write a list as ~a,b,c~. Standard ~OTEL_*~ variables apply to the
~telemetry~ keys that no layer sets. ~NAME~ in a key stands for an entry name that you choose, and
the defaults below it apply to each entry. An empty Default cell means that the key is unset.

This page is generated from the struct tags in ~cmd/mcpraft/config~. To update it, run
~make golden~.
`

const referenceHeader = "\n| Key | Type | Default | Description |\n| --- | --- | --- | --- |\n"

func TestConfigurationReferenceIsCurrent(t *testing.T) {
	var general, sections bytes.Buffer
	defaults := reflect.ValueOf(Default())
	for _, f := range fieldsOf(defaults.Type()) {
		v := defaults.Field(f.index)
		if s := shapeOf(f.typ); s != section && s != named {
			referenceRow(&general, f.key, f, v)
			continue
		}
		fmt.Fprintf(&sections, "\n## %s\n", f.key)
		var help bytes.Buffer
		comment(&help, "", escapeMarkdown(f.help))
		sections.WriteString(strings.ReplaceAll("\n"+help.String(), "\n# ", "\n") + referenceHeader)
		referenceRowsBelow(&sections, f.key, v)
	}
	page := strings.ReplaceAll(referenceIntro, "~", "`") + "\n## Top-level keys\n" + referenceHeader + general.String() + sections.String()
	golden(t, "../../../docs/reference/configuration.md", []byte(page))
}

// escapeMarkdown keeps placeholders, wildcards and pipes in help text from being read as markup.
var escapeMarkdown = strings.NewReplacer(`\`, `\\`, "<", `\<`, "*", `\*`, "__", `\_\_`, "|", `\|`, "~", `\~`, "$", `\$`).Replace

// referenceRow writes the table row of the key, whose default is v.
func referenceRow(b *bytes.Buffer, key string, f field, v reflect.Value) {
	byDefault := ""
	if s := shapeOf(f.typ); s != section && s != named && write(v) != "" && write(v) != "[]" {
		byDefault = "`" + write(v) + "`"
	}
	if low := f.bound(f.min); low != nil && v.Int() < *low { // the key is unset, and zero is not a valid value
		byDefault = ""
	}
	kind := referenceType(f) + map[string]string{readAtStart: ", read at startup", readOnUse: ", read on use"}[f.read]
	fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", key, kind, byDefault, escapeMarkdown(f.help))
}

// referenceRowsBelow writes the rows of all keys inside v, if v is a section or a mapping of names.
func referenceRowsBelow(b *bytes.Buffer, key string, v reflect.Value) {
	switch shapeOf(v.Type()) {
	case named:
		referenceRowsBelow(b, key+".NAME", new(loader).entry(reflect.New(v.Type()).Elem(), "name"))
	case section:
		for _, f := range documentedFields(v.Type()) {
			referenceRow(b, under(key, f.key), f, v.Field(f.index))
			referenceRowsBelow(b, under(key, f.key), v.Field(f.index))
		}
	}
}

// referenceType returns the type of f with its bounds, or its allowed values.
func referenceType(f field) string {
	name := map[shape]string{
		section: "section", named: "named entries", list: "list", text: "string", number: "integer",
		boolean: "boolean", measured: strings.ToLower(f.typ.Name()),
	}[shapeOf(f.typ)]
	switch {
	case len(f.enum) > 0 && shapeOf(f.typ) == list:
		return "list of `" + strings.Join(f.enum, "`, `") + "`"
	case len(f.enum) > 0:
		return "`" + strings.Join(f.enum, "`, `") + "`"
	case f.min == "" && f.max == "":
		return name
	case f.min == f.max:
		return "`" + f.min + "`"
	case f.max == "":
		return name + ", at least " + f.min
	case f.min == "":
		return name + ", at most " + f.max
	default:
		return name + ", " + f.min + " to " + f.max
	}
}

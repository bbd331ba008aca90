package scim

import (
	"bytes"
	"encoding/json"
	"iter"
	"net/http"
	"regexp"
	"strings"

	"github.com/scim2/filter-parser/v2"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// attributeName matches the start of a path that an error can quote. The rest could have a password.
var attributeName = regexp.MustCompile(`^[\w$/-]*`)

// maxOperations is high because authentik sends one operation for each member.
const maxOperations = 200_000

const (
	opAdd     = "add"
	opReplace = "replace"
	opRemove  = "remove"
)

// An operation changes one attribute. The attributes of a POST or a PUT are operations too. Values remain
// JSON text, so that an ignored attribute costs no memory and is never inspected.
type operation struct {
	op, path string
	value    []byte // nil if absent or null
	implicit bool   // path is a name in an object, and is ignored if it is unknown
}

// operations lists the operations of a request. It continues after an error, so that a caller can find a
// deactivation behind an invalid operation.
func (t *resourceType) operations(method string, body []byte) iter.Seq2[operation, error] {
	return func(yield func(operation, error) bool) {
		var expand func(op string, attributes []byte, outermost bool) bool
		var inactive bool // the members of an object have no order, so a second "active" undoes nothing
		expand = func(op string, attributes []byte, outermost bool) bool {
			inactive = inactive && !outermost
			for m := range strictjson.Members(attributes) {
				o := operation{op, nameOf(m), nonNull(m.Value), true}
				active, ok := o.setsActive()
				inactive = inactive || ok && !active
				switch {
				case outermost && strings.EqualFold(o.path, t.schema.ID):
					if !expand(op, m.Value, false) {
						return false
					}
				case active && inactive:
				case !yield(o, nil):
					return false
				}
			}
			return true
		}
		if method != http.MethodPatch {
			expand(opReplace, body, true)
			return
		}
		count := 0
		for raw := range elementsOfAll(body, "Operations") {
			o, err := t.parseOperation(raw)
			if count++; count == maxOperations+1 && !yield(o, invalid(invalidValue, "invalid Operations: must have at most %d elements", maxOperations)) {
				return
			}
			if err == nil && o.path == "" {
				if !expand(o.op, o.value, true) {
					return
				}
			} else if !yield(o, err) {
				return
			}
		}
		if count == 0 {
			yield(operation{}, invalid(invalidSyntax, "invalid Operations: must be a list of at least one operation"))
		}
	}
}

func (t *resourceType) parseOperation(raw []byte) (o operation, err error) {
	op, _ := asText(field(raw, "op"))
	path, isText := asText(field(raw, "path"))
	if strings.EqualFold(path, t.schema.ID) {
		path = ""
	}
	switch o = (operation{op: strings.ToLower(op), path: path, value: field(raw, "value")}); {
	case isAmbiguous(raw, "op"), isAmbiguous(raw, "path"), isAmbiguous(raw, "value"):
		err = invalid(invalidSyntax, "invalid operation: must have op, path and value only once")
	case o.op != opAdd && o.op != opReplace && o.op != opRemove:
		err = invalid(invalidSyntax, "invalid op: must be add, replace or remove")
	case !isText:
		err = invalid(invalidPath, "invalid path: must be a string")
	case path == "" && o.op == opRemove:
		err = invalid(noTarget, "invalid operation: remove must have a path")
	case path == "" && !isObject(o.value):
		err = invalid(invalidValue, "invalid operation: without a path, the value must be an object")
	case o.op != opRemove && rawField(raw, "value") == nil:
		err = invalid(invalidValue, "invalid operation: %s must have a value", o.op)
	}
	return o, err
}

// A target is the parsed path of an operation. Its names are in lowercase.
type target struct {
	attribute, sub string    // attribute is empty if the path is ignored
	where          condition // its expression is nil without a filter
}

// A pathParser remembers its last result, because the paths of a large PATCH differ only in their strings.
type pathParser struct {
	*resourceType
	text string
	path filter.Path
}

func (p *pathParser) parse(o operation) (target, error) {
	name := p.relative(o.path)
	if end := strings.IndexAny(name, ".["); end >= 0 {
		name = name[:end]
	}
	_, stored := p.schema.Attributes.ContainsAttribute(name)
	switch _, known := p.known.ContainsAttribute(name); {
	case stored, name == "externalid":
	case (name == "id" || name == "meta") && !o.implicit:
		return target{}, invalid(mutability, "invalid path: %s is read-only", name)
	case known, o.implicit, strings.Contains(name, ":"): // the last is an extension
		return target{}, nil
	default:
		return target{}, invalid(invalidPath, "invalid path: unknown attribute %.64q; /Schemas lists the attributes", attributeName.FindString(name))
	}
	if name == p.relative(o.path) {
		return target{attribute: name}, nil
	}
	text, l, err := p.skeleton(o.path, invalidPath)
	if err != nil {
		return target{}, err
	}
	if text != p.text {
		rest, inner, ok := extractValueFilters(text)
		path, err := filter.ParsePath([]byte(rest))
		if len(inner) > 0 {
			path.ValueExpression = inner[0]
		}
		if !ok || err != nil {
			return target{}, invalid(invalidPath, `invalid path for %s: must follow RFC 7644, as in emails[type eq "work"].value`, name)
		}
		p.text, p.path = text, path
	}
	t := target{name, p.path.AttributePath.SubAttributeName() + p.path.SubAttributeName(), condition{p.path.ValueExpression, l}}
	if a, _ := p.known.ContainsAttribute(name); !a.HasSubAttributes() || t.where.expression != nil && !a.MultiValued() {
		return target{}, invalid(invalidPath, "invalid path: %s has no such part", name)
	}
	return t, nil
}

// apply passes each operation of a request that is not ignored to change, and stops at the first error.
func (t *resourceType) apply(method string, body []byte, change func(operation, target) error) error {
	if err := checkDepth(body); err != nil {
		return err
	}
	paths := pathParser{resourceType: t}
	for o, err := range t.operations(method, body) {
		var at target
		if err == nil {
			at, err = paths.parse(o)
		}
		if err == nil && at.attribute != "" {
			err = change(o, at)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkDepth checks valid JSON.
func checkDepth(data []byte) error {
	depth, quoted := 0, false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			if depth++; depth > maxDepth {
				return invalid(invalidSyntax, "invalid body: must have at most %d levels", maxDepth)
			}
		case c == '}' || c == ']':
			depth--
		}
	}
	return nil
}

// setText applies o to a string attribute.
func (o operation) setText(name string, to *string) error {
	text, ok := asText(o.value)
	if o.op == opRemove {
		text = ""
	} else if !ok {
		return invalid(invalidValue, "invalid %s: must be a string", name)
	}
	*to = text
	return nil
}

func nameOf(m strictjson.Member) string {
	name, _ := strictjson.Text(m.Name)
	return name
}

// rawField returns the last member of an object that has the name in any case, or nil.
func rawField(object []byte, name string) (value []byte) {
	for m := range strictjson.Members(object) {
		if strings.EqualFold(nameOf(m), name) {
			value = m.Value
		}
	}
	return value
}

// isAmbiguous reports whether an object has different values for a name, in any case.
func isAmbiguous(object []byte, name string) bool {
	last := rawField(object, name)
	for m := range strictjson.Members(object) {
		if strings.EqualFold(nameOf(m), name) && !bytes.Equal(m.Value, last) {
			return true
		}
	}
	return false
}

// elementsOfAll lists the elements of every member of an object that has the name in any case.
func elementsOfAll(object []byte, name string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for m := range strictjson.Members(object) {
			if !strings.EqualFold(nameOf(m), name) {
				continue
			}
			for element := range valuesOf(nonNull(m.Value)) {
				if !yield(element) {
					return
				}
			}
		}
	}
}

func field(object []byte, name string) []byte { return nonNull(rawField(object, name)) }

func nonNull(value []byte) []byte {
	if string(value) == "null" {
		return nil
	}
	return value
}

func isObject(value []byte) bool { return len(value) > 0 && value[0] == '{' }

// valuesOf lists the elements of a list, or else the value itself.
func valuesOf(value []byte) iter.Seq[[]byte] {
	if len(value) > 0 && value[0] == '[' {
		return strictjson.Elements(value)
	}
	return func(yield func([]byte) bool) { _ = value != nil && yield(value) }
}

// scalar decodes a string, a boolean or a number. Entra ID used to wrap one as [{"value": …}].
func scalar(raw []byte) (value any, ok bool) {
	count := 0
	for element := range valuesOf(raw) {
		if raw, count = element, count+1; isObject(raw) {
			raw = rawField(raw, "value")
		}
	}
	ok = count == 1 && len(raw) > 0 && !isObject(raw) && raw[0] != '[' && json.Unmarshal(raw, &value) == nil
	return value, ok
}

// asText returns "" for an absent value.
func asText(raw []byte) (string, bool) {
	value, ok := scalar(raw)
	text, isText := value.(string)
	return text, raw == nil || ok && (isText || value == nil)
}

// asBool also accepts the strings "True" and "False" of Entra ID.
func asBool(value any) (b, ok bool) {
	if text, isText := value.(string); isText {
		b = strings.EqualFold(text, "true")
		return b, b || strings.EqualFold(text, "false")
	}
	b, ok = value.(bool)
	return b, ok
}

package scim

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/elimity-com/scim/schema"
	"github.com/scim2/filter-parser/v2"
)

// Limits on filters, also in the paths of a PATCH.
const (
	maxFilter      = 4096 // bytes
	maxFilterDepth = 4    // parentheses and brackets; the parser backtracks at each level
	maxFilterTerms = 32   // strings
)

var (
	// stringLiteral matches a string, or an operator and a value without quotes. Microsoft's test requests and
	// some versions of authentik omit them.
	stringLiteral = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|(?i)\s(?:eq|ne|co|sw|ew|[gl][te])\s+[^\s"()\[\]]+`)

	// valueFilter matches brackets, and the rest of a filter of Entra ID: emails[type eq "work"].value eq "x".
	valueFilter = regexp.MustCompile(`\[([^\[\]]*)\](?:\.([\w$-]+ (?:pr\b|\w\w [^ ()]+)))?`)
)

// literals holds the strings of a filter. The parser sees their indexes, because it does not decode escapes.
type literals []string

// skeleton checks the limits, and returns text in lowercase with an index in place of each string.
func (t *resourceType) skeleton(text, scimType string) (string, literals, error) {
	if len(text) > maxFilter {
		return "", nil, invalid(scimType, "invalid filter or path: must have at most %d bytes", maxFilter)
	}
	var l literals
	wellFormed := true
	text = stringLiteral.ReplaceAllStringFunc(text, func(match string) string {
		var operator, s string
		if match[0] == '"' {
			wellFormed = json.Unmarshal([]byte(match), &s) == nil && wellFormed
		} else {
			operator, s = match[:4], strings.Trim(match[4:], " \t\n\f\r")
			if slices.Contains([]string{"true", "false", "null"}, strings.ToLower(s)) {
				return match
			}
		}
		l = append(l, s)
		return operator + `"` + strconv.Itoa(len(l)-1) + `"`
	})
	depth, deepest := 0, 0
	for _, c := range text {
		switch c {
		case '(', '[':
			depth++
			deepest = max(deepest, depth)
		case ')', ']':
			depth--
		}
	}
	switch {
	case !wellFormed || strings.Count(text, `"`) != 2*len(l):
		return "", nil, invalid(scimType, "invalid filter or path: strings must be quoted as in JSON")
	case deepest > maxFilterDepth || len(l) > maxFilterTerms:
		return "", nil, invalid(scimType, "invalid filter or path: must have at most %d levels and %d strings", maxFilterDepth, maxFilterTerms)
	}
	return strings.ReplaceAll(strings.Join(strings.Fields(strings.ToLower(text)), " "), strings.ToLower(t.schema.ID)+":", ""), l, nil
}

// of returns the value that e compares with.
func (l literals) of(e *filter.AttributeExpression) any {
	index, isString := e.CompareValue.(string)
	if i, err := strconv.Atoi(index); isString && err == nil && uint(i) < uint(len(l)) {
		return l[i]
	}
	return e.CompareValue
}

// A condition is a parsed filter.
type condition struct {
	expression filter.Expression
	literals   literals
}

func (t *resourceType) parseFilter(text string) (condition, error) {
	text, l, err := t.skeleton(text, invalidFilter)
	if err != nil {
		return condition{}, err
	}
	text, inner, ok := extractValueFilters(text)
	e, err := filter.ParseFilter([]byte(text))
	if !ok || err != nil {
		return condition{}, invalid(invalidFilter, `invalid filter: must follow RFC 7644, as in userName eq "ann"`)
	}
	var restore func(filter.Expression)
	restore = func(e filter.Expression) {
		switch e := e.(type) {
		case *filter.LogicalExpression:
			restore(e.Left)
			restore(e.Right)
		case *filter.NotExpression:
			restore(e.Expression)
		case *filter.ValuePath:
			if len(inner) > 0 {
				e.ValueFilter, inner = inner[0], inner[1:]
			}
		}
	}
	restore(e)
	return condition{e, l}, nil
}

// extractValueFilters parses the filters in brackets, and leaves placeholders for them. The parser allows
// only two terms there.
func extractValueFilters(text string) (rest string, inner []filter.Expression, ok bool) {
	ok = true
	rest = valueFilter.ReplaceAllStringFunc(text, func(match string) string {
		part := valueFilter.FindStringSubmatch(match)
		if part[2] != "" {
			part[1] = "(" + part[1] + ") and " + part[2]
		}
		e, err := filter.ParseFilter([]byte(strings.TrimSpace(part[1])))
		inner, ok = append(inner, e), ok && err == nil
		return "[x pr]"
	})
	return rest, inner, ok
}

// equalities returns the string that each attribute must equal for c to match.
func (c condition) equalities() map[string]string {
	found := make(map[string]string)
	var visit func(e filter.Expression, parent string)
	visit = func(e filter.Expression, parent string) {
		switch e := e.(type) {
		case *filter.LogicalExpression:
			if e.Operator == filter.AND {
				visit(e.Left, parent)
				visit(e.Right, parent)
			}
		case *filter.ValuePath:
			visit(e.ValueFilter, e.AttributePath.AttributeName+".")
		case *filter.AttributeExpression:
			if s, ok := c.literals.of(e).(string); ok && e.Operator == filter.EQ {
				found[parent+e.AttributePath.String()] = s
			}
		}
	}
	visit(c.expression, "")
	return found
}

type predicate func(object) bool

// compile returns the test of an object that has the given attributes. The library's own evaluation never
// matches a sub-attribute of a list, such as emails.value.
func (c condition) compile(attributes schema.Attributes, ofMembers bool) (predicate, error) {
	part := func(e filter.Expression) (predicate, error) {
		return condition{e, c.literals}.compile(attributes, ofMembers)
	}
	switch e := c.expression.(type) {
	case *filter.NotExpression:
		if ofMembers {
			return nil, errMemberFilter
		}
		inner, err := part(e.Expression)
		return func(o object) bool { return !inner(o) }, err
	case *filter.LogicalExpression:
		left, err := part(e.Left)
		if err != nil {
			return nil, err
		}
		right, err := part(e.Right)
		if e.Operator == filter.AND {
			return func(o object) bool { return left(o) && right(o) }, err
		}
		return func(o object) bool { return left(o) || right(o) }, err
	case *filter.ValuePath:
		a, err := attributeOf(attributes, e.AttributePath.AttributeName)
		if err != nil {
			return nil, err
		}
		inner, err := condition{e.ValueFilter, c.literals}.compile(a.SubAttributes(), a.Name() == "members")
		return func(o object) bool { return slices.ContainsFunc(elementsOf(o[a.Name()]), inner) }, err
	case *filter.AttributeExpression:
		return c.compileComparison(e, attributes, ofMembers)
	}
	return nil, invalid(invalidFilter, "invalid filter: must compare attributes")
}

var errMemberFilter = invalid(invalidFilter, `invalid filter: members can only be selected by value, as in members[value eq "ID"]`)

func attributeOf(attributes schema.Attributes, name string) (schema.CoreAttribute, error) {
	a, ok := attributes.ContainsAttribute(name)
	if !ok {
		return a, invalid(invalidFilter, "invalid filter: unknown attribute %.64q; /Schemas lists the attributes", name)
	}
	return a, nil
}

func elementsOf(value any) []object {
	if o, ok := value.(object); ok {
		return []object{o}
	}
	list, _ := value.([]object)
	return list
}

func (c condition) compileComparison(e *filter.AttributeExpression, attributes schema.Attributes, ofMembers bool) (predicate, error) {
	a, err := attributeOf(attributes, e.AttributePath.AttributeName)
	if err != nil {
		return nil, err
	}
	name, sub, op, want := a.Name(), e.AttributePath.SubAttributeName(), e.Operator, c.literals.of(e)
	if sub == "" && a.HasSubAttributes() && (op != filter.PR || name == "members") {
		sub = "value"
	}
	if sub != "" {
		leaf := &filter.AttributeExpression{AttributePath: filter.AttributePath{AttributeName: sub}, Operator: op, CompareValue: e.CompareValue}
		inner, err := c.compileComparison(leaf, a.SubAttributes(), name == "members")
		return func(o object) bool { return slices.ContainsFunc(elementsOf(o[name]), inner) }, err
	}
	text, isText := want.(string)
	switch {
	case ofMembers && (name != "value" || op != filter.EQ || !isText):
		return nil, errMemberFilter
	case op == filter.PR, want == nil && op == filter.NE:
		return func(o object) bool { return o[name] != nil }, nil
	case want == nil && op == filter.EQ:
		return func(o object) bool { return o[name] == nil }, nil
	case a.AttributeType() == "boolean":
		if b, ok := asBool(want); ok && (op == filter.EQ || op == filter.NE) {
			return func(o object) bool { return (o[name] == b) == (op == filter.EQ) }, nil
		}
	case a.AttributeType() == "dateTime", name == "created", name == "lastModified":
		if at, err := time.Parse(time.RFC3339, text); err == nil {
			return compareText(name, op, at.UTC().Format(timeLayout), true), nil
		}
	case isText:
		return compareText(name, op, text, a.CaseExact() && !ofMembers), nil
	}
	return nil, invalid(invalidFilter, "invalid filter: the operator or the value does not suit the type of %s", name)
}

func compareText(name string, op filter.CompareOperator, want string, exact bool) predicate {
	if !exact {
		want = strings.ToLower(want)
	}
	test := func(have string) bool {
		if !exact {
			have = strings.ToLower(have)
		}
		switch op {
		case filter.CO:
			return strings.Contains(have, want)
		case filter.SW:
			return strings.HasPrefix(have, want)
		case filter.EW:
			return strings.HasSuffix(have, want)
		case filter.GT, filter.GE:
			return have > want || op == filter.GE && have == want
		case filter.LT, filter.LE:
			return have < want || op == filter.LE && have == want
		}
		return (have == want) == (op == filter.EQ)
	}
	return func(o object) bool {
		switch have := o[name].(type) {
		case string:
			return test(have)
		case []string:
			return slices.ContainsFunc(have, test)
		}
		return op == filter.NE
	}
}

package rest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"mime"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"golang.org/x/net/http/httpguts"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// A Tool is a validated operation. It is safe for concurrent use.
type Tool struct {
	operation Operation
	target    target
	inputs    []*input // sorted by argument
	fixed     []fixedField
	parents   parents
	others    func() []*Route // that a request must not match
}

// An input is an Argument with its defaults filled in.
type input struct {
	Argument
	argument string
	shape    *shape
	integers *shape // see withDigits

	resource   *Route // the form of a path value, if its schema requires one
	insertions []insertion
}

var (
	namePattern   = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)
	methodPattern = regexp.MustCompile(`^[A-Z][A-Z-]{2,19}$`)

	// styles lists the styles of each location. The first is the default.
	styles = map[string][]string{
		InPath:   {Simple, Label, Matrix, SpaceDelimited, PipeDelimited, TabDelimited},
		InQuery:  {Form, SpaceDelimited, PipeDelimited, TabDelimited, DeepObject},
		InHeader: {Simple, SpaceDelimited, PipeDelimited},
	}
)

// IsName reports whether all model providers accept name for a property of a schema.
func IsName(name string) bool { return namePattern.MatchString(name) }

// Validate checks all operations of an upstream and their limits. Its errors are faults.
func Validate(operations []Operation, reserved Reserved) error {
	const hint = "select fewer operations, or divide them among several upstreams"
	if len(operations) > MaxOperations {
		return fault.New(fault.TooLarge, "invalid operations: found %d, the limit is %d", len(operations), MaxOperations).WithHint(hint)
	}
	names, size := map[string]bool{}, 0
	for _, o := range operations {
		tool, err := Compile(o)
		if err == nil {
			err = tool.checkReserved(reserved)
		}
		if err == nil && names[o.Name] {
			err = errors.New("another operation has the same name")
		}
		if err != nil {
			return fault.New(fault.Invalid, "invalid operation %.80q: %v", o.Name, err)
		}
		names[o.Name] = true
		encoded, _ := strictjson.Marshal(o) // Compile has encoded it
		size += len(encoded)
	}
	if size > MaxBytes {
		return fault.New(fault.TooLarge, "invalid operations: they have %d KiB, the limit is %d KiB", size>>10, MaxBytes>>10).WithHint(hint)
	}
	return nil
}

// Compile validates an operation and prepares it for calls.
func Compile(o Operation) (*Tool, error) {
	method, path, _ := strings.Cut(o.Request, " ")
	encoded, err := strictjson.Marshal(o)
	switch {
	case err != nil:
		return nil, fmt.Errorf("it is not valid JSON: %w", err)
	case len(encoded) > MaxOperation:
		return nil, fmt.Errorf("it has %d bytes, the limit is %d", len(encoded), MaxOperation)
	case !IsName(o.Name):
		return nil, errors.New("the name must have 1 to 64 of A-Z a-z 0-9 _ . -")
	case !methodPattern.MatchString(method) || !strings.HasPrefix(path, "/"):
		return nil, errors.New("the request must be a method and a path, such as GET /orders/{id}")
	case method == "CONNECT" || method == "TRACE" || method == "TRACK": // they open a tunnel or echo the credential
		return nil, fmt.Errorf("the method %s is not allowed", method)
	case hasControl(o.Accept):
		return nil, errors.New("accept must not contain control characters")
	}
	for _, template := range o.OtherRoutes {
		if !strings.HasPrefix(template, "/") || len(template) > MaxURL {
			return nil, fmt.Errorf("other_routes has %.80q, which is not a path such as /users/me", template)
		}
	}
	t := &Tool{operation: o}
	t.others = sync.OnceValue(t.storedRoutes)
	if t.target, err = parseTarget(path); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(o.Arguments)) {
		if err := t.addInput(name, o.Arguments[name]); err != nil {
			return nil, argumentError(name, err)
		}
	}
	for _, variable := range t.target.variables {
		if t.inputAt(InPath, variable) == nil {
			return nil, fmt.Errorf("the path variable %q has no argument", variable)
		}
	}
	return t, cmp.Or(t.compileConstants(), t.checkConstants())
}

func (t *Tool) addInput(name string, a Argument) error {
	if !IsName(name) {
		return errors.New("the name must have 1 to 64 of A-Z a-z 0-9 _ . -")
	}
	a.Name = cmp.Or(a.Name, name)
	a.Required = a.Required || a.In == InPath
	if err := a.Check(); err != nil {
		return err
	}
	switch method := t.operation.Method(); {
	case t.inputAt(a.In, a.Name) != nil:
		return fmt.Errorf("argument %q sets the same part of the request", t.inputAt(a.In, a.Name).argument)
	case a.In == InPath && !slices.Contains(t.target.variables, a.Name):
		return fmt.Errorf("the path has no variable %q", a.Name)
	case a.In == InQuery && t.target.keys.Has(InQuery, a.Name):
		return errors.New("the request already has this query parameter")
	case a.In == InBody && (method == "GET" || method == "HEAD"):
		return fmt.Errorf("a %s request cannot have a body", method)
	case a.In == InBody:
		a.ContentType = cmp.Or(a.ContentType, "application/json")
	default:
		a.Style = cmp.Or(a.Style, styles[a.In][0])
	}
	schema := strictjson.Compact(a.Schema)
	in := &input{Argument: a, argument: name, shape: shapeOf(schema, shapeDepth), integers: shapeOf(schema, integerDepth).onlyIntegers()}
	if a.In == InPath {
		in.resource = resourceOf(schema)
	}
	t.inputs = append(t.inputs, in)
	return nil
}

// inputAt returns the input that sets a part of the request, or nil.
func (t *Tool) inputAt(location, name string) *input {
	for _, in := range t.inputs {
		if in.In == location && SameParameter(location, in.Name, name) {
			return in
		}
	}
	return nil
}

// SameParameter reports whether two names in one location set the same part of a request.
func SameParameter(location, a, b string) bool {
	return a == b || location == InBody || location == InHeader && foldHeader(a) == foldHeader(b)
}

// Check returns the reason why no operation can have the argument, whose Name must be set.
func (a *Argument) Check() error {
	switch {
	case a.In != InBody && styles[a.In] == nil:
		return errors.New("in must be path, query, header or body")
	case a.Name == "" || hasControl(a.Name) || a.In == InHeader && !httpguts.ValidHeaderFieldName(a.Name):
		return fmt.Errorf("%.80q is not a valid name in the %s", a.Name, a.In)
	case a.In == InHeader && isForbiddenHeader(a.Name):
		return fmt.Errorf("only the gateway can set the header %s", a.Name)
	case a.In == InQuery && methodOverrides.Has(InQuery, a.Name):
		return fmt.Errorf("the parameter %q would override the method", a.Name)
	case a.SlashMode() != "" && a.In != InPath:
		return errors.New("slashes applies only in the path")
	case a.Slashes && a.EncodedSlashes != nil:
		return errors.New("only one of slashes and encoded_slashes can be set")
	case len(a.Insert) > 0 && (a.Value != nil || MediaOf(a.ContentType) == Text):
		return errors.New("insert cannot be used with a value or a text body")
	case a.Schema != nil && (strictjson.Rules{}.Valid(a.Schema) != nil || strictjson.Compact(a.Schema)[0] != '{'):
		return errors.New("the schema must be an object")
	case a.ContentType != "" && MediaOf(a.ContentType) == Binary:
		return fmt.Errorf("the content type %.80q is not JSON, text or a form", a.ContentType)
	case len(a.Encoding) > 0 && (a.In != InBody || MediaOf(a.ContentType) != URLEncoded && MediaOf(a.ContentType) != Multipart):
		return errors.New("encoding applies only to a form or multipart body")
	}
	for _, name := range slices.Sorted(maps.Keys(a.Encoding)) {
		field := a.Encoding[name]
		if field.File && MediaOf(a.ContentType) != Multipart || field.Filename != "" && !field.File {
			return fmt.Errorf("field %.80q: a file needs a multipart body, and filename needs a file", name)
		}
		if err := field.check(InQuery); err != nil {
			return fmt.Errorf("field %.80q: %w", name, err)
		}
	}
	return a.field().check(a.In)
}

func (a *Argument) field() Field {
	return Field{Style: a.Style, Explode: a.Explode, ContentType: a.ContentType}
}

func (f Field) check(in string) error {
	if f.Style != "" && !slices.Contains(styles[in], f.Style) {
		return fmt.Errorf("the style %.80q does not apply in the %s", f.Style, in)
	}
	if f.ContentType == "" {
		return nil
	}
	if name, _, err := mime.ParseMediaType(f.ContentType); err != nil || hasControl(f.ContentType) || strings.Contains(name, "*") {
		return fmt.Errorf("%.80q is not a valid content type", f.ContentType)
	}
	return nil
}

// checkConstants rejects a constant that would fail every call.
func (t *Tool) checkConstants() error {
	b := t.newBuilder(Reserved{})
	for _, in := range t.inputs {
		if in.Value == nil {
			continue
		}
		if err := b.add(in, strictjson.Compact(in.Value)); err != nil {
			return argumentError(in.argument, err)
		}
	}
	return nil
}

func (t *Tool) checkReserved(reserved Reserved) error {
	for _, in := range t.inputs {
		if reserved.Has(in.In, in.Name) {
			return argumentError(in.argument, errReserved)
		}
	}
	for _, key := range t.target.keys.Query {
		if reserved.Has(InQuery, key) {
			return fmt.Errorf("query parameter %q: %w", key, errReserved)
		}
	}
	return nil
}

var errReserved = errors.New("it would overwrite the upstream's credential or identity header")

func argumentError(name string, err error) error {
	return fmt.Errorf("invalid argument %.80q: %w", name, err)
}

func hasControl(s string) bool { return strings.ContainsFunc(s, unicode.IsControl) }

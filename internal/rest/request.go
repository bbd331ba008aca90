package rest

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

const defaultAccept = "application/json, */*;q=0.8"

// A Request is the HTTP request of one call, without the base URL and the credential.
type Request struct {
	Method string
	Path   string // percent-encoded; starts with a slash
	Query  string // percent-encoded; without a question mark
	Header http.Header
	Body   []byte

	tool         *Tool
	reserved     Reserved
	constantKeys []string // of the query parameters whose values are or contain constants
}

// URL returns the request's URL below base, whose query it retains.
func (r *Request) URL(base *url.URL) *url.URL {
	u := *base
	u.RawPath = strings.TrimSuffix(base.EscapedPath(), "/") + r.Path
	u.Path, _ = url.PathUnescape(u.RawPath) // both parts are validly encoded
	u.RawQuery = strings.Trim(base.RawQuery+"&"+r.Query, "&")
	return &u
}

// Request maps the arguments of a call to a request. An error names the argument and is meant for
// the model; see [ErrorResult].
func (t *Tool) Request(arguments []byte, reserved Reserved) (*Request, error) {
	given, err := t.parseArguments(arguments)
	if err != nil {
		return nil, err
	}
	b := t.newBuilder(reserved)
	for _, in := range t.inputs {
		value, err := t.withConstants(in, in.integers.withDigits(given[in.argument]))
		if err != nil {
			return nil, argumentError(in.argument, err)
		}
		if in.Value != nil {
			value = in.integers.withDigits(strictjson.Compact(in.Value))
		}
		if value == nil && in.Required {
			return nil, fmt.Errorf("missing argument %q", in.argument)
		}
		if value == nil {
			continue
		}
		if err := b.add(in, value); err != nil {
			return nil, argumentError(in.argument, err)
		}
	}
	b.Path, b.Query = t.target.expand(b.variables), string(b.query)
	if size := len(b.Path) + len(b.Query); size > MaxURL {
		return nil, fmt.Errorf("invalid arguments: the URL would have %d bytes, the limit is %d", size, MaxURL)
	}
	if b.couldLoseFixed(b.Query) {
		return nil, fmt.Errorf("invalid arguments: %w", errTooManyFields)
	}
	if hasDotSegment(b.Path) { // formed by a value and the literal next to it
		return nil, fmt.Errorf("invalid arguments: %w", errDotSegment)
	}
	if err := t.checkRoute(b.Path); err != nil {
		return nil, err
	}
	return &b.Request, nil
}

// couldLoseFixed reports whether a server could ignore a constant or a key at the end of a query for r.
func (r *Request) couldLoseFixed(query string) bool {
	hasFixed := len(r.reserved.Query)+len(r.constantKeys)+len(r.tool.fixed)+len(r.tool.target.query) > 0
	return hasFixed && strings.Count(query, "&")+strings.Count(query, ";") >= maxFieldsWithFixed
}

func (t *Tool) parseArguments(arguments []byte) (map[string][]byte, error) {
	if len(arguments) == 0 {
		return nil, nil
	}
	if err := (strictjson.Rules{}).Valid(arguments); err != nil {
		return nil, fmt.Errorf("invalid arguments: %w", err)
	}
	arguments = []byte(compactText(arguments))
	if arguments[0] != '{' && !isNull(arguments) {
		return nil, errors.New("invalid arguments: must be an object")
	}
	given := map[string][]byte{}
	for m := range strictjson.Members(arguments) {
		name := text(m.Name)
		if a, ok := t.operation.Arguments[name]; !ok || a.Value != nil {
			return nil, t.unknownArgument(name)
		}
		given[name] = m.Value
	}
	return given, nil
}

func (t *Tool) unknownArgument(name string) error {
	var known []string
	for _, in := range t.inputs {
		if in.Value == nil {
			known = append(known, in.argument)
		}
	}
	return fmt.Errorf("unknown argument %.80q: the tool accepts %s", name, cmp.Or(strings.Join(known, ", "), "no arguments"))
}

// A builder holds a request while its arguments are added.
type builder struct {
	Request
	variables map[string]string
	query     []byte
	owners    map[string]*input // of the keys that objects have added, by foldKey
}

func (t *Tool) newBuilder(reserved Reserved) *builder {
	header := http.Header{"Accept": {cmp.Or(t.operation.Accept, defaultAccept)}}
	return &builder{
		Method: t.operation.Method(), Header: header, tool: t, reserved: reserved,
		query:     []byte(t.target.query),
		variables: map[string]string{}, owners: map[string]*input{},
	}
}

// add adds a compact JSON value to the request.
func (b *builder) add(in *input, value []byte) error {
	if in.In == InBody {
		return b.addBody(in, value)
	}
	if err := in.shape.check(value); err != nil {
		return err
	}
	switch {
	case b.reserved.Has(in.In, in.Name): // the credential can change after validation
		return errReserved
	case isNull(value) && in.Required:
		return errors.New("must not be null")
	case isNull(value):
		return nil
	case in.In == InPath:
		return b.addVariable(in, value)
	case in.In == InHeader:
		return b.addHeader(in, value)
	}
	return b.addQuery(in, value)
}

func (b *builder) addVariable(in *input, value []byte) error {
	s := serializer{Field: in.field(), escape: escape}
	encoded, err := s.single(in.Name, value)
	if err != nil {
		return err
	}
	decoded, _ := url.PathUnescape(encoded)
	if in.Slashes {
		encoded = strings.ReplaceAll(encoded, "%2F", "/")
	}
	switch {
	case strings.Trim(decoded, `/\ `) == "" || slices.Contains([]string{`""`, "[]", "{}"}, string(value)):
		return errors.New("must not be empty")
	case len(encoded) > MaxURL:
		return fmt.Errorf("it has %d bytes in the URL, the limit is %d", len(encoded), MaxURL)
	case strings.Contains("/"+encoded+"/", "//"), strings.HasSuffix(decoded, "/"): // the redirect that removes it can decode the value
		return errors.New("must not have an empty path segment")
	case hasControl(decoded):
		return errors.New("must not contain control characters")
	case hasDotSegment(encoded) || hasDotSegment(escape(text(value))):
		return errDotSegment
	}
	if err := in.checkSlashes(decoded); err != nil {
		return err
	}
	for _, separator := range b.tool.target.separators(in.Name) {
		if strings.Contains(decoded, separator) || strings.Contains(encoded, separator) {
			return fmt.Errorf("must not contain %q, which separates it from another argument", separator)
		}
	}
	for m := range strictjson.Members(value) {
		if err := b.claimKey(in, text(m.Name)); err != nil {
			return err
		}
	}
	b.variables[in.Name] = encoded
	return nil
}

func (b *builder) addHeader(in *input, value []byte) error {
	s := serializer{Field: in.field(), escape: verbatim}
	line, err := s.single(in.Name, value)
	switch {
	case err != nil:
		return err
	case hasControl(line):
		return errors.New("must not contain control characters")
	case strings.TrimSpace(line) != line: // HTTP would remove it
		return errors.New("must not start or end with white space")
	case len(line) > MaxHeader:
		return fmt.Errorf("must have at most %d bytes", MaxHeader)
	}
	b.Header.Set(in.Name, line)
	return nil
}

func (b *builder) addQuery(in *input, value []byte) error {
	s := serializer{Field: in.field(), escape: escape}
	if err := s.addPairs(in.Name, value); err != nil {
		return err
	}
	// A filter can have no field, but a deletion without its filter could delete everything.
	emptyFilter := value[0] == '{' && (in.shape == nil || !in.shape.hasRequired) && b.Method != http.MethodDelete
	if len(s.pairs) == 0 && in.Required && !emptyFilter {
		return errors.New("must not be empty")
	}
	for _, p := range s.pairs {
		if in.Value != nil || in.insertions != nil && p.key == in.Name {
			b.constantKeys = append(b.constantKeys, p.key)
		}
		if p.key == in.Name {
			continue
		}
		if err := b.claimKey(in, p.key); err != nil {
			return err
		}
	}
	b.query = appendPairs(b.query, s.pairs)
	return nil
}

// claimKey checks a key that the caller chose. Many frameworks merge the path, the query and a form
// into one set of parameters, so the key must not name a parameter in any of them.
func (b *builder) claimKey(in *input, key string) error {
	declared := in.shape.declares(key)
	if b.reserved.Has(InQuery, key) || !declared && overlaps(key, "access_token") { // RFC 6750
		return fmt.Errorf("the key %.80q would overwrite the credential", key)
	}
	if methodOverrides.Has(InQuery, key) {
		return fmt.Errorf("the key %.80q would override the method", key)
	}
	if !declared && textAfterBracket.MatchString(key) {
		return fmt.Errorf("the key %.80q must not have text after a closing bracket", key)
	}
	if b.tool.isFixed(key) { // it has the constant's value wherever it occurs
		return nil
	}
	conflicts := func(other *input) bool {
		switch {
		case other == nil || other == in:
			return false
		case declared && other.Value == nil: // the API itself distinguishes the locations
			return other.In == in.In
		}
		return other.In != InHeader
	}
	taken := b.tool.target.keys.Has(InQuery, key) || conflicts(b.owners[foldKey(key)])
	for _, other := range b.tool.inputs {
		taken = taken || conflicts(other) && other.hasKey(key, declared)
	}
	if taken {
		return fmt.Errorf("the key %.80q would overwrite another parameter", key)
	}
	b.owners[foldKey(key)] = in
	return nil
}

// hasKey reports whether key names the input, or a field that it sends under the field's own name.
// If shared is set, another input declares the field too, and the first to use it owns it.
func (in *input) hasKey(key string, shared bool) bool {
	if in.In != InBody && overlaps(in.Name, key) {
		return true
	}
	if shared || in.shape == nil || in.In != InBody && in.Style != Form {
		return false
	}
	for property := range in.shape.properties {
		if overlaps(property, key) && !(in.In == InBody && MediaOf(in.ContentType) == JSON) {
			return true
		}
	}
	return false
}

package mcp

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// MaxHeaderParams is the maximum number of arguments of one tool that can be mirrored in headers.
const MaxHeaderParams = 64

// A HeaderParam is a tool argument that a modern client mirrors in the Mcp-Param-{Header} header.
type HeaderParam struct {
	Header string   // an RFC 9110 token, unique in the schema ignoring case
	Path   []string // member names from the arguments object to the value
	Type   string   // "string", "integer" or "boolean"
}

// HeaderParams returns the x-mcp-header annotations of a tool's input schema, which must be part of
// a parsed message. It returns an error for an invalid annotation; such a tool must be hidden from
// clients.
func HeaderParams(inputSchema []byte) ([]HeaderParam, error) {
	w := schemaWalk{from: strictjson.NewScanner(inputSchema)}
	err := w.schema(true)
	return w.found, err
}

// A schemaWalk traverses a schema in a single pass at any nesting depth, because schemas are
// untrusted input.
type schemaWalk struct {
	from  *strictjson.Scanner
	path  []string // property names leading to the current position
	found []HeaderParam
}

// schema walks one schema. reachable is true if only "properties" keywords lead to it.
func (w *schemaWalk) schema(reachable bool) error {
	var annotation, kind []byte
	for part := range SchemaParts(w.from) {
		switch {
		case part.Schema:
			w.path = append(w.path, part.Name)
			if err := w.schema(reachable && part.Keyword == keywordProperties); err != nil {
				return err
			}
			w.path = w.path[:len(w.path)-1]
		case part.Keyword == "x-mcp-header":
			annotation = w.from.Value()
		case part.Keyword == "type":
			kind = w.from.Value()
		}
	}
	if annotation == nil {
		return nil
	}
	return w.annotation(annotation, kind, reachable)
}

// annotation validates and records the x-mcp-header value of a schema whose type is kind.
func (w *schemaWalk) annotation(value, kind []byte, reachable bool) error {
	header, ok := Text(value)
	if !ok || !isToken(header) {
		return fmt.Errorf("x-mcp-header %s is not a header name", truncate(value))
	}
	if !reachable || len(w.path) == 0 {
		return fmt.Errorf("x-mcp-header %q is on a value that is not reachable through properties alone", header)
	}
	named, _ := Text(kind)
	if named != "string" && named != "integer" && named != "boolean" {
		return fmt.Errorf("x-mcp-header %q is on a value that is not a string, integer or boolean", header)
	}
	for _, other := range w.found {
		if strings.EqualFold(other.Header, header) {
			return fmt.Errorf("x-mcp-header %q appears twice", header)
		}
	}
	if len(w.found) == MaxHeaderParams {
		return fmt.Errorf("more than %d x-mcp-header annotations", MaxHeaderParams)
	}
	w.found = append(w.found, HeaderParam{Header: header, Path: slices.Clone(w.path), Type: named})
	return nil
}

// isToken reports whether s is a token of RFC 9110.
func isToken(s string) bool {
	for i := range len(s) {
		c := s[i]
		letter := 'a' <= c|0x20 && c|0x20 <= 'z'
		if !letter && (c < '0' || c > '9') && strings.IndexByte("!#$%&'*+-.^_`|~", c) < 0 {
			return false
		}
	}
	return s != ""
}

// Name returns the name of the header.
func (p HeaderParam) Name() string { return HeaderParamPrefix + p.Header }

// Value returns the unencoded header value for the given arguments. It returns false if no header
// is expected, because the argument is missing, null or of the wrong type.
func (p HeaderParam) Value(arguments []byte) (string, bool) {
	raw := Field(arguments, p.Path...)
	if len(raw) == 0 {
		return "", false
	}
	switch c := raw[0]; {
	case p.Type == "string" && c == '"':
		return Text(raw)
	case p.Type == "boolean" && (c == 't' || c == 'f'):
		return string(raw), true
	case p.Type == "integer" && (c == '-' || '0' <= c && c <= '9'):
		return decimal(string(raw))
	default:
		return "", false
	}
}

// decimal converts a JSON number that is an integer to a form without a fraction or exponent.
func decimal(s string) (string, bool) {
	if !strings.ContainsAny(s, ".eE") {
		return s, true
	}
	if len(s) > maxNumber || !smallExponent(s) {
		return "", false
	}
	value, ok := new(big.Rat).SetString(s)
	if !ok || !value.IsInt() {
		return "", false
	}
	return value.Num().String(), true
}

// maxNumber limits the length and the exponent of a number that has a fraction or exponent.
// Otherwise a few characters could expand to millions of digits.
const maxNumber = 64

func smallExponent(s string) bool {
	i := strings.IndexAny(s, "eE")
	if i < 0 {
		return true
	}
	exponent, err := strconv.Atoi(s[i+1:])
	return err == nil && -maxNumber <= exponent && exponent <= maxNumber
}

// Check compares a received header, or its absence, with the arguments. The error describes the
// difference and is meant for CodeHeaderMismatch.
func (p HeaderParam) Check(header string, present bool, arguments []byte) error {
	want, needed := p.Value(arguments)
	switch {
	case !needed && !present:
		return nil
	case !present:
		return fmt.Errorf("%s, which repeats the argument %s, is missing", p.Name(), strings.Join(p.Path, "."))
	case !needed:
		return fmt.Errorf("%s is present, but the argument %s is not", p.Name(), strings.Join(p.Path, "."))
	}
	got, err := DecodeHeader(header)
	if err != nil {
		return fmt.Errorf("%s: %w", p.Name(), err)
	}
	if got == want || p.Type == "integer" && sameInteger(got, want) {
		return nil
	}
	return fmt.Errorf("%s differs from the argument %s", p.Name(), strings.Join(p.Path, "."))
}

func sameInteger(a, b string) bool {
	a, okA := decimal(a)
	b, okB := decimal(b)
	if !okA || !okB || len(a) > maxNumber || len(b) > maxNumber {
		return false
	}
	x, okX := new(big.Int).SetString(a, 10)
	y, okY := new(big.Int).SetString(b, 10)
	return okX && okY && x.Cmp(y) == 0
}

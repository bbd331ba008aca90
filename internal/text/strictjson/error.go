package strictjson

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// Reasons for rejecting input. Every *Error matches exactly one of them with errors.Is.
var (
	ErrSyntax        = errors.New("not JSON")
	ErrTooLarge      = errors.New("too many bytes")
	ErrTooDeep       = errors.New("nested too deeply")
	ErrDuplicateName = errors.New("duplicate name in an object")
	ErrUnknownName   = errors.New("unknown field")
	ErrValue         = errors.New("invalid value for the field")
)

const (
	maxPath  = 256 // maximum length of Error.Path, in bytes
	maxQuote = 64  // maximum bytes of input quoted in Error.Problem
)

// An Error describes invalid input and its position.
type Error struct {
	Offset  int64  // byte offset of the problem
	Line    int    // 1-based line
	Column  int    // 1-based column, in characters
	Path    string // JSON pointer (RFC 6901), "" for the root; at most 256 bytes; untrusted, so escape it for terminals
	Problem string // description without the position; quotes at most a few bytes of input

	kind  error // one of the Err variables
	cause error // error from a field's UnmarshalJSON or UnmarshalText, strconv.ErrRange, or nil
}

// Error returns the position and the problem.
func (e *Error) Error() string {
	where := fmt.Sprintf("line %d, column %d", e.Line, e.Column)
	if e.Path != "" {
		where += " (" + e.Path + ")"
	}
	return where + ": " + e.Problem
}

// Unwrap returns one of the Err variables and, if present, the error from the field's decoding
// method.
func (e *Error) Unwrap() []error {
	if e.cause == nil {
		return []error{e.kind}
	}
	return []error{e.kind, e.cause}
}

// at returns an Error for the given offset in data.
func at(data []byte, offset int64, path jsontext.Pointer, kind error, problem string) *Error {
	offset = min(max(offset, 0), int64(len(data)))
	before := data[:offset]
	lineStart := bytes.LastIndexByte(before, '\n') + 1
	return &Error{
		Offset:  offset,
		Line:    1 + bytes.Count(before, []byte{'\n'}),
		Column:  1 + utf8.RuneCount(before[lineStart:]),
		Path:    safetext.Truncate(string(path), maxPath, "…"),
		Problem: problem,
		kind:    kind,
	}
}

// explain converts an error from the JSON library to an *Error. The library's messages mention Go
// types, which mean nothing to the sender.
func explain(data []byte, err error) error {
	if e, ok := errors.AsType[*json.SemanticError](err); ok {
		return explainValue(data, e)
	}
	e, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok {
		return fmt.Errorf("reading JSON: %w", err)
	}
	switch {
	case errors.Is(e.Err, jsontext.ErrDuplicateName):
		problem := fmt.Sprintf("the name %s appears twice in one object", quote(e.JSONPointer.LastToken()))
		return at(data, e.ByteOffset, e.JSONPointer, ErrDuplicateName, problem)
	case len(bytes.TrimSpace(data)) == 0:
		return at(data, e.ByteOffset, e.JSONPointer, ErrSyntax, "expected a JSON value, got empty input")
	case errors.Is(e.Err, io.ErrUnexpectedEOF):
		return at(data, e.ByteOffset, e.JSONPointer, ErrSyntax, "unexpected end of input")
	default:
		return at(data, e.ByteOffset, e.JSONPointer, ErrSyntax, e.Err.Error())
	}
}

func explainValue(data []byte, e *json.SemanticError) error {
	if errors.Is(e.Err, json.ErrUnknownName) {
		problem := "unknown field " + quote(e.JSONPointer.LastToken())
		return at(data, e.ByteOffset, e.JSONPointer, ErrUnknownName, problem)
	}
	out := at(data, e.ByteOffset, e.JSONPointer, ErrValue, "")
	want := wanted(e.GoType)
	switch {
	case e.Err == nil && want != "":
		out.Problem = fmt.Sprintf("expected %[2]s, got %[1]s", describeKind(e.JSONKind), want)
	case errors.Is(e.Err, strconv.ErrRange) && want != "":
		out.Problem = fmt.Sprintf("%s is out of range for %s", quote(string(e.JSONValue)), want)
		out.cause = strconv.ErrRange
	case want != "":
		out.Problem = "expected " + want
	case e.Err != nil:
		out.Problem, out.cause = e.Err.Error(), e.Err
	default:
		out.Problem = describeKind(e.JSONKind) + " is not allowed here"
	}
	return out
}

// describeKind describes the kind of value in the input.
func describeKind(k jsontext.Kind) string {
	switch k {
	case jsontext.KindNull:
		return "null"
	case jsontext.KindTrue, jsontext.KindFalse:
		return "true or false"
	case jsontext.KindString:
		return "a string"
	case jsontext.KindNumber:
		return "a number"
	case jsontext.KindBeginObject, jsontext.KindEndObject:
		return "an object"
	case jsontext.KindBeginArray, jsontext.KindEndArray:
		return "an array"
	default:
		return "this"
	}
}

// wanted describes the JSON value that t accepts. It returns "" for types with custom decoding.
func wanted(t reflect.Type) string {
	if t == nil {
		return ""
	}
	if t == reflect.TypeFor[time.Time]() {
		return `a time like "2006-01-02T15:04:05Z" (RFC 3339)`
	}
	if hasUnmarshaler(t) {
		return ""
	}
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "a string"
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return fmt.Sprintf("an integer of at most %d bits", t.Bits())
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return fmt.Sprintf("a non-negative integer of at most %d bits", t.Bits())
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Array:
		return fmt.Sprintf("an array of %d elements", t.Len())
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return "a base64 string"
		}
		return "an array"
	case reflect.Map, reflect.Struct:
		return "an object"
	case reflect.Pointer:
		return wanted(t.Elem())
	default:
		return ""
	}
}

func hasUnmarshaler(t reflect.Type) bool {
	for _, method := range []string{"UnmarshalJSONFrom", "UnmarshalJSON", "UnmarshalText"} {
		if _, ok := reflect.PointerTo(t).MethodByName(method); ok {
			return true
		}
	}
	return false
}

// quote returns a short excerpt of s with unprintable characters escaped.
func quote(s string) string { return strconv.QuoteToGraphic(safetext.Truncate(s, maxQuote, "…")) }
